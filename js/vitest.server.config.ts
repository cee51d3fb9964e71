import { fileURLToPath } from 'node:url'
import { defineConfig, type Plugin } from 'vitest/config'
import { filesWithoutTheirPrograms } from './e2e/programs.js'
import { serverTests } from './e2e/stages.js'
import { builtEntries } from './test/support/packed.js'

const entries = builtEntries(fileURLToPath(new URL('.', import.meta.url)))

/** Gives a test that imports an entry of `src` the same entry of `dist`. */
const builtPackage: Plugin = {
  name: 'built-package',
  enforce: 'pre',
  async resolveId(name, importer) {
    const resolved = await this.resolve(name, importer)
    return entries.get(resolved?.id ?? '') ?? resolved
  },
}

/** Tests the built client against the binary, in Node. */
export default defineConfig({
  plugins: [builtPackage],
  test: {
    include: serverTests(),
    exclude: filesWithoutTheirPrograms('PostgreSQL'),
    globalSetup: ['test/support/seed.ts', 'e2e/setup.ts'],
    setupFiles: ['e2e/each-file.ts'],
    // Otherwise the adapter of live endpoints is off in tests, and in the programs that they start.
    env: { TIDEWIRE_ENABLED: '1' },
    // Node loads the built files itself, as in an application.
    server: { deps: { external: [/\/js\/dist\//] } },
    isolate: false,
    maxWorkers: 1,
    // These limits catch hangs. They leave room for a busy machine.
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    hookTimeout: 300_000,
  },
})
