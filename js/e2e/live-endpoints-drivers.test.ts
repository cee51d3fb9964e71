// Live endpoints with the real drivers and ORMs of e2e/locked/drivers, on each database.
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { QueryClient, QueryObserver } from '@tanstack/query-core'
import { createTRPCClient, httpBatchLink } from '@trpc/client'
import { initTRPC } from '@trpc/server'
import { createHTTPHandler } from '@trpc/server/adapters/standalone'
import { afterAll, afterEach, beforeAll, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { type LiveEndpoints, liveEndpoints } from '../src/endpoints/index.js'
import { createClient, type WebSocketLike } from '../src/index.js'
import { keepFresh } from '../src/refetch/index.js'
import { installLocked } from './locked.js'
import { startPostgres } from './postgres.js'
import { DemoServer, freePort, until } from './server.js'
import { documented } from './site.js'

type Kind = 'postgres' | 'mysql' | 'sqlite'
type Functions = Record<string, (id: number) => Promise<unknown>>
type Styles = (live: LiveEndpoints, urls: Record<Kind, string>) => Promise<{ styles: Functions; close(): unknown }>
type Orm = (live: LiveEndpoints, url: string, recorded: unknown) => { reads: Functions; close(): unknown }

const KEY = 'backend-key-0123456789'
const TEAMS = 200
const script = (name: string) => fileURLToPath(new URL(`../../scripts/${name}`, import.meta.url))
const folder = mkdtempSync(join(inject('folder'), 'drivers-'))
const load = createRequire(join(folder, 'package.json'))
const urls = { postgres: '', mysql: '', sqlite: join(folder, 'app.db') }
const stops: (() => unknown)[] = []
let run: Record<Kind, (sql: string) => unknown>

/** Each team has one user and three tasks, of which the first has a comment. */
function schema(): string {
  const rows = (row: (id: number) => string) => Array.from({ length: TEAMS }, (_, i) => row(i + 1)).join()
  const tasksOf = (id: number) => [0, 1000, 2000].map((more) => `(${id + more}, ${id}, ${id}, 'task')`).join()
  return `
    CREATE TABLE teams (id integer PRIMARY KEY, name text NOT NULL);
    CREATE TABLE users (id integer PRIMARY KEY, name text NOT NULL);
    CREATE TABLE members (user_id integer, team_id integer, PRIMARY KEY (user_id, team_id));
    CREATE TABLE tasks (id integer PRIMARY KEY, team_id integer NOT NULL, owner_id integer NOT NULL, title text);
    CREATE TABLE comments (id integer PRIMARY KEY, task_id integer NOT NULL, body text NOT NULL);
    CREATE INDEX members_team ON members (team_id);
    CREATE INDEX tasks_team ON tasks (team_id);
    CREATE INDEX tasks_owner ON tasks (owner_id);
    CREATE INDEX comments_task ON comments (task_id);
    INSERT INTO teams VALUES ${rows((id) => `(${id}, 'team')`)};
    INSERT INTO users VALUES ${rows((id) => `(${id}, 'user')`)};
    INSERT INTO members VALUES ${rows((id) => `(${id}, ${id})`)};
    INSERT INTO tasks VALUES ${rows(tasksOf)};
    INSERT INTO comments VALUES ${rows((id) => `(${id}, ${id}, 'old')`)};`
}

/** Changes each table of a team. The last statement removes its only member. */
const changesOf = (team: number) => [
  `INSERT INTO comments VALUES (${team + 1000}, ${team + 1000}, 'new')`,
  `UPDATE comments SET body = 'new' WHERE id = ${team}`,
  `UPDATE users SET name = 'renamed' WHERE id = ${team}`,
  `UPDATE teams SET name = 'renamed' WHERE id = ${team}`,
  `INSERT INTO tasks VALUES (${team + 3000}, ${team}, ${team}, 'it''s')`,
  `UPDATE tasks SET title = 'renamed' WHERE id = ${team}`,
  `DELETE FROM tasks WHERE id = ${team + 2000}`,
  `DELETE FROM members WHERE user_id = ${team}`,
]

async function startMysql(): Promise<(sql: string) => Promise<unknown>> {
  const bin = execFileSync(script('install-conda'), ['mysql-8.4'], { encoding: 'utf8' }).trim()
  const port = await freePort()
  const cwd = join(folder, 'mysql')
  mkdirSync(cwd)
  const env = { ...process.env, TIDEWIRE_TEST_MYSQLD: join(bin, 'mysqld') }
  const server = spawn(script('start-mysql'), [String(port)], { cwd, env, stdio: 'ignore' })
  stops.push(() => server.kill('SIGKILL') && once(server, 'exit'))
  const root = `mysql://root@127.0.0.1:${port}`
  const pool = load('mysql2/promise').createPool({ uri: root, multipleStatements: true })
  stops.push(() => pool.end())
  await until('MySQL', () => pool.query('CREATE DATABASE app').then(Boolean, () => false), 300_000)
  urls.mysql = `${root}/app`
  return (sql) => pool.query(`USE app; ${sql}`)
}

/** Prisma's client needs no native engine, and any existing file keeps it from fetching one. */
function generatePrisma(provider: string): void {
  const file = join(folder, `${provider}.prisma`)
  writeFileSync(file, readFileSync(join(folder, 'schema.prisma'), 'utf8').replaceAll('postgresql', provider))
  const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
  execFileSync('npx', ['prisma', 'generate', '--schema', file], { cwd: folder, env, stdio: 'pipe' })
}

beforeAll(async () => {
  installLocked('drivers', folder, '--ignore-scripts')
  for (const provider of ['postgresql', 'mysql', 'sqlite']) generatePrisma(provider)
  const postgres = await startPostgres()
  if (!postgres) throw new Error('PostgreSQL is not installed')
  stops.push(postgres.stop)
  urls.postgres = postgres.url
  const sqlite = (sql: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', urls.sqlite, sql])
  run = { postgres: postgres.sql, mysql: await startMysql(), sqlite }
  await run.postgres(`${schema()} ANALYZE`)
  await run.mysql(`${schema()} ANALYZE TABLE teams, users, members, tasks, comments`)
  await run.sqlite(`PRAGMA journal_mode = WAL; ${schema()} ANALYZE`)
}, 600_000)

afterAll(async () => {
  for (const stop of stops.reverse()) await stop()
})

afterEach(() => void vi.restoreAllMocks())

it.each(['pg', 'postgres3', 'postgres4', 'mysql'])('%s gives each request its own statements', async (driver) => {
  // The ticket lists the numbers from 1,000 that its statements contain.
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (_, init) => {
    const statements = JSON.stringify(JSON.parse(init?.body as string).statements)
    return Response.json({ ticket: statements.match(/\d{4}/g)?.join('-') })
  })
  const live = liveEndpoints({ url: `http://${driver}.test`, key: KEY, timeoutMs: 60_000 })
  const { styles, close } = await (load('./styles.js')[`${driver}Styles`] as Styles)(live, urls)
  onTestFinished(async () => void (await close()))
  for (const [name, select] of Object.entries(styles)) {
    const numbers = [1000, 2000, 3000, 4000]
    // Requests that are not live queue between the others.
    const results = numbers.map((n) => Promise.all([live.track(() => select(n)), select(n + 500)]))
    const tickets = (await Promise.all(results)).map(([{ ticket }]) => ticket)
    expect.soft(tickets, name).toEqual(numbers.map((n) => `${n}-${n + 1}`))
  }
})

// Version 3 has no text for a statement until a connection takes it, which may follow the ticket.
it.each(['postgres', 'postgres-3'])('%s misses no write that is unawaited or late', async (driver) => {
  let sent = ''
  vi.spyOn(navigator, 'userAgent', 'get').mockReturnValue('Deno')
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (_, init) => {
    sent += init?.body
    return Response.json({ ticket: 'issued' })
  })
  const live = liveEndpoints({ url: `http://late-${driver}.test`, key: KEY, timeoutMs: 60_000, pages: true })
  const exported = load(driver)
  const sql = live.trace((exported.default ?? exported)(urls.postgres))
  onTestFinished(() => sql.end())
  let afterResponse = () => {}
  const handler = live(() => {
    afterResponse = AsyncLocalStorage.bind(() => void sql`DELETE FROM users WHERE id = ${0}`.execute())
    sql`UPDATE teams SET name = 'late' WHERE id = ${0}`.execute()
    return new Response('<html></html>', { headers: { 'content-type': 'text/html' } })
  })
  await handler(new Request('http://app.test/'))
  await until('the unawaited write', () => sent.includes('UPDATE teams'))
  afterResponse()
  await until('the late write', () => sent.includes('DELETE FROM users'))
})

/** Serves the reads by tRPC. */
async function serve(live: LiveEndpoints, reads: Functions) {
  const t = initTRPC.create()
  const read = t.procedure
    .input((input) => input as [name: string, team: number])
    .query(async ({ input: [name, team] }) => JSON.stringify(await reads[name]?.(team)))
  const router = t.router({ read })
  const server = createServer(live.node(createHTTPHandler({ router, onError: live.discard }))).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  return { router, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

/** Opens a page with a query for each read of a team. */
function open(server: DemoServer, backend: Awaited<ReturnType<typeof serve>>, reads: Functions, team: number) {
  /** The sids that wait for a signal. */
  const waiting = new Set<string>()
  class Socket extends WebSocket {
    override send(text: string): void {
      const { type, sid } = JSON.parse(text)
      if (type === 'subscribe') waiting.add(sid)
      else waiting.delete(sid)
      super.send(text)
    }
    override emit(event: string, ...args: unknown[]): boolean {
      if (event === 'message') waiting.delete(JSON.parse(String(args[0])).sid)
      return super.emit(event, ...args)
    }
  }
  const client = createClient({ url: `${server.url}/v1/socket`, WebSocket: Socket as unknown as WebSocketLike })
  const queryClient = new QueryClient()
  const { fetch, stop } = keepFresh(client, queryClient, { intervalMs: 0, requestsPerMinute: Infinity })
  const link = httpBatchLink({ url: backend.url, fetch: (url, init) => fetch(url, init as RequestInit) })
  const api = createTRPCClient<typeof backend.router>({ links: [link] })
  const names = Object.keys(reads)
  for (const name of names) {
    new QueryObserver(queryClient, { queryKey: [name], queryFn: () => api.read.query([name, team]) }).subscribe(
      () => {},
    )
  }
  onTestFinished(() => {
    stop()
    client.close()
  })

  async function stale(): Promise<string[]> {
    const found: string[] = []
    for (const name of names) {
      const now = JSON.stringify(await reads[name]?.(team))
      if (queryClient.getQueryData([name]) !== now) found.push(name)
    }
    return found
  }
  async function settle(): Promise<void> {
    await expect.poll(stale).toEqual([])
    await expect.poll(() => waiting.size).toBeGreaterThan(0)
  }
  return { waiting, settle }
}

/** Checks that no read is followed whole or by a timer. The server must know its tables by now. */
async function expectKeys(live: LiveEndpoints, reads: Functions): Promise<void> {
  const send = globalThis.fetch
  const answers = new Map<string | null, string>()
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
    const response = await send(url, init)
    if (!String(url).endsWith('/v1/tickets')) return response
    const { ticket, whole, timed } = await response.clone().json()
    answers.set(ticket, whole.length || timed.length ? `whole: ${whole}, timed: ${timed}, in ${init?.body}` : 'by keys')
    return response
  })
  for (const [name, read] of Object.entries(reads)) {
    const { ticket } = await live.track(() => read(TEAMS))
    expect.soft(answers.get(ticket), name).toBe('by keys')
  }
}

describe.each<[Kind, string[]]>([
  ['postgres', ['Prisma on pg', 'Drizzle on pg', 'Drizzle on postgres.js', 'Kysely on pg']],
  ['mysql', ['Prisma on MySQL', 'Drizzle on mysql2', 'Kysely on mysql2']],
  ['sqlite', ['Prisma on SQLite']],
])('with the server on %s', (kind, orms) => {
  const lines = documented('guides/live-endpoints.md', '$on(').replace(/^\+/gm, '')
  const recorded = new Function('live', 'PrismaClient', 'adapter', `${lines}\nreturn prisma`)
  let server: DemoServer
  let lastTeam = 0

  beforeAll(async () => {
    server = await DemoServer.start(`
database: ${kind === 'sqlite' ? 'sqlite:' : ''}${urls[kind]}
auth: {anonymous: true}
backend_keys: [{name: app, key: ${KEY}}]
limits: {signals_per_second: 10000}
`)
    return () => server.stop()
  })

  it.each(orms)('%s refetches for the changes of its own team, and of no other', async (orm) => {
    const live = liveEndpoints({ url: server.url, key: KEY, timeoutMs: 2000 })
    const { reads, close } = (load('./orms.js').orms[orm] as Orm)(live, urls[kind], recorded)
    onTestFinished(async () => void (await close()))
    const backend = await serve(live, reads)
    lastTeam += 2
    const [own, other] = [lastTeam - 1, lastTeam]
    const [page, otherPage] = [open(server, backend, reads, own), open(server, backend, reads, other)]
    for (const change of changesOf(own)) {
      await run[kind](change)
      await page.settle()
    }

    // The page is at rest once its subscriptions have outlasted a change that the other page shows.
    let round = 0
    const subscriptions = () => [...page.waiting].join()
    await until('the page to rest', async () => {
      await page.settle()
      const before = subscriptions()
      round++
      await run[kind](`UPDATE tasks SET title = 't${round}' WHERE id = ${other}`)
      await otherPage.settle()
      return subscriptions() === before
    })
    const atRest = subscriptions()
    for (const change of changesOf(other)) {
      await run[kind](change)
      await otherPage.settle()
      expect(subscriptions(), change).toBe(atRest)
    }
    await expectKeys(live, reads)
  })
})
