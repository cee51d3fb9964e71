// biome-ignore-all lint/suspicious/noReactNativeDeepImports: The public entry needs a device.
// This installs the globals of React Native's Libraries/Core that need no device.
const { URL, URLSearchParams } = require('react-native/Libraries/Blob/URL')
// The package does not export these two files, so they are named by their paths.
const { AbortController } = require('./node_modules/react-native/src/private/webapis/dom/abort-api/AbortController')
const { AbortSignal_public } = require('./node_modules/react-native/src/private/webapis/dom/abort-api/AbortSignal')

Object.assign(globalThis, { URL, URLSearchParams, AbortController, AbortSignal: AbortSignal_public })
require('react-native/Libraries/Core/setUpGlobals')
require('react-native/Libraries/Core/setUpNavigator')
require('react-native/Libraries/Network/fetch')
