import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { installLocked } from './locked.js'

/** How a runtime is called with a script. */
export type Runtime = readonly [program: string, ...args: string[]]

const inPath = (name: string) => (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, name)).find(existsSync)

/**
 * Returns the runtimes that the package is tested in. If Bun or Deno is not in the PATH, the
 * packages of their makers are installed in folder.
 */
export function runtimes(folder: string): Record<'Node' | 'Bun' | 'Deno', Runtime> {
  const packaged = (name: string) => {
    const own = inPath(name)
    if (own) return own
    if (!existsSync(join(folder, 'node_modules'))) installLocked('runtimes', folder)
    return join(folder, 'node_modules/.bin', name)
  }
  return { Node: [process.execPath], Bun: [packaged('bun'), '--bun'], Deno: [packaged('deno'), 'run', '--allow-all', '--no-lock'] }
}
