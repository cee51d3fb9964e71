import { readFileSync, realpathSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { compile } from 'svelte/compiler'
import { defineConfig, type Plugin } from 'vitest/config'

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
  transform(code, id) {
    if (!/\.svelte(\?server)?$/.test(id)) return undefined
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
    include: ['test/**/*.test.ts', 'test/**/*.test.tsx'],
    globalSetup: ['test/seed.ts'],
    setupFiles: ['test/setup.ts'],
    // The wire tests run in plain Node: the core must not need a DOM. Those of
    // wake signals and React name happy-dom in their first line.
    environment: 'node',
    maxWorkers: 2,
    // Tests against models compute for seconds, and longer on a busy machine.
    testTimeout: process.env.TIDEWIRE_TEST_LONG === '1' ? 1_800_000 : 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 60_000 } },
    typecheck: { enabled: false },
  },
})

// Vitest reads the configuration from the default export.
export default config
