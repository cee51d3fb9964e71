// Checks the size budgets: the built package, bundled, minified by terser, then gzipped.
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { minify } from 'terser'

const budgets = [
  { name: 'client', entries: ['index'], kilobytes: 24 },
  { name: 'client with tidewire/local', entries: ['index', 'local/index'], kilobytes: 48 },
  { name: 'worker (tidewire/relay)', entries: ['relay'], kilobytes: 12 },
]

for (const { name, entries, kilobytes } of budgets) {
  const { outputFiles } = await build({
    stdin: { contents: entries.map((entry) => `export * from './dist/${entry}.js'`).join('\n'), resolveDir: '.' },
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
  console.log(`${size} of ${kilobytes * 1024} bytes: ${name}`)
  if (size > kilobytes * 1024) process.exitCode = 1
}
