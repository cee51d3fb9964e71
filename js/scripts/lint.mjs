// Runs Biome's linter and formatter on the repository's JavaScript and TypeScript, except the files
// in lint-exempt.txt. Arguments go to Biome: --write applies its fixes.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

// The list only shrinks: lower this number when a file leaves it.
const EXEMPT_COUNT = 321

process.chdir(fileURLToPath(new URL('../..', import.meta.url)))
const exempt = readFileSync('js/lint-exempt.txt', 'utf8').trim().split('\n')
if (exempt.length !== EXEMPT_COUNT) {
  throw new Error(`lint-exempt.txt has ${exempt.length} files, expected ${EXEMPT_COUNT}; new files cannot be exempt`)
}
const gone = exempt.filter((file) => !existsSync(file))
if (gone.length) throw new Error(`remove deleted files from lint-exempt.txt: ${gone.join(', ')}`)

const files = execFileSync('git', ['ls-files', '-coz', '--exclude-standard'], { encoding: 'utf8' })
  .split('\0')
  .filter((file) => /\.[cm]?[jt]sx?$/.test(file) && !/(^|\/)(dist|testdata)\/|\.min\.js$/.test(file))
  .filter((file) => existsSync(file) && !exempt.includes(file))
const args = ['check', '--error-on-warnings', ...process.argv.slice(2), ...files]
const { status, error } = spawnSync('js/e2e/node_modules/.bin/biome', args, { stdio: 'inherit' })
if (error) throw error
process.exitCode = status ?? 1
