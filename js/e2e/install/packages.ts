import { type ChildProcess, execFile, execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { inject } from 'vitest'
import { LONG } from '../../test/support/settings.js'
import { Registry } from './registry.js'

const repository = fileURLToPath(new URL('../../..', import.meta.url))

/** What stands for the program of a platform that is not this one. */
const OTHER = '#!/bin/sh\necho "for another platform:" "$@"\n'

/** All packages as they would be published, and what installs them as their users do. */
export class Packages {
  readonly registry: Registry
  /** The packed packages. */
  readonly packed: string
  readonly #folder: string

  private constructor(registry: Registry, folder: string) {
    this.registry = registry
    this.#folder = folder
    this.packed = join(folder, 'packed')
  }

  static async pack(): Promise<Packages> {
    const folder = mkdtempSync(join(inject('folder'), 'packages-'))
    const packed = join(folder, 'packed')
    mkdirSync(packed)
    const other = join(folder, 'other')
    writeFileSync(other, OTHER)
    // Compressing the real program takes most of the time, so the gate packs a script that runs it.
    const launcher = join(folder, 'launcher')
    writeFileSync(launcher, `#!/bin/sh\nexec '${inject('binary')}' "$@"\n`)
    const program = LONG ? inject('binary') : launcher
    const here = `${process.platform}-${process.arch}`
    const platforms = LONG ? ['linux-x64', 'linux-arm64', 'darwin-arm64', 'win32-x64'] : [here]
    const programs = platforms.map((platform) => `${platform}=${platform === here ? program : other}`)
    execFileSync('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', packed], { cwd: join(repository, 'js'), stdio: ['ignore', 'ignore', 'inherit'] })
    execFileSync(process.execPath, [join(repository, 'packaging/npm/pack.mjs'), packed, ...programs], { stdio: ['ignore', 'ignore', 'inherit'] })
    return new Packages(await Registry.serve(packed), folder)
  }

  /** An empty project. Its path has a space, as many have. */
  project(): string {
    const folder = join(mkdtempSync(join(this.#folder, 'project-')), 'my project')
    mkdirSync(folder)
    writeFileSync(join(folder, 'package.json'), '{"private": true, "type": "module"}')
    return folder
  }

  /** Runs a program in a project. A code that is no number is the signal that ended it. */
  run(project: string, program: string, args: readonly string[]): Promise<Ended> {
    return new Promise((resolve) => {
      const child = this.start(project, program, args, (_, stdout, stderr) => resolve({ code: child.exitCode ?? child.signalCode, stdout, stderr }))
    })
  }

  /** Starts a program in a project. npm asks the registry of this test alone. */
  start(project: string, program: string, args: readonly string[], ended?: (error: unknown, stdout: string, stderr: string) => void): ChildProcess {
    const npm = { npm_config_registry: this.registry.url, npm_config_cache: join(this.#folder, 'cache'), npm_config_update_notifier: 'false', npm_config_audit: 'false' }
    return execFile(program, args, { cwd: project, env: { ...process.env, ...npm } }, ended)
  }

  stop(): void {
    this.registry.stop()
  }
}

export interface Ended {
  readonly code: number | string | null
  readonly stdout: string
  readonly stderr: string
}
