import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { TestProject } from 'vitest/node'

declare module 'vitest' {
  export interface ProvidedContext {
    binary: string
    folder: string
  }
}

/** Builds the server and the package once for all files, unless `make` has done so. */
export async function setup(project: TestProject): Promise<() => Promise<void>> {
  const folder = mkdtempSync(join(tmpdir(), 'tidewire-e2e-'))
  const built = process.env.TIDEWIRE_TEST_RUN_DIR
  const binary = join(folder, 'tidewire')
  // A browser's child processes may still be writing. Unlike rmSync, rm lists the files again.
  const remove = () => rm(folder, { recursive: true, force: true, maxRetries: 10 })
  try {
    if (built) {
      copyFileSync(join(built, 'tidewire'), binary)
    } else {
      execFileSync('go', ['build', '-o', binary, './cmd/tidewire'], { cwd: fileURLToPath(new URL('../..', import.meta.url)), stdio: 'inherit' })
      execFileSync('npm', ['run', '--silent', 'build'], { cwd: fileURLToPath(new URL('..', import.meta.url)), stdio: 'inherit' })
    }
  } catch (error) {
    await remove()
    throw error
  }
  project.provide('binary', binary)
  project.provide('folder', folder)
  return remove
}
