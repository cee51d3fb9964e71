import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Client } from '../../client/client.js'
import { createActorClient } from './actor.js'
import type { Facts } from './explain.js'
import { ServerProcess } from './process.js'
import type { RunningTestServer, SetupStep, TestServerOptions } from './types.js'

/** `AsyncDisposable`, if the project's TypeScript library declares it. */
type DisposesLater = SymbolConstructor extends { readonly asyncDispose: infer Key extends symbol }
  ? { [K in Key]: () => Promise<void> }
  : unknown

// Tools that keep both directions of a migration name the reverse one so.
// pg_dump wraps its output in these commands of psql, which are not SQL.
const DUMP_GUARD = /^\\(?:un)?restrict \w+$/gm
const DOWN_MIGRATION = /(^|[\\/._-])down\.sql$/

async function filesOf(path: string): Promise<string[]> {
  if (!(await stat(path)).isDirectory()) return [path]
  const names = await readdir(path, { recursive: true })
  const migrations = names.filter((name) => name.endsWith('.sql') && !DOWN_MIGRATION.test(name))
  if (!migrations.length) throw new Error(`setup: the folder ${path} has no .sql file`)
  return migrations.sort(new Intl.Collator('en', { numeric: true }).compare).map((name) => join(path, name))
}

async function runSetup(server: ServerProcess, step: SetupStep, databaseUrl: string): Promise<void> {
  if (typeof step === 'function') {
    await step(databaseUrl)
    return
  }
  for (const file of await filesOf(step)) {
    const sql = (await readFile(file, 'utf8')).replace(/^\uFEFF/, '').replace(DUMP_GUARD, '')
    await server._request({ op: 'sql', sql }).catch(({ message }: Error) => {
      throw new Error(`setup: ${file}: ${message}`)
    })
  }
}

/**
 * Starts the real server with the application's configuration, on a new database. All rules apply
 * as in `tidewire serve`, but authentication is skipped: a test names its actors.
 */
export async function startTestServer(options: TestServerOptions = {}): Promise<RunningTestServer & DisposesLater> {
  const { postgres, mysql, appUrl, setup = [] } = options
  const server = new ServerProcess(options)
  let databaseUrl: string
  let facts: Facts
  try {
    databaseUrl = await server._request({ op: 'create', postgres, mysql, appUrl })
    for (const step of [setup].flat()) await runSetup(server, step, databaseUrl)
    facts = await server._request({ op: 'start' })
  } catch (error) {
    await server._close().catch(() => {}) // The first error is the cause.
    throw error
  }

  const clients: Client[] = []
  const running: RunningTestServer = {
    url: facts.url,
    key: facts.key,
    databaseUrl,
    as(actor, clientOptions) {
      const client = createActorClient(server, facts, actor, clientOptions)
      clients.push(client)
      return client
    },
    sql: async (sql, params) => (await server._request<never[] | null>({ op: 'sql', sql, params })) ?? [],
    close() {
      for (const client of clients.splice(0)) client.close()
      return server._close()
    },
  }
  const dispose = (Symbol as { readonly asyncDispose?: symbol }).asyncDispose ?? Symbol.for('Symbol.asyncDispose')
  return Object.assign(running, { [dispose]: running.close }) as never
}
