// The writes that the guides print have the effects that their text says.
import { readFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import type { Client, ClientOptions } from '../src/index.js'
import { local } from '../src/local/index.js'
import { createBackend, createStream } from '../src/server/index.js'
import { createTestClient } from '../src/testing/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { joinConfigs, query, runPrinted, type Surroundings, servePrinted, write } from './printed.js'
import { documented } from './site.js'

const MORE = `channels:
  - {pattern: "room.{id}", guard: public, presence: true}
durable_streams:
  - {pattern: "reply.{project}.{run}", guard: public}
entities:
  - {name: todo, from: todos, writable: [title, done]}
queries:
  - {name: board, entity: card, where: board_id = $board, order: position, guard: public}
  - {name: todos, entity: todo, guard: public}
mutations:
  - {name: renameCard, entity: card, update: {title: $title}, conflict: server-wins, guard: public}
  - {name: attach, steps: [{entity: card, key: {id: $card}, update: {title: $path}}], guard: public}
  - {name: createTodo, entity: todo, insert: {title: $title, done: $done}, guard: public}`
const TABLES = `CREATE TABLE todos (id INTEGER PRIMARY KEY, title TEXT, done BOOLEAN);
CREATE TABLE cards (id INTEGER PRIMARY KEY AUTOINCREMENT, org TEXT, board_id INTEGER, title TEXT, lane TEXT,
  position INTEGER, locked BOOLEAN DEFAULT 0)`

let app: RunningTestServer
beforeAll(async () => {
  const printed = [documented('guides/mutations.md', 'deleteCard'), documented('guides/channels.md', 'channels:')]
  app = await servePrinted(joinConfigs(...printed, MORE), TABLES)
})
afterAll(() => app?.close())
beforeEach(async () => {
  await app.sql(`DELETE FROM cards; INSERT INTO cards (id, org, board_id, title, locked)
    VALUES (1, 'acme', 7, 'Old', 0), (7, 'acme', 7, 'Old', 0), (12, 'acme', 7, 'Old', 0), (13, 'acme', 7, 'Old', 1)`)
})

function connect({ local }: Partial<ClientOptions> = {}): Client {
  const client = app.as({ id: 'ann', claims: { org: 'acme' } }, { local })
  onTestFinished(() => client.close())
  return client
}

/** Runs a block whose clients and backends reach the test server. */
function run(page: string, text: string, { given, modules }: Surroundings = {}) {
  return runPrinted(documented(page, text), {
    given: { url: '', userId: 'ann', ...given },
    modules: {
      tidewire: { createClient: connect },
      'tidewire/server': { createBackend: () => createBackend(app) },
      ...modules,
    },
  })
}

async function stored(id: number): Promise<unknown> {
  const [card] = await app.sql('SELECT title FROM cards WHERE id = $1', [id])
  return card?.title
}

/** Opens the board, and returns a function that finds a card as the page shows it. */
async function openBoard(client: Client) {
  const board = client.query(query('board', { board: 7 }))
  board.subscribe(() => {})
  const shown = (id: number) =>
    (board.getSnapshot().rows as { id: number; title: string }[]).find((row) => row.id === id)
  await expect.poll(() => shown(7)?.title).toBe('Old')
  return shown
}

it('a declared mutation changes a card', async () => {
  await run('guides/mutations.md', 'client.mutate', { given: { client: connect() } })
  expect(await stored(12)).toBe('Ship it')
})

it("the README's message reaches its listener", async () => {
  const log = vi.fn()
  await run('../README.md', 'publish', { given: { client: connect(), console: { log } } })
  await expect.poll(() => log.mock.calls).toEqual([[{ text: 'Hello' }]])
})

it('a backend writes and asks as a user', async () => {
  const { card } = await run('guides/backends.md', 'job-42')
  expect(await stored(card.id)).toBe('Call back')
  expect((await run('guides/backends.md', 'job-42')).card).toEqual(card)
  // That block passes no claims, and the rule needs one.
  const { allowed, tw, card: record } = await run('guides/backends.md', 'tw.can')
  expect(allowed).toBe(false)
  expect(await tw.can(record(7), 'update', { actor: { id: 'ann', claims: { org: 'acme' } } })).toBe(true)
})

it('an optimistic update shows before the response', async () => {
  const { client, renameCard } = await run('guides/offline.md', 'write.settled')
  expect(await stored(7)).toBe('Ship it')
  await app.sql(`UPDATE cards SET title = 'Old'`)
  const shown = await openBoard(client)
  const renamed = client.mutate(renameCard({ id: 7, title: 'Now' }))
  expect(shown(7)?.title).toBe('Now')
  await renamed.settled
})

it('a generated mutation takes a further optimistic update', async () => {
  const generated = readFileSync(new URL('../../internal/cli/testdata/quickstart.gen.ts.txt', import.meta.url), 'utf8')
  const definitions = await runPrinted(generated)
  const { addTodo } = await run('guides/offline.md', 'createTodo.with', { modules: { './tidewire.gen': definitions } })
  const client = connect({ local: local() })
  const todos = client.query(definitions.todos({}))
  todos.subscribe(() => {})
  await expect.poll(() => todos.getSnapshot().status).toBe('live')
  const added = client.mutate(addTodo({ id: local.temporary(), title: ' Milk ', done: false }))
  expect(todos.getSnapshot().rows).toMatchObject([{ title: 'Milk' }])
  await added.settled
})

it('a write is undone', async () => {
  const client = connect({ local: local() })
  await openBoard(client)
  const undoable = await run('guides/offline.md', 'undo:')
  await client.mutate(undoable.renameCard({ id: 12, title: 'New' })).settled
  expect(await local.undo()).toBe(true)
  await expect.poll(() => stored(12)).toBe('Old')
})

it('a conflict is merged', async () => {
  const client = connect({ local: local() })
  const shown = await openBoard(client)
  // This change is not announced, so the client still shows the old title.
  const triggers = await app.sql<{ name: string; sql: string }>(
    `SELECT name, sql FROM sqlite_master WHERE type = 'trigger' AND tbl_name = 'cards'`,
  )
  const drops = triggers.map(({ name }) => `DROP TRIGGER "${name}";`).join('')
  const creates = triggers.map(({ sql }) => `${sql};`).join('')
  await app.sql(`BEGIN; ${drops} UPDATE cards SET title = 'Theirs' WHERE id = 7; ${creates} COMMIT`)
  expect(shown(7)?.title).toBe('Old')
  const merging = await run('guides/offline.md', 'conflict: {')
  await client.mutate(merging.renameCard({ id: 7, title: 'Mine' })).accepted
  expect(await stored(7)).toBe('Theirs / Mine')
})

it('a queued write of an older release is upgraded', async () => {
  const { renameCard } = await run('guides/offline.md', 'undo:')
  let upgrade!: (name: string, input: unknown) => never
  const capture = (options: { upgrade: typeof upgrade }) => (upgrade = options.upgrade)
  await run('guides/offline.md', 'upgrade(', {
    given: { renameCard },
    modules: { 'tidewire/local': { local: capture } },
  })
  expect(upgrade('other', {})).toBeUndefined()
  await connect().mutate(upgrade('setText', { id: 7, text: 'Queued' })).accepted
  expect(await stored(7)).toBe('Queued')
})

it('a mutation calls its own endpoint, and writes from there', async () => {
  const client = connect()
  const fetch = vi.fn(async (path: string, _: RequestInit) =>
    path === '/import' ? new Response('a.pdf') : Response.json({ order: 1 }),
  )
  const { checkout } = await run('guides/backends.md', "'/checkout'", { given: { fetch } })
  expect(await client.mutate(checkout({ cart: 3 })).accepted).toEqual({ order: 1 })
  const headers = { 'Idempotency-Key': expect.any(String) }
  expect(fetch.mock.lastCall?.[1]).toMatchObject({ body: '{"cart":3}', headers })

  const askAction = async (text: string) => (text ? { id: 5 } : { error: 'EMPTY' })
  const { ask } = await run('guides/backends.md', 'askAction', { given: { askAction } })
  await expect(client.mutate(ask({ text: '' })).accepted).rejects.toMatchObject({ reason: 'EMPTY' })
  expect(await client.mutate(ask({ text: 'Why?' })).accepted).toBe(5)
  await client.mutate(write('deleteCard', { id: 7 })).accepted
  expect(await stored(7)).toBeUndefined()
})

it('a reply is written, and shown', async () => {
  const { out } = await run('guides/ai-replies.md', 'createStream<string>', {
    given: { save() {}, tokensOf: () => Readable.from(['Hello', ' there']) },
    modules: {
      'tidewire/server': {
        createStream: (name: string, _: unknown, options: object) => createStream(name, app, options),
      },
    },
  })
  const show = vi.fn()
  const loop = documented('guides/ai-replies.md', 'for await').replace('reply.7.a1', out.name)
  await runPrinted(loop, { given: { client: connect(), show } })
  expect(show.mock.calls).toEqual([['Hello'], [' there']])
})

it('a message is published, and sent through a list', async () => {
  const show = vi.fn()
  const { room } = await run('guides/channels.md', 'room.publish', { given: { show } })
  await expect.poll(() => show.mock.calls).toEqual([['hello']])
  const { list } = await run('guides/channels.md', 'list.send', { given: { room, show() {} } })
  const sent = { state: 'sent', data: { text: 'hello' } }
  await expect.poll(() => list.getSnapshot().messages).toMatchObject([sent, sent])
})

it('a backend publishes, and reads who is present', async () => {
  const room = connect().channel('room.7')
  const list = room.messages()
  list.subscribe(() => {})
  const me = room.presence({ name: 'Ann' })
  me.subscribe(() => {})
  await expect.poll(() => [list.getSnapshot().status, me.getSnapshot().total]).toEqual(['live', 1])
  const { members } = await run('guides/backends.md', 'tw.publish')
  expect(members).toMatchObject([{ id: 'ann', data: { name: 'Ann' } }])
  await expect.poll(() => list.getSnapshot().messages).toMatchObject([{ data: { text: 'hi' } }])
})

it('the test client records a write', async () => {
  const rename = "client.mutate(write('renameCard', { id: 1, title: 'New' })); await client.flush()"
  const code = documented('guides/testing.md', 'createTestClient').replace(/\/\/ Render.*/, rename)
  const board = (input: object) => query('board', input)
  expect.assertions(1)
  await runPrinted(code, { given: { board, write, expect }, modules: { 'tidewire/testing': { createTestClient } } })
})
