// Finds the test files of `npm run test:server`. All others in this folder belong to `npm run e2e`.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const HERE = fileURLToPath(new URL('.', import.meta.url))
const PACKAGES = Object.keys(JSON.parse(readFileSync(join(HERE, 'package.json'), 'utf8')).devDependencies)
const POSTGRES = join(HERE, 'postgres.ts')
const IMPORT = /(?:\bfrom |\bimport[ (])'([^']+)'/g
const OTHER_PROGRAM = /\b(?:execFile|execFileSync|execSync|spawn|spawnSync)(?:\)|\((?!inject\('binary'\)))/

/**
 * Whether a file, or one that it imports, uses a package of e2e/package.json, or starts a program
 * other than Tidewire and PostgreSQL.
 */
function needsMore(file: string, seen = new Set<string>()): boolean {
  if (seen.has(file) || file === POSTGRES || !file.startsWith(HERE) || !existsSync(file)) return false
  seen.add(file)
  const code = readFileSync(file, 'utf8')
  if (OTHER_PROGRAM.test(code)) return true
  return [...code.matchAll(IMPORT)].some(([, name = '']) => {
    if (name.startsWith('.')) return needsMore(join(dirname(file), name.replace(/\.js$/, '.ts')), seen)
    return PACKAGES.some((one) => name === one || name.startsWith(`${one}/`))
  })
}

/** The test files that need only the binary, PostgreSQL and the packages of js/package.json. */
export function serverTests(): string[] {
  return readdirSync(HERE)
    .filter((name) => name.endsWith('.test.ts') && !needsMore(join(HERE, name)))
    .map((name) => `e2e/${name}`)
}
