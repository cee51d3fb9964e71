// Builds the pages that the server embeds: the demo's, internal/cli/demo/web into internal/cli/demo/dist, and the start page with the client that the server serves, internal/server/console/web into internal/server/console/dist. The same
// sources give the same bytes.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { buildId } from './build-id.mjs'
import { compress } from './compress.mjs'

const path = (file) => fileURLToPath(new URL(`../../${file}`, import.meta.url))

const shared = {
  bundle: true,
  minifySyntax: true,
  minifyWhitespace: true,
  format: 'esm',
  target: 'es2022',
  alias: {
    tidewire: path('js/src/index.ts'),
    'tidewire/local': path('js/src/local/index.ts'),
    'tidewire/react': path('js/src/bindings/react.ts'),
    'tidewire/yjs/react': path('js/src/integrations/yjs/react.ts'),
    'tidewire/crosstab': path('js/src/crosstab/index.ts'),
    'tidewire/crosstab/tidewire': path('js/src/crosstab/tidewire.ts'),
  },
  define: { TIDEWIRE_BUILD: JSON.stringify(buildId()) },
  loader: { '.svg': 'dataurl' },
  legalComments: 'none',
  logLevel: 'warning',
}

/** Builds the programs of a folder's web into its dist, and copies the files that are no programs. */
async function pages(folder, entryPoints, copied, options = {}) {
  const [web, dist] = [path(`${folder}/web/`), path(`${folder}/dist/`)]
  rmSync(dist, { recursive: true, force: true })
  mkdirSync(dist)
  // Paths in the output, if there were any, must not be those of this machine.
  const { metafile } = await build({ ...shared, ...options, entryPoints, outdir: dist, absWorkingDir: web, metafile: true })
  for (const file of Object.keys(metafile.outputs)) if (file.endsWith('.js')) await compress(web + file, 'module')
  for (const file of copied) copyFileSync(web + file, dist + file)
}

const demo = path('internal/cli/demo/web/')
await pages('internal/cli/demo', { app: `${demo}main.ts`, tabs: `${demo}tabs.ts`, worker: path('js/src/crosstab/worker/index.ts'), style: `${demo}style.css` }, ['index.html', 'room.html', 'tabs.html', 'icon.svg'])

const withReact = {
  tsconfigRaw: { compilerOptions: { jsx: 'react-jsx' } },
  nodePaths: [path('js/node_modules')],
  define: { ...shared.define, 'process.env.NODE_ENV': '"production"' },
  minifyIdentifiers: true,
  legalComments: 'inline', // React's license
}

const project = await build({
  ...shared,
  ...withReact,
  loader: { '.yaml': 'text' },
  entryPoints: { project: `${demo}project/main.tsx` },
  outdir: path('internal/cli/demo/dist'),
  absWorkingDir: path('js'),
  metafile: true,
})
writeFileSync(path('internal/cli/demo/dist/licenses.txt'), licensesOf(project.metafile))

/** Returns the licenses of the npm packages in a bundle. */
function licensesOf({ inputs }) {
  const folders = new Set(Object.keys(inputs).flatMap((file) => /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []))
  const texts = [...folders].sort().map((folder) => {
    const read = (file) => readFileSync(path(`js/${folder}/${file}`), 'utf8')
    const { name, license } = JSON.parse(read('package.json'))
    const file = readdirSync(path(`js/${folder}`)).find((file) => /^license/i.test(file))
    return `${name}\n\n${file ? read(file).trim() : license}\n`
  })
  return texts.join('\n')
}

// The served client loads its HTTP transports on demand, from its own path: see console.ServeClient.
const fallbackApart = {
  name: 'fallback-apart',
  setup: (build) => build.onResolve({ filter: /^\.\.\/transport\/race\.js$/ }, () => ({ path: './tidewire.js?part=fallback', external: true })),
}

// A page may get the client and its transports from servers of different releases. The members of
// Begun (src/transport/race.ts) pass between the two, so they keep their names.
const releasedNames = {
  mangleProps: /^_(socket|hello|failure)$/,
  mangleCache: { _socket: '_b', _hello: '$b', _failure: 'ac' },
}

const console = path('internal/server/console/web/')
await pages('internal/server/console', { tidewire: `${console}tidewire.ts`, fallback: path('js/src/transport/race.ts'), start: `${console}start.ts`, style: `${console}style.css` }, ['index.html', 'icon.svg'], {
  ...releasedNames,
  // Otherwise esbuild names each lazily initialized module by the path of its source.
  minifyIdentifiers: true,
  plugins: [fallbackApart],
  define: { ...shared.define, TIDEWIRE_ALONE: 'true' },
  // The page uses the client that everybody gets. There is no worker beside that one: its pages do not share a connection.
  external: ['./tidewire.js', '../relay/open.js'],
})

const admin = path('internal/server/adminui/web/')
await pages('internal/server/adminui', { app: `${admin}main.tsx`, style: `${admin}style.css` }, ['index.html'], withReact)

// The script of server-rendered pages runs as a classic script, and nobody bundles it again.
const pageScript = path('internal/node/pagescript/dist/page.js')
await build({
  ...shared,
  entryPoints: [path('js/src/page/index.ts')],
  outfile: pageScript,
  format: 'iife',
  define: { ...shared.define, 'process.env.NODE_ENV': '"production"' },
  minifyIdentifiers: true,
})
await compress(pageScript, 'script')

// Each adapter serves the script from its own package. The npm package gets it when that is built.
for (const folder of ['endpoints', 'php/resources', 'python/tidewire', 'ruby/lib/tidewire']) {
  copyFileSync(pageScript, path(`${folder}/page.min.js`))
}
