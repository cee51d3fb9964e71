import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Installs the packages of `e2e/locked/<name>` in a folder, at the versions of its lock file. */
export function installLocked(name: string, folder: string, ...flags: string[]): void {
  cpSync(fileURLToPath(new URL(`locked/${name}`, import.meta.url)), folder, { recursive: true })
  execFileSync('npm', ['ci', '--no-audit', '--no-fund', ...flags], { cwd: folder, stdio: 'pipe' })
}

/**
 * Installs an application's dependencies from its lock file. That file leaves out `tidewire`, whose
 * checksum changes with every commit.
 */
export function installApplication(folder: string, tarball: string): void {
  const file = join(folder, 'package.json')
  const original = readFileSync(file, 'utf8')
  const manifest = JSON.parse(original) as { dependencies: Record<string, string> }
  delete manifest.dependencies.tidewire
  writeFileSync(file, JSON.stringify(manifest))
  execFileSync('npm', ['ci', '--include=dev', '--no-audit', '--no-fund'], { cwd: folder, stdio: 'pipe' })
  writeFileSync(file, original)
  unpackTidewire(folder, tarball)
}

/** Puts the packed package in a folder's `node_modules`. It has no dependencies to resolve. */
export function unpackTidewire(folder: string, tarball: string): void {
  const installed = join(folder, 'node_modules/tidewire')
  mkdirSync(installed, { recursive: true })
  execFileSync('tar', ['xzf', tarball, '--strip-components=1', '-C', installed])
}
