import { configDefaults, defineConfig } from 'vitest/config'
import { packedPackage } from './test/support/packed.js'
import { config as sources } from './vitest.config.js'

/** Runs the suites of the framework bindings against the files of the packed tarball. */
export const config = defineConfig({
  ...sources,
  plugins: [sources.plugins, packedPackage()],
  test: {
    ...sources.test,
    include: ['test/bindings/*.test.{ts,tsx}', 'test/package/packed-manual.ts'],
    // This file tests no binding, and needs a function that the package does not export.
    exclude: [...configDefaults.exclude, 'test/bindings/plain.test.ts'],
    silent: 'passed-only',
    // The setup of the other tests loads source files.
    setupFiles: [],
    // Vitest applies module mocks and the `?server` suffix only to files that it transforms.
    server: { deps: { inline: [/node_modules\/tidewire\//] } },
  },
})

// Vitest reads the configuration from the default export.
export default config
