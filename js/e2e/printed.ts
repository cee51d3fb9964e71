// Runs the code blocks of the manual as they are printed.
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inject } from 'vitest'
import * as core from '../src/index.js'
import * as local from '../src/local/index.js'
import * as server from '../src/server/index.js'
import { type RunningTestServer, startTestServer, type TestServerOptions } from '../src/testing/node.js'
import { toCommonJs } from '../test/support/compiler.js'

type Names = Readonly<Record<string, unknown>>

const MODULES: Names = {
  tidewire: core,
  'tidewire/local': local,
  'tidewire/server': server,
}
const AsyncFunction = (async () => {}).constructor as new (...source: string[]) => (...args: unknown[]) => never

export interface Surroundings {
  /** The variables that the block takes for given. */
  readonly given?: Names
  /** Modules beside the package's, or members that replace some of those. */
  readonly modules?: Readonly<Record<string, Names>>
}

/** Runs a block of TypeScript, and returns its exports and its top-level declarations. */
// biome-ignore lint/suspicious/noExplicitAny: The manual's types have a test of their own.
export function runPrinted(code: string, { given = {}, modules = {} }: Surroundings = {}): Promise<any> {
  const declared = [...code.matchAll(/^(?:const|function) (?:\{ )?(\w+)/gm)].map(([, name]) => name)
  const body = `{\n${toCommonJs(code)}\nreturn { ...exports, ${declared.join()} }\n}`
  // Without __esModule, a default import would get the whole module.
  const require = (name: string) => ({ __esModule: true, ...(MODULES[name] as Names), ...modules[name] })
  return new AsyncFunction('require', 'exports', ...Object.keys(given), body)(require, {}, ...Object.values(given))
}

/** Joins configurations by appending to their lists. A later item replaces one of its name. */
export function joinConfigs(...blocks: string[]): string {
  const sections = new Map<string, Map<string, string>>()
  for (const section of blocks.flatMap((block) => block.trimEnd().split(/\n(?=\w)/))) {
    const [heading = '', ...items] = section.split(/\n(?= {2}- )/)
    const known = sections.get(heading) ?? new Map<string, string>()
    for (const item of items) known.set(/^ {2}- {?name: (\w+)/.exec(item)?.[1] ?? item, item)
    sections.set(heading, known)
  }
  return [...sections].flatMap(([heading, items]) => [heading, ...items.values()]).join('\n')
}

/** Starts a test server with a configuration, on a new database that `sql` fills. */
export function servePrinted(yaml: string, sql: string, options: TestServerOptions = {}): Promise<RunningTestServer> {
  const folder = mkdtempSync(join(inject('folder'), 'printed-'))
  const config = join(folder, 'tidewire.yaml')
  const setup = join(folder, 'setup.sql')
  writeFileSync(config, /^database:/m.test(yaml) ? yaml : `database: sqlite:app.db\n${yaml}`)
  writeFileSync(setup, sql)
  return startTestServer({ binary: inject('binary'), config, setup, ...options })
}

export const write = (name: string, input: object) => core.defineMutation<object>(name)(input)
export const query = (name: string, input: object = {}) => core.defineQuery<object>(name)(input)
