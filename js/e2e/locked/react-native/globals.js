// biome-ignore-all lint/suspicious/noReactNativeDeepImports: The public entry needs a device.
// This installs the globals of React Native's Libraries/Core that need no device.
const { URL, URLSearchParams } = require('react-native/Libraries/Blob/URL')
const { AbortController, AbortSignal } = require('abort-controller/dist/abort-controller')

Object.assign(globalThis, { URL, URLSearchParams, AbortController, AbortSignal })
require('react-native/Libraries/Core/setUpGlobals')
require('react-native/Libraries/Core/setUpNavigator')
require('react-native/Libraries/Network/fetch')
