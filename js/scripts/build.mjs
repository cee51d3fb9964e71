// Bundles the entries, and has tsc write the declarations beside them. Nothing is done if dist is a
// full build of the same inputs.
//
//   --bundle  only bundles the modules, without terser, workers and declarations
//   --force   builds even if dist is current
import { execSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { build } from 'esbuild'
import { buildId } from './build-id.mjs'
import { compress } from './compress.mjs'

const STAMP = 'dist/.inputs'
const PAGE_SCRIPT = '../internal/node/pagescript/dist/page.js'
const hash = createHash('sha256').update(buildId())
for (const file of [PAGE_SCRIPT, 'scripts/compress.mjs', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json']) hash.update(readFileSync(file))
const inputs = hash.digest('hex')
const isCurrent = existsSync(STAMP) && readFileSync(STAMP, 'utf8') === inputs
if (isCurrent && !process.argv.includes('--force')) process.exit()

const shared = {
  bundle: true,
  target: 'es2022',
  external: ['node:*', '@angular/core', 'react', 'solid-js', 'svelte', 'vue', 'centrifuge', '@tanstack/db', 'yjs', 'y-indexeddb', '@hocuspocus/provider'],
  // Whoever bundles the package says whether it is for development.
  define: { TIDEWIRE_BUILD: JSON.stringify(buildId()), 'process.env.NODE_ENV': 'process.env.NODE_ENV' },
  minifySyntax: true,
  sourcemap: true,
  logLevel: 'warning',
}

// As in Vitest, an import with the suffix ?raw gets the text of its file.
const rawText = {
  name: 'raw-text',
  setup({ onLoad }) {
    onLoad({ filter: /page\.js$/ }, ({ path, suffix }) => (suffix === '?raw' ? { contents: readFileSync(path), loader: 'text' } : undefined))
  },
}

rmSync('dist', { recursive: true, force: true })
const modules = {
  ...shared,
  define: { ...shared.define, TIDEWIRE_PACKAGE: shared.define.TIDEWIRE_BUILD },
  entryPoints: {
    index: 'src/index.ts',
    ai: 'src/integrations/ai/index.ts',
    'ai/react': 'src/integrations/ai/react.ts',
    'ai/vue': 'src/integrations/ai/vue.ts',
    'ai/svelte': 'src/integrations/ai/svelte.ts',
    'ai/solid': 'src/integrations/ai/solid.ts',
    'ai/angular': 'src/integrations/ai/angular.ts',
    angular: 'src/bindings/angular.ts',
    react: 'src/bindings/react.ts',
    server: 'src/server/index.ts',
    solid: 'src/bindings/solid.ts',
    svelte: 'src/bindings/svelte.ts',
    vue: 'src/bindings/vue.ts',
    'tanstack-db': 'src/integrations/tanstack-db/index.ts',
    'orm/index': 'src/orm/index.ts',
    'bus/index': 'src/bus/index.ts',
    'devtools/index': 'src/devtools/index.ts',
    'endpoints/index': 'src/endpoints/index.ts',
    'endpoints/react-server': 'src/endpoints/react-server.ts',
    'refetch/index': 'src/refetch/index.ts',
    'laravel/index': 'src/integrations/laravel/index.ts',
    'laravel/echo': 'src/integrations/laravel/echo.ts',
    'local/index': 'src/local/index.ts',
    'crosstab/index': 'src/crosstab/index.ts',
    'crosstab/runtime': 'src/crosstab/runtime.ts',
    'crosstab/tidewire': 'src/crosstab/tidewire.ts',
    'crosstab/worker': 'src/crosstab/worker-transport.ts',
    'crosstab/centrifuge': 'src/crosstab/centrifuge.ts',
    // Beside worker.js, which it names.
    'create-worker': 'src/crosstab/worker/create.ts',
    'worker/host': 'src/crosstab/worker/serve.ts',
    'yjs/index': 'src/integrations/yjs/index.ts',
    'yjs/react': 'src/integrations/yjs/react.ts',
    'yjs/vue': 'src/integrations/yjs/vue.ts',
    'yjs/svelte': 'src/integrations/yjs/svelte.ts',
    'yjs/solid': 'src/integrations/yjs/solid.ts',
    'yjs/angular': 'src/integrations/yjs/angular.ts',
    'testing/index': 'src/testing/index.ts',
    'testing/node': 'src/testing/node.ts',
  },
  outdir: 'dist',
  splitting: true,
  format: 'esm',
  metafile: true,
  plugins: [rawText],
}
const web = await build(modules)
if (process.argv.includes('--bundle')) process.exit()

// React Native gets the entries for which package.json has its export condition.
const { exports } = JSON.parse(readFileSync('package.json', 'utf8'))
const nativeFiles = Object.values(exports).map((entry) => entry['react-native'])
const nativePlatform = {
  name: 'native-platform',
  setup({ onResolve }) {
    onResolve({ filter: /\/platform\.js$/ }, ({ path, resolveDir }) => {
      if (resolve(resolveDir, path) === resolve('src/util/platform.js')) return { path: resolve('src/util/native/platform.ts') }
    })
  },
}
const native = await build({
  ...modules,
  entryPoints: Object.fromEntries(Object.entries(modules.entryPoints).filter(([name]) => nativeFiles.includes(`./dist/native/${name}.js`))),
  outdir: 'dist/native',
  // Hermes rejects the import.meta that opens the relay, even where it never runs.
  define: { ...modules.define, TIDEWIRE_ALONE: 'true' },
  external: [...modules.external, 'react-native', '../relay/open.js'],
  inject: ['src/util/native/text-decoder.ts'],
  plugins: [nativePlatform],
  // Metro does not read the source maps of packages.
  sourcemap: false,
})

for (const file of Object.keys({ ...web.metafile.outputs, ...native.metafile.outputs })) {
  if (!file.endsWith('.js')) continue
  // An import for side effects, of which the package has none: bundlers warn about it. The line stays, for the source map.
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^import "[^"]*\/chunk-\w+\.js";$/gm, ''))
  if (file in web.metafile.outputs) await compress(file, 'part')
  // Frameworks with server components then know what hooks are for, and explain it.
  if (file.endsWith('/react.js')) writeFileSync(file, `'use client';${readFileSync(file, 'utf8')}`)
}

// All of a worker's script, for whoever copies it. It runs as a module and as a classic script.
await build({ ...shared, entryPoints: { worker: 'src/crosstab/worker/index.ts' }, outdir: 'dist', format: 'iife' })

// The worker in which pages share a connection: './relay.js', beside the chunk that opens it.
await build({ ...shared, entryPoints: { relay: 'src/relay/worker.ts' }, outdir: 'dist', format: 'iife' })

// For pages without a bundler: window.tidewire.
await build({
  ...shared,
  stdin: { contents: ['index', 'crosstab/index', 'crosstab/tidewire'].map((entry) => `export * from './src/${entry}.ts'`).join('\n'), resolveDir: '.' },
  // There is no file beside it: pages do not share a connection.
  define: { ...shared.define, 'import.meta.url': 'undefined' },
  outfile: 'dist/tidewire.iife.js',
  format: 'iife',
  globalName: 'tidewire',
})

for (const file of ['worker.js', 'relay.js', 'tidewire.iife.js']) await compress(`dist/${file}`, 'script')

execSync('tsc -p tsconfig.build.json', { stdio: 'inherit' })
writeFileSync(STAMP, inputs)
