import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest'
import { defineMutation, defineQuery } from '../src/index.js'
import { createBackend, toNodeHandler } from '../src/server/index.js'
import { type RunningTestServer, startTestServer, type TestServerOptions } from '../src/testing/node.js'
import { startPostgres } from './postgres.js'
import { project } from './project.js'

// Nothing listens on port 1, and no variable is set: a test server must need none of them.
const CONFIG = `
auth: {jwt: {jwks_url: "http://127.0.0.1:1/keys", audience: app}}
database: \${DESK_DATABASE}
postgres: {replication_url: "postgres://127.0.0.1:1/desk"}
app: {url: "http://127.0.0.1:1/tidewire", secret_env: DESK_SECRET}
entities:
  - name: ticket
    from: tickets
    visible: desk IN (SELECT desk FROM agents WHERE name = $actor.id)
    update: $actor.role = 'editor'
    writable: [desk, title]
queries:
  - {name: tickets, entity: ticket, order: id, guard: public}
  - {name: audit, entity: ticket, guard: 'actor.id == "root"'}
mutations:
  - {name: add, entity: ticket, insert: {id: $id, desk: $desk, title: $title}, guard: public}
  - {name: rename, entity: ticket, update: {title: $title}, guard: public}
  - {name: touch, require: $id IN VISIBLE ticket, sql: "UPDATE tickets SET title = title WHERE id = $id", guard: public}
  - {name: escalate, call: app, guard: public}
channels:
  - {pattern: "ticket.{id}", guard: public, row: {entity: ticket, write: $actor.role = 'editor'}}
durable_streams:
  - {pattern: "reply.{id}", guard: public, row: {entity: ticket, never_reused: true}}
documents:
  - {pattern: "note.{id}", guard: public, updates: notes, row: {entity: ticket, write: $actor.role = 'editor', never_reused: true}}
`
const schema = (key: string, bytes: string) => `
CREATE TABLE agents (name TEXT NOT NULL, desk TEXT NOT NULL, PRIMARY KEY (name, desk));
CREATE TABLE tickets (id INTEGER PRIMARY KEY, desk TEXT NOT NULL, title TEXT NOT NULL);
CREATE TABLE notes (id ${key} PRIMARY KEY, ticket_id INTEGER NOT NULL REFERENCES tickets, data ${bytes} NOT NULL);
-- The end.`
const ROWS = `INSERT INTO agents VALUES ('ann', 'a'), ('bob', 'a'), ('eve', 'b'); INSERT INTO tickets VALUES (1, 'a', 'One')`

const tickets = defineQuery('tickets')({})
const add = defineMutation('add')
const rename = defineMutation('rename')
const escalate = defineMutation('escalate')
const editor = { id: 'ann', claims: { role: 'editor' } }

function desk(tables = schema('INTEGER', 'BLOB'), config = CONFIG): TestServerOptions {
  const dump = `\\restrict k3y\n${ROWS};\n\\unrestrict k3y\n`
  const migrations = { 'db/2_tables.sql': tables, 'db/10_rows/up.sql': dump, 'db/10_rows/down.sql': 'wrong' }
  const root = project({ 'tidewire.yaml': config, ...migrations })
  return { binary: inject('binary'), config: join(root, 'tidewire.yaml'), setup: join(root, 'db') }
}

const failure = (assertion: Promise<unknown>) =>
  assertion.then(
    () => 'no failure',
    ({ message }: Error) => message,
  )

let postgres: Awaited<ReturnType<typeof startPostgres>>
beforeAll(async () => {
  postgres = await startPostgres()
  postgres?.sql('CREATE ROLE tester LOGIN CREATEDB')
})
afterAll(() => postgres?.stop())

describe.each(['SQLite', 'PostgreSQL', 'PostgreSQL without replication'])('on %s', (engine) => {
  let app: RunningTestServer
  beforeAll(async () => {
    if (engine === 'SQLite') {
      app = await startTestServer(desk())
      return
    }
    const url = engine === 'PostgreSQL' ? postgres?.url : postgres?.url.replace('postgres@', 'tester@')
    const env = { TIDEWIRE_CLUSTER_ENGINE: 'redis://127.0.0.1:1' }
    app = await startTestServer({ ...desk(schema('BIGSERIAL', 'BYTEA')), postgres: url, env })
  })
  afterAll(async () => {
    await app.close()
    expect(existsSync(app.databaseUrl.replace('sqlite:', ''))).toBe(false)
    postgres?.sql(`DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM pg_database WHERE datname LIKE 'tidewire%'); END $$`)
  })

  it('decides rows, and explains both verdicts', async () => {
    await app.as('ann').expectAllowed(tickets, 1)
    await app.as('eve').expectDenied(tickets, 1)
    expect(await failure(app.as('eve').expectAllowed(tickets, 1))).toMatch(
      /^expected "eve" to be allowed to see the row 1 of tickets\({}\), but it was denied:\n {2}FAIL {2}there is no row in agents/,
    )
    expect(await failure(app.as('ann').expectDenied(tickets, 1))).toContain('pass  there is a row in agents')
    expect(await failure(app.as('ann').expectAllowed(defineQuery('audit')({})))).toContain('actor.id == "root"')
  })

  it('decides writes, and explains both verdicts', async () => {
    expect(await app.as('bob').expectAllowed(add({ id: 2, desk: 'a', title: 'Two' }))).toMatchObject({ id: 2 })
    await app.as('eve').expectDenied(add({ id: 3, desk: 'a', title: 'Three' }))
    await app.as('eve').expectDenied(rename({ id: 2, title: 'x' }))
    const denied = await failure(app.as('bob').expectAllowed(rename({ id: 2, title: 'x' })))
    expect(denied).toContain("ticket.update: $actor.role = 'editor'")
    expect(denied).toContain('actor.claims.role is missing')
    const allowed = await failure(app.as(editor).expectDenied(rename({ id: 2, title: 'New' })))
    expect(allowed).toMatch(/but it was allowed:.*guard: public.*ticket\.visible: .*ticket\.update: /s)
    const unmet = await failure(app.as('eve').expectAllowed(defineMutation('touch')({ id: 2 })))
    expect(unmet).toContain('touch.require: $id IN VISIBLE ticket\n  actor.id = "eve", input.id = 2')
    expect(await app.sql('SELECT id, title FROM tickets WHERE id >= $1', [2])).toEqual([{ id: 2, title: 'New' }])
  })

  it('decides channels, streams and documents', async () => {
    for (const named of [{ channel: 'ticket.1' }, { stream: 'reply.1' }, { document: 'note.1' }]) {
      await app.as('bob').expectAllowed(named)
      await app.as('bob').expectDenied(named, 'write')
      await app.as('eve').expectDenied(named)
      expect(await failure(app.as('eve').expectAllowed(named))).toContain('FAIL  there is no row in agents')
    }
    await app.as(editor).expectAllowed({ channel: 'ticket.1' }, 'write')
    await app.as(editor).expectAllowed({ document: 'note.1' }, 'write')
  })

  it('takes no mistake of a test for a denial', async () => {
    const eve = app.as('eve')
    for (const [assertion, reason] of [
      [() => eve.expectDenied(tickets, 99), 'There is no row with this key.'],
      [() => eve.expectDenied(rename({ id: 99, title: 'x' })), 'There is no row with this key.'],
      [() => eve.expectDenied({ channel: 'ticket.99' }), 'There is no row with this key.'],
      [() => eve.expectDenied(rename({ id: 1, titel: 'x' })), 'INPUT_INVALID'],
      [() => eve.expectDenied(defineMutation('renam')({})), 'MUTATION_UNKNOWN'],
      [() => eve.expectDenied(defineQuery('tikets')({})), 'LIVE_QUERY_UNKNOWN'],
      [() => eve.expectDenied(escalate({})), 'only at the option appUrl'],
    ] as const) {
      const message = await failure(assertion())
      expect(message).toContain('it failed for another reason')
      expect(message).toContain(reason)
    }
  })

  it('denies what `serve` denies and `dev` allows', async () => {
    await app.as('ann').expectDenied({ channel: 'undeclared' })
    const anonymous = app.as(null)
    await anonymous.expectDenied(tickets)
    await anonymous.expectDenied({ channel: 'ticket.1' })
    await anonymous.expectDenied({ document: 'note.1' })
    await anonymous.expectDenied(rename({ id: 1, title: 'x' }))
    const headers = { Authorization: `Bearer wrong.${Buffer.from('{"id":"ann"}').toString('base64url')}` }
    expect((await fetch(`${app.url}/v1/durable-streams/reply.1`, { headers })).status).toBe(401)
  })

  it('reads every earlier commit, also of a result that the server keeps', async () => {
    const zoe = app.as('zoe')
    onTestFinished(zoe.query(tickets).subscribe(() => {}))
    for (let round = 0; round < 2; round++) {
      expect(await zoe.read(tickets)).toEqual([])
      await app.sql("INSERT INTO agents VALUES ($1, 'a')", ['zoe'])
      await zoe.expectAllowed(tickets, 1)
      await app.sql("DELETE FROM agents WHERE name = 'zoe'")
    }
  })
})

it('reaches the backend at appUrl, and serves it', async () => {
  const secret = 'a-secret-of-the-test-0123456789'
  const handler = createBackend({ secret }).handler({ mutations: { escalate: ({ actor }) => actor.id } })
  const site = createServer(toNodeHandler(handler)).listen(0, '127.0.0.1')
  onTestFinished(() => void site.close())
  await once(site, 'listening')
  const appUrl = `http://127.0.0.1:${(site.address() as AddressInfo).port}`
  await using app = await startTestServer({ ...desk(), appUrl, env: { DESK_SECRET: secret } })
  expect(await app.as(7).mutate(escalate({})).accepted).toBe('7')
  expect((await createBackend(app).read(tickets, { actor: editor })).rows).toHaveLength(1)
  expect(() => app.as({ id: 'ann', role: 'editor' } as never)).toThrow('move "role" into claims')
  expect(() => app.as(undefined as never)).toThrow('pass null for an anonymous client')
})

it.each<[() => TestServerOptions, RegExp]>([
  [() => ({ binary: join(inject('folder'), 'absent') }), /could not run .*absent.* set the option binary/],
  [() => desk('CREATE TABEL x'), /setup: .*2_tables\.sql: .*TABEL/],
  [() => ({ ...desk(), setup: [] }), /entities\[0\] "ticket"/],
  [() => ({ ...desk(), env: { DESK_DATABASE: 'postgres://127.0.0.1:1/desk' } }), /set the option postgres/],
  [() => ({ ...desk(), postgres: 'postgres://127.0.0.1:1/?dbname=desk' }), /not in an option/],
])('says why it cannot start (%#)', async (options, message) => {
  await expect(startTestServer(options())).rejects.toThrow(message)
})

it('removes its database when the test process dies', async () => {
  const server = spawn(inject('binary'), ['test-server', '-c', String(desk().config)])
  server.stdin.write('{"op":"create"}\n')
  const [line] = await once(server.stdout, 'data')
  const file = JSON.parse(String(line)).result.replace('sqlite:', '')
  expect(existsSync(file)).toBe(true)
  server.stdin.destroy()
  await once(server, 'exit')
  expect(existsSync(file)).toBe(false)
})
