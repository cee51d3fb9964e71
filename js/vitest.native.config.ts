import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'

/** These unit suites use the client through its entries, so they can test Metro's bundle. */
const SUITES = [
  'channel/channel',
  'connection/connection',
  'channel/history',
  'channel/presence',
  'query/query',
  'stream/stream',
  'connection/token',
  'local/arrivals',
  'local/instant',
  'local/writes',
  'mutation/writes.send',
]

// These limits catch hangs. They leave room for a busy machine.
const limits = { expect: { poll: { timeout: 60_000, interval: 5 } }, testTimeout: 600_000, hookTimeout: 300_000 }

/** Tests the packed package as Metro bundles it, with the globals of React Native. */
export default defineConfig({
  test: {
    globalSetup: ['test/support/seed.ts', 'e2e/setup.ts', 'e2e/native/metro.ts'],
    maxWorkers: 2,
    silent: 'passed-only',
    projects: [
      {
        // Generated definitions import the package.
        resolve: { alias: { tidewire: fileURLToPath(new URL('src/index.ts', import.meta.url)) } },
        test: { ...limits, name: 'server', include: ['e2e/native/*.test.ts'] },
      },
      {
        test: {
          ...limits,
          name: 'suites',
          include: SUITES.map((name) => `test/${name}.test.ts`),
          setupFiles: ['e2e/native/suites.ts'],
        },
      },
    ],
  },
})
