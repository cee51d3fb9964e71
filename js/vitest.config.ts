import { readdirSync, readFileSync, realpathSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig, type Plugin, type TestUserConfig } from 'vitest/config'

/**
 * Svelte and Solid have a build for browsers and one for servers. Tests get the first, and modules
 * that are imported with ?server the second. So do the modules that those import, if they use one.
 */
const frameworks: Plugin = {
  name: 'frameworks',
  enforce: 'pre',
  config: () => ({ resolve: { conditions: ['browser'] }, test: { server: { deps: { inline: [/svelte|solid-js|esm-env/] } } } }),
  async resolveId(name, importer) {
    if (!importer?.endsWith('?server')) return undefined
    if (/^(svelte|solid-js)/.test(name)) return { id: import.meta.resolve(name), external: true }
    const file = name.startsWith('.') && (await this.resolve(name, importer))?.id
    return file && /from ?['"](svelte|solid-js)/.test(readFileSync(file, 'utf8')) ? `${file}?server` : undefined
  },
  async transform(code, id) {
    if (!/\.svelte(\?server)?$/.test(id)) return undefined
    const { compile } = await import('svelte/compiler')
    return compile(code, { generate: id.endsWith('?server') ? 'server' : 'client' }).js
  },
}

export const config = defineConfig({
  // As the demo's sources name the package.
  resolve: {
    alias: {
      tidewire: fileURLToPath(new URL('src/index.ts', import.meta.url)),
    },
  },
  plugins: [frameworks],
  // Where node_modules is a link, the server builds of Svelte and Solid lie outside this folder.
  server: { fs: { allow: ['..', realpathSync(new URL('node_modules', import.meta.url))] } },
  test: {
    globalSetup: ['test/support/seed.ts'],
    setupFiles: ['test/support/setup.ts'],
    // The wire tests run in plain Node: the core must not need a DOM. Those of
    // wake signals and React name happy-dom in their first line.
    environment: 'node',
    // Otherwise the adapter of live endpoints is off in tests.
    env: { TIDEWIRE_ENABLED: '1' },
    maxWorkers: 2,
    // Tests against models compute for seconds, and longer on a busy machine.
    testTimeout: process.env.TIDEWIRE_TEST_LONG === '1' ? 1_800_000 : 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 60_000 } },
    typecheck: { enabled: false },
  },
})

const path = (file: string) => new URL(file, import.meta.url)
const files = readdirSync(path('test'), { recursive: true, encoding: 'utf8' })
  .filter((file) => /\.test\.tsx?$/.test(file))
  .map((file) => `test/${file}`)

// Starting a worker costs more than most files do, so they share one, in a fixed order. A file that
// replaces a module or has the comment `@isolate` gets its own, as does every file of a long run or
// a benchmark.
const isolateAll = process.env.TIDEWIRE_TEST_LONG === '1' || process.env.TIDEWIRE_TEST_SPEED === '1'
const isolated = files.filter((file) => isolateAll || /vi\.mock\(|\/\/ @isolate/.test(readFileSync(path(file), 'utf8')))
const shared = files.filter((file) => !isolated.includes(file))
// The models create many short-lived objects, which a larger young generation collects less often.
const execArgv = ['--min-semi-space-size=32', '--max-semi-space-size=64']
const project = (test: TestUserConfig) => ({ ...config, test: { ...config.test, globalSetup: [], ...test } })

// Vitest reads the configuration from the default export.
export default defineConfig({
  test: {
    globalSetup: ['test/support/seed.ts'],
    // With its cache, Vitest would order the files by the times of the last run.
    cache: false,
    projects: [
      project({ name: 'shared', include: shared, isolate: false, maxWorkers: 1, execArgv, sequence: { groupOrder: 1 } }),
      project({ name: 'isolated', include: isolated, sequence: { groupOrder: 2 } }),
    ],
  },
})
