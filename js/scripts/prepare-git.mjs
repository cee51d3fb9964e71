// Makes `npm install GIT_URL` work. npm clones the repository into its cache, runs the prepare
// script of the root package.json and packs the root. This script builds the package in js and puts
// its files, package.json included, at the root, so that npm packs what `npm pack` does in js.
import { execSync } from 'node:child_process'
import { cpSync, existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = realpathSync(fileURLToPath(new URL('../..', import.meta.url)))
const js = join(root, 'js')

// The script overwrites README.md and package.json, which is only harmless in npm's own clone.
const cache = process.env.npm_config_cache
const isTemporaryClone = cache && existsSync(cache) && root.startsWith(realpathSync(cache) + sep)
if (!isTemporaryClone) {
  console.error('tidewire: the root package only serves `npm install GIT_URL`. The client is in js: run npm there.')
  console.error('For another package manager, run `npm ci && npm pack` in js and install the tarball.')
  process.exit(1)
}

// The options of the user's own command arrive in the environment, so each call overrides those
// that would change its result.
const npm = (command) =>
  execSync(`npm ${command} --global=false`, { cwd: js, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })

// The build needs its tools and the types of the peers, but nothing that only the tests use. npm
// takes the locked versions of those that the manifest still names.
const BUILD_TOOLS = ['esbuild', 'terser', 'typescript', '@types/react']
const manifestPath = join(js, 'package.json')
const original = readFileSync(manifestPath, 'utf8')
const manifest = JSON.parse(original)
const isNeeded = ([name]) => BUILD_TOOLS.includes(name) || name in manifest.peerDependencies
manifest.devDependencies = Object.fromEntries(Object.entries(manifest.devDependencies).filter(isNeeded))
writeFileSync(manifestPath, JSON.stringify(manifest))
npm('install --no-save --no-audit --package-lock --include=dev --include=optional --ignore-scripts')
writeFileSync(manifestPath, original)

npm('run build')
const [{ files }] = JSON.parse(npm('pack --dry-run --json --ignore-scripts'))
for (const { path } of files) cpSync(join(js, path), join(root, path))
