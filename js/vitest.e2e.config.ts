import { fileURLToPath } from 'node:url'
import { configDefaults, defineConfig } from 'vitest/config'
import { parseCLI } from 'vitest/node'
import { filesWithoutTheirPrograms } from './e2e/programs.js'
import { serverTests } from './e2e/stages.js'

/** These files build applications or peers, measure, crash servers, need Firefox, or are rare. */
const LONG_ONLY = [
  'e2e/starters.test.ts',
  'e2e/workspace.test.ts',
  'e2e/guide-{existing-app,go,live-endpoints,rails}.test.ts',
  'e2e/live-endpoints-drivers.test.ts',
  'e2e/server-actions.test.ts',
  'e2e/next-route.test.ts',
  'e2e/documents-{crash,tiptap,blocknote,speed,memory}.test.ts',
  'e2e/firefox/**',
  'e2e/{todo,tracker}.test.ts',
  'e2e/{centrifuge,runtimes,figures}.test.ts',
]
const measures = process.env.TIDEWIRE_TEST_SPEED === '1'
const everything = process.env.TIDEWIRE_TEST_LONG === '1' || measures
const skipped = filesWithoutTheirPrograms()
// The files of `npm run test:server` run here only if the command names files.
const namesFiles = parseCLI(['vitest', ...process.argv.slice(2)]).filter.length > 0
const elsewhere = namesFiles ? [] : serverTests()

export const config = defineConfig({
  // Generated definitions lie outside the package, and import it by name.
  resolve: { alias: [{ find: /^tidewire$/, replacement: fileURLToPath(new URL('src/index.ts', import.meta.url)) }] },
  test: {
    include: ['e2e/**/*.test.ts'],
    exclude: [...configDefaults.exclude, 'e2e/native/**', ...(everything ? [] : LONG_ONLY), ...elsewhere, ...skipped],
    passWithNoTests: skipped.length > 0,
    globalSetup: ['test/support/seed.ts', 'e2e/setup.ts', 'e2e/setup-browser.ts'],
    setupFiles: ['e2e/each-file.ts'],
    // Otherwise the adapter of live endpoints is off in tests, and in the programs that they start.
    env: { TIDEWIRE_ENABLED: '1' },
    // The files wait longer than they compute, so three run at a time. Measurements need the
    // machine to themselves.
    maxWorkers: measures ? 1 : 3,
    // A new worker for each file would load Playwright again each time.
    isolate: everything,
    // These limits catch hangs. They leave room for a busy machine.
    expect: { poll: { timeout: 60_000 } },
    testTimeout: 300_000,
    hookTimeout: 300_000,
  },
})

// Vitest reads the configuration from the default export.
export default config
