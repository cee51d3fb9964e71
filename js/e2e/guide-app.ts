import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, inject } from 'vitest'
import { until } from './server.js'

/** Returns the code blocks of a guide by language, with other ports in place of the usual ones. */
export function blocksOf(name: string, appPort: number, port: number): (language: string) => string[] {
  const guide = readFileSync(new URL(`../../docs/guides/${name}.md`, import.meta.url), 'utf8')
    .replaceAll(/:[38]000/g, `:${appPort}`)
    .replaceAll(':8080', `:${port}`)
  return (language) =>
    [...guide.matchAll(/^```(\w+)\n(.*?)^```$/gms)].flatMap(([, one, text = '']) => (one === language ? text : []))
}

/** The folder of an application that a guide changes, and the programs that run in it. */
export class GuideApp {
  readonly folder = mkdtempSync(join(inject('folder'), 'guide-app-'))
  readonly env = {
    ...process.env,
    PATH: `${dirname(inject('binary'))}:${process.env.PATH}`,
    NEXT_TELEMETRY_DISABLED: '1',
  }
  readonly #running = new Set<ChildProcess>()

  /** Runs a command in a process group of its own. */
  spawn(command: string, more: object = {}) {
    const options = { cwd: this.folder, env: { ...this.env, ...more }, detached: true }
    const child = spawn('sh', ['-c', `exec ${command}`], options)
    this.#running.add(child)
    child.on('exit', () => this.#running.delete(child))
    return child
  }

  /** Spawns a command, and waits until an address responds. */
  async start(command: string, address: string, more: object = {}): Promise<ChildProcess> {
    const child = this.spawn(command, more)
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
    await until(command, async () => {
      if (!this.#running.has(child)) throw new Error(`${command} has ended: ${output}`)
      return !!(await fetch(address).catch(() => undefined))?.ok
    })
    return child
  }

  async stop(child: ChildProcess): Promise<void> {
    process.kill(-(child.pid as number), 'SIGKILL')
    await once(child, 'exit')
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.#running].map((child) => this.stop(child)))
  }

  /** Applies a diff whose first line names its file. It creates a file that does not exist. */
  apply(diff: string): void {
    const [header = '', ...lines] = diff.trimEnd().split('\n')
    const file = join(this.folder, header.replace('+++ ', ''))
    const without = (sign: string) =>
      lines.flatMap((line) => (line.startsWith(sign) ? [] : `${line.slice(1)}\n`)).join('')
    const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
    expect(text).toContain(without('+'))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(
      file,
      text.replace(without('+'), () => without('-')),
    )
  }
}
