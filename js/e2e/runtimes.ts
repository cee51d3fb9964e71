import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { installLocked } from './locked.js'

/** How a runtime is called with a script. */
export type Runtime = readonly [program: string, ...args: string[]]

const inPath = (name: string) => (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, name)).find(existsSync)
const major = (node: string) => Number(/\d+/.exec(execFileSync(node, ['--version'], { encoding: 'utf8' }))?.[0])

/**
 * The runtimes beside the one that runs the tests. One that is not in the PATH is installed in
 * folder: Bun and Deno from the packages of their makers, Node 22 with micromamba. Undefined: it
 * cannot be had.
 */
export function runtimes(folder: string): Record<'Node 22' | 'Bun' | 'Deno', Runtime | undefined> {
  const packaged = (name: string) => {
    const own = inPath(name)
    if (own) return own
    if (!existsSync(join(folder, 'node_modules'))) installLocked('runtimes', folder)
    return join(folder, 'node_modules/.bin', name)
  }
  const node = () => {
    const own = inPath('node')
    if (own && major(own) >= 22) return own
    const { status, stdout, stderr } = spawnSync(fileURLToPath(new URL('../../scripts/install-conda', import.meta.url)), ['node-22'], { encoding: 'utf8' })
    if (status === 3) return undefined
    if (status !== 0) throw new Error(`installing Node 22 failed: ${stderr}`)
    return join(stdout.trim(), 'node')
  }
  const found = node()
  return { 'Node 22': found ? [found] : undefined, Bun: [packaged('bun'), '--bun'], Deno: [packaged('deno'), 'run', '--allow-all', '--no-lock'] }
}
