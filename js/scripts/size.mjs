// Checks the size budgets: the built package, bundled, minified by terser, then gzipped.
// It prints each change from sizes.json, which `npm run size -- --write` updates.
import { readFileSync, writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { minify } from 'terser'

const RECORD = new URL('sizes.json', import.meta.url)
const sizes = JSON.parse(readFileSync(RECORD, 'utf8'))

const budgets = [
  { name: 'client', entries: ['index'], kilobytes: 30 },
  { name: 'client with tidewire/local', entries: ['index', 'local/index'], kilobytes: 77 },
  {
    name: 'client with tidewire/local and tidewire/orm',
    entries: ['index', 'local/index', 'orm/index'],
    kilobytes: 79,
  },
  { name: 'keepFresh', entries: ['refetch/index'], only: 'keepFresh', kilobytes: 9 },
  { name: 'whenChanged', entries: ['refetch/index'], only: 'whenChanged', kilobytes: 7 },
  { name: 'worker (tidewire/relay)', entries: ['relay'], kilobytes: 14 },
]

/** `tidewire/orm` has exports with the names of the client's, and `export *` would drop both. */
const exportsOf = (entry) => `export * ${entry === 'orm/index' ? 'as orm ' : ''}from './dist/${entry}.js'`

for (const { name, entries, only, kilobytes } of budgets) {
  const contents = only ? `export { ${only} } from './dist/${entries[0]}.js'` : entries.map(exportsOf).join('\n')
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: '.' },
    bundle: true,
    minifySyntax: true,
    // Loaded on demand: with `tabs: 'share'`, where WebSocket fails, and for rare uses of streams.
    external: ['./open-*', './race-*', './stream-*'],
    define: { 'process.env.NODE_ENV': '"production"' },
    format: 'esm',
    target: 'es2022',
    write: false,
  })
  const { code } = await minify(outputFiles[0].text, { ecma: 2022, module: true })
  const size = gzipSync(code, { level: 9 }).length
  const change = size - (sizes[name] ?? size)
  sizes[name] = size
  console.log(`${size} of ${kilobytes * 1024} bytes (${change < 0 ? '' : '+'}${change}): ${name}`)
  if (size > kilobytes * 1024) process.exitCode = 1
}

// The server embeds this script as it is.
const script = gzipSync(readFileSync('../internal/node/pagescript/dist/page.js'), { level: 9 }).length
console.log(`${script} of ${21 * 1024} bytes: the script of HTML pages`)
if (script > 21 * 1024) process.exitCode = 1

if (process.argv.includes('--write')) writeFileSync(RECORD, `${JSON.stringify(sizes, null, 2)}\n`)
