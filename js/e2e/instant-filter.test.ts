// Shows filters, sorts and subqueries with a real server and generated definitions.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, inject, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { inspect } from '../src/devtools/index.js'
import { type AnyRow, type MutationRef, type Observable, paginate, type QueryRef } from '../src/index.js'
import { local } from '../src/local/index.js'
import { read } from '../src/server/index.js'
import { type RunningTestServer, startTestServer } from '../src/testing/node.js'

const ANN = { id: 'ann', claims: { org: 'acme' } }
const ids = Array.from({ length: 12 }, (_, i) => i + 1)
const SCHEMA = `
CREATE TABLE lists (id integer PRIMARY KEY, board int NOT NULL);
CREATE TABLE cards (id integer PRIMARY KEY, list int NOT NULL REFERENCES lists, pos int NOT NULL, title text NOT NULL,
  org text NOT NULL DEFAULT 'acme', deleted_at text);
CREATE TABLE labels (id integer PRIMARY KEY);
CREATE TABLE card_labels (card int REFERENCES cards, label int REFERENCES labels, PRIMARY KEY (card, label));
CREATE TABLE notes (id integer PRIMARY KEY, card int NOT NULL REFERENCES cards);
INSERT INTO lists VALUES (1, 1), (2, 2);
INSERT INTO cards (id, list, pos, title) VALUES ${ids.map((id) => `(${id}, ${id > 6 ? 2 : 1}, ${id % 3}, 'card ${id}')`)};
INSERT INTO labels VALUES (7);
INSERT INTO card_labels VALUES (1, 7);
INSERT INTO notes VALUES (1, 2);`
const CONFIG = `
database: \${DATABASE:-sqlite:unused.db}
auth: {anonymous: true}
entities:
  - {name: list, from: lists}
  - {name: label, from: labels, visible: "TRUE"}
  - {name: note, from: notes, visible: "TRUE"}
  - {name: card, from: cards, visible: org = $actor.org AND deleted_at IS NULL, write: "TRUE", writable: [list, pos, title, deleted_at]}
queries:
  - name: cards
    entity: card
    filter: [list, pos, title, labels.id, notes.id]
    sort: [pos, id]
    order: id
    include:
      labels: {many: label, through: "card_labels (card, label)"}
      notes: {many: note, by: card}
    guard: authenticated
  - {name: pages, entity: card, filter: [list], sort: [pos, id], order: id, page: {size: 2, max: 4}, guard: authenticated}
  - {name: total, entity: card, filter: [pos], values: {total: count(*)}, guard: authenticated}
  - {name: card, entity: card, where: id = $id, guard: authenticated}
  - name: board
    entity: card
    where: list IN (SELECT id FROM VISIBLE list WHERE board = $board) AND ($q IS NULL OR contains(title, $q))
    input: [{name: q, optional: true}]
    order: id
    guard: authenticated
mutations:
  - {name: add, entity: card, insert: {list: 1, pos: $pos, title: new, org: $actor.org}, guard: authenticated}
  - {name: edit, entity: card, update: {pos: $pos, deleted_at: $deleted_at}, guard: authenticated}
`

type Generated = Record<'cards' | 'pages' | 'total' | 'card' | 'board', (input?: AnyRow) => QueryRef> &
  Record<'add' | 'edit', (input: AnyRow) => MutationRef>
type Rows = Observable<{ readonly rows: readonly AnyRow[]; readonly status: string }>

let app: RunningTestServer
let api: Generated
let types: string

beforeAll(async () => {
  const folder = mkdtempSync(join(inject('folder'), 'filter-'))
  const file = (name: string, text: string) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const config = file('tidewire.yaml', CONFIG)
  app = await startTestServer({ binary: inject('binary'), config, setup: file('schema.sql', SCHEMA) })
  const env = { ...process.env, DATABASE: app.databaseUrl }
  types = String(execFileSync(inject('binary'), ['types', '--local', '-c', config], { env }))
  api = await import(file('generated.ts', types))
  // No write reaches the server, so all tests have the same rows.
  const send = fetch
  vi.stubGlobal('fetch', (url: string | URL, init?: RequestInit) =>
    String(url).includes('/mutat') ? Promise.reject(new TypeError('offline')) : send(url, init),
  )
})
afterAll(async () => {
  await app.close()
  vi.unstubAllGlobals()
})

const idsOf = (query: Rows) => query.getSnapshot().rows.map(({ id }) => id)

/** Opens a page. It can lose its connection for good. */
function open(instant = true) {
  let isOnline = true
  const sockets: WebSocket[] = []
  class Socket extends WebSocket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols)
      sockets.push(this)
      if (!isOnline) queueMicrotask(() => this.terminate())
    }
  }
  const client = app.as(ANN, { WebSocket: Socket as never, local: local({ instant, storage: new Map() }) })
  onTestFinished(() => client.close())
  function watch(ref: QueryRef) {
    const query = client.query(ref)
    query.subscribe(() => {})
    return query
  }
  async function hold(ref: QueryRef) {
    const query = watch(ref)
    await expect.poll(() => query.getSnapshot(), { interval: 5 }).toMatchObject({ status: 'live' })
    return query
  }
  async function disconnect(): Promise<void> {
    isOnline = false
    for (const socket of sockets) socket.terminate()
    await expect.poll(() => sockets.length, { interval: 5 }).toBeGreaterThan(1)
    await expect.poll(() => client.connection.getSnapshot().status, { interval: 5 }).toBe('waiting')
  }
  return { client, watch, hold, disconnect }
}

it('generates the types of a filter and a sort', () => {
  const filter =
    'tw.Filter<{ list: number; pos: number; title: string }, { labels: { id: number }; notes: { id: number } }>'
  expect(types).toContain(`defineQuery<{ filter?: ${filter}; sort?: tw.Sort<'id' | 'pos'> }, CardsRow>`)
  expect(types).toContain('defineQuery<{ filter?: tw.Filter<{ pos: number }> }, TotalRow>')
})

it('answers a filter and a sort at once, under a rule that tests columns', async () => {
  const { watch, hold } = open()
  await hold(api.cards({ filter: { list: { in: [1, 3] } } }))
  const ref = api.cards({ filter: { list: { in: [3, 1] }, or: [{ pos: 2 }, { pos: 0 }] }, sort: ['-pos', '-id'] })
  expect(watch(ref).getSnapshot().provisional).toBe(true)
  expect(idsOf(watch(ref))).toEqual([5, 2, 6, 3])
  expect(idsOf(await hold(ref))).toEqual([5, 2, 6, 3])
  expect(idsOf(watch(api.cards({ filter: { pos: 2 } })))).toEqual([])
})

it.each([true, false])('offline, shows no row that fails its filter (instant: %s)', async (instant) => {
  const { watch, hold, disconnect } = open(instant)
  await hold(api.cards())
  await disconnect()
  const related = watch(api.cards({ filter: { labels: { some: { id: 7 } } } }))
  const invalid = watch(api.cards({ filter: { or: [{ pos: 1 }, { cost: 1 }] } }))
  const valid = watch(api.cards({ filter: { pos: 1 }, sort: ['-id'] }))
  await expect.poll(() => idsOf(valid), { interval: 5 }).toEqual([10, 7, 4, 1])
  expect([idsOf(related), idsOf(invalid)]).toEqual([[], []])
})

it('counts a subquery with equal inputs as equal', async () => {
  const { watch, hold, disconnect } = open()
  await hold(api.board({ board: 1 }))
  await disconnect()
  expect(idsOf(watch(api.board({ board: 1, q: 'D 2' })))).toEqual([2])
  expect(idsOf(watch(api.board({ board: 2, q: 'card' })))).toEqual([])
})

it('does not answer with a record that a pending write hides from the rule', async () => {
  const { client, watch, hold, disconnect } = open()
  await hold(api.cards())
  await disconnect()
  client.mutate(api.edit({ id: 1, deleted_at: 'today' }))
  expect([idsOf(watch(api.card({ id: 1 }))), idsOf(watch(api.card({ id: 2 })))]).toEqual([[], [2]])
  expect(idsOf(watch(api.cards({ filter: { title: { contains: '1' }, list: 1 } })))).toEqual([])
})

it('shows a pending write only in the lists and totals whose filter it passes', async () => {
  const { client, hold, disconnect } = open()
  const lists = {
    own: await hold(api.cards({ filter: { pos: 9 }, sort: ['-id'] })),
    other: await hold(api.cards({ filter: { pos: 8 } })),
    someLabel: await hold(api.cards({ filter: { pos: 9, labels: { some: {} } } })),
    someNote: await hold(api.cards({ filter: { pos: 9, notes: { some: {} } } })),
    noLabel: await hold(api.cards({ filter: { pos: 9, labels: { none: {} } } })),
    noNote: await hold(api.cards({ filter: { pos: 9, notes: { none: {} } } })),
  }
  const totals = [await hold(api.total({ filter: { pos: 9 } })), await hold(api.total({ filter: { pos: 2 } }))]
  await hold(api.cards())
  await disconnect()
  client.mutate(api.add({ pos: 9 }))
  client.mutate(api.edit({ id: 2, pos: 9 }))
  const titles = Object.entries(lists).map(([name, list]) => [name, list.getSnapshot().rows.map(({ title }) => title)])
  expect(Object.fromEntries(titles)).toEqual({
    own: ['new', 'card 2'],
    other: [],
    someLabel: [],
    someNote: [],
    noLabel: [],
    noNote: ['new'],
  })
  expect(totals.map((total) => total.getSnapshot().rows[0]?.total)).toEqual([2, 3])
})

it('lets two views spell one filter differently', async () => {
  const { hold } = open()
  const all = await hold(api.cards())
  expect(await hold(api.cards({ filter: { pos: { in: undefined }, and: [] }, sort: [] }))).toBe(all)
  const some = await hold(api.cards({ filter: { pos: { in: [1, 2] } } }))
  expect(await hold(api.cards({ filter: { pos: { in: [2, 1] } } }))).toBe(some)
})

it('moves a window through a sort', async () => {
  const { client } = open()
  // The order is 2 5 8 11, 1 4 7 10, 3 6 9 12.
  const ref = api.pages({ filter: { list: { in: [1, 2] } }, sort: ['-pos'] })
  const pages = paginate(client, ref)
  pages.subscribe(() => {})
  const shows = (window: Rows, rows: number[]) => expect.poll(() => idsOf(window), { interval: 5 }).toEqual(rows)
  await shows(pages, [2, 5])
  pages.loadMore()
  await shows(pages, [2, 5, 8, 11])
  pages.loadMore()
  await shows(pages, [8, 11, 1, 4])
  pages.jumpToEnd()
  await shows(pages, [9, 12])
  pages.jumpTo({ id: 7, pos: 1, title: 'card 7' })
  await shows(pages, [4, 7])
  const around = paginate(client, ref, { around: { id: 3, pos: 0 } })
  around.subscribe(() => {})
  await shows(around, [10, 3])
})

it('begins with the filtered rows that a server has read', async () => {
  const ref = api.pages({ filter: { list: 2 }, sort: ['-pos', '-id'] })
  const initial = await read(ref, { url: app.url, key: app.key, actor: ANN })
  const pages = paginate(open().client, ref, { initial })
  expect([idsOf(pages), pages.getSnapshot().hasMore]).toEqual([[11, 8], true])
  pages.subscribe(() => {})
  await expect.poll(() => pages.getSnapshot().status, { interval: 5 }).toBe('live')
  expect(idsOf(pages)).toEqual([11, 8])
})

it('tells the devtools why a query had no local answer', async () => {
  const { client, hold } = open()
  const report = inspect(client)
  async function reasonFor(ref: QueryRef): Promise<string | undefined> {
    await hold(ref)
    return report.getSnapshot().queries.at(-1)?.notInstant
  }
  expect(await reasonFor(api.pages({ filter: { list: 1 } }))).toBe('No list of card is held.')
  expect(await reasonFor(api.pages({ filter: { list: 1 }, sort: ['pos'] }))).toContain('pages is cut by its limit')
  expect(await reasonFor(api.card({ id: 12 }))).toContain('No held result has this record')
  expect(await reasonFor(api.cards())).toContain('pages has a condition that this query lacks')
  expect(await reasonFor(api.cards({ filter: { pos: 1 } }))).toBeUndefined()
  expect(await reasonFor(api.cards({ filter: { pos: 7 } }))).toContain('cards has no matching row')
  expect(await reasonFor(api.cards({ filter: { notes: { some: {} } } }))).toContain('needs the database')
  expect(await reasonFor(api.board({ board: 1 }))).toContain('cards does not prove this query’s subquery')
  expect(await reasonFor(api.total())).toContain('has no template')
})
