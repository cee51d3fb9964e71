// These are React Native's defaults, without the modules that need a device.
const { getDefaultConfig, mergeConfig } = require('@react-native/metro-config')

/** The test provides these modules, through the files in `provided`. */
const PROVIDED = ['react-native', '@react-native-async-storage/async-storage', 'expo-secure-store']
/** The entries that import these optional peers are compiled, but not run. */
const PEERS = ['yjs', 'y-indexeddb', '@hocuspocus/provider', '@tanstack/db']

module.exports = mergeConfig(getDefaultConfig(__dirname), {
  cacheStores: [],
  fileMapCacheDirectory: __dirname,
  maxWorkers: 1,
  resolver: {
    useWatchman: false,
    resolveRequest(context, name, platform) {
      if (PEERS.includes(name)) return { type: 'empty' }
      // Without this native module, every feature flag has its default.
      if (name === './specs/NativeReactNativeFeatureFlags') return { type: 'empty' }
      const isProvided = PROVIDED.includes(name) || name === './NativeBlobModule'
      if (isProvided) return { type: 'sourceFile', filePath: `${__dirname}/provided/${name.split('/').pop()}.js` }
      return context.resolveRequest(context, name, platform)
    },
  },
})
