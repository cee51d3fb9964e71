// Compares the first state of random queries with the database.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, inject, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { LinkedClient } from '../src/client/client.js'
import type { AnyRow, MutationRef, QueryRef, QueryState } from '../src/index.js'
import { local } from '../src/local/index.js'
import type { Local } from '../src/local/types.js'
import type { ReachedFrame } from '../src/protocol/frames.js'
import { queriesOf } from '../src/query/shared-query.js'
import { type RunningTestServer, startTestServer } from '../src/testing/node.js'
import { generator } from '../test/support/random.js'
import { matrix, sized, testSeed } from '../test/support/settings.js'
import { startPostgres } from './postgres.js'

const ANN = { id: 'ann', claims: { org: 'acme' } }
const ISSUES = 30
const WORDS = ['red fox', 'red hen', 'grey fox']
const ids = Array.from({ length: ISSUES }, (_, id) => id)
const SCHEMA = `
CREATE TABLE members (project int, name text, PRIMARY KEY (project, name));
CREATE TABLE issues (id integer PRIMARY KEY, project int NOT NULL, state int NOT NULL, pos int NOT NULL, title text NOT NULL,
  org text DEFAULT 'acme', author text DEFAULT 'ann', deleted_at text, private int DEFAULT 0);
CREATE TABLE notes (id integer PRIMARY KEY, issue int NOT NULL REFERENCES issues);
INSERT INTO members VALUES (0, 'ann'), (1, 'ann');
INSERT INTO issues (id, project, state, pos, title) VALUES ${ids.map((id) => `(${id}, ${+(id > 8)}, ${id % 2}, ${id % 7}, '${WORDS[id % 3]}')`)};`
const FTS = `CREATE VIRTUAL TABLE issues_fts USING fts5(title);
INSERT INTO issues_fts (rowid, title) SELECT id, title FROM issues;`

/** A rule of the entity, as it is declared and in SQL for the user. */
interface Rule {
  readonly visible: string
  readonly sql: string
  /** An assignment that hides a shown row and shows a hidden one. Absent: a membership changes. */
  readonly toggle?: string
}

const MEMBER = '$actor.id IS NOT NULL AND project IN (SELECT project FROM members WHERE name = $actor.id)'
const IS_MEMBER = 'project IN (SELECT project FROM members)'
const swap = (column: string, own: string) => `${column} = CASE ${column} WHEN '${own}' THEN 'other' ELSE '${own}' END`
const RULES: Readonly<Record<string, Rule>> = {
  'a membership': { visible: MEMBER, sql: IS_MEMBER },
  'an organization': { visible: 'org = $actor.org', sql: "org = 'acme'", toggle: swap('org', 'acme') },
  'an author': { visible: 'author = $actor.id', sql: "author = 'ann'", toggle: swap('author', 'ann') },
  'a trash': {
    visible: 'deleted_at IS NULL',
    sql: 'deleted_at IS NULL',
    toggle: "deleted_at = CASE WHEN deleted_at IS NULL THEN 'today' END",
  },
  'a membership and a flag': {
    visible: `${MEMBER} AND private = 0`,
    sql: `${IS_MEMBER} AND private = 0`,
    toggle: 'private = 1 - private',
  },
}

const configOf = ({ visible }: Rule) => `
database: \${DATABASE:-sqlite:unused.db}
auth: {anonymous: true}
entities:
  - name: issue
    from: issues
    visible: ${visible}
    write: "TRUE"
    hide: [org, author, deleted_at, private]
    writable: [state, pos]
  - {name: note, from: notes, visible: issue IN VISIBLE issue}
queries:
  - name: issues
    entity: issue
    where: project = $project AND ($state IS NULL OR state = $state) AND search(title, $text)
    input: [{name: state, optional: true}, {name: text, optional: true}]
    orders: {low: 'pos, id', high: 'pos DESC, id'}
    order: low
    filter: [state, pos, title]
    sort: [state, pos]
    page: {size: 6, max: 24}
    include: {notes: {count: note, by: issue}}
    guard: authenticated
  - name: issue
    entity: issue
    where: id = $id
    include: {notes: {count: note, by: issue}, thread: {many: note, by: issue, order: id}}
    guard: authenticated
  - {name: noted, entity: issue, visible: id IN (SELECT issue FROM notes), order: 'pos, id', guard: authenticated, accept: SUBQUERY_UNFILTERED}
mutations:
  - {name: move, entity: issue, update: {state: $state, pos: $pos}, guard: authenticated}
`

/** Filters and sorts, each with its SQL. */
const FILTERS: readonly (readonly [filter: AnyRow, sql: string])[] = [
  [{ pos: { gte: 2, lt: 6 } }, 'pos >= 2 AND pos < 6'],
  [{ pos: { notIn: [3, 0] }, state: { not: null } }, 'pos NOT IN (0, 3)'],
  [{ or: [{ state: 1 }, { pos: { in: [0, 1] } }] }, '(state = 1 OR pos IN (0, 1))'],
  [{ title: { contains: 'D F' } }, "title = 'red fox'"],
]
const SORTS: readonly (readonly [sort: string[], sql: string])[] = [
  [['-pos'], 'pos DESC'],
  [['state', '-pos'], 'state, pos DESC'],
]

type Generated = Record<'issues' | 'issue' | 'noted', (input?: AnyRow) => QueryRef> & {
  move(input: AnyRow): MutationRef
}

const until = (check: () => unknown) => vi.waitUntil(check, { interval: 2, timeout: 60_000 })
const nextTask = () => new Promise(setImmediate)

class Tab {
  readonly client: LinkedClient
  readonly stops: (() => void)[] = []
  online: boolean
  #socket: WebSocket | undefined
  #reached: ReachedFrame | undefined

  constructor(app: RunningTestServer, storage: Map<string, string>, online: boolean) {
    this.online = online
    const adopt = (socket: WebSocket) => {
      this.#socket = socket
      if (!this.online) queueMicrotask(() => socket.terminate())
      socket.on('message', (text) => {
        const frame = JSON.parse(String(text))
        if (frame.id === 'test') this.#reached = frame
      })
    }
    class Socket extends WebSocket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols)
        adopt(this)
      }
    }
    this.client = app.as(ANN, {
      WebSocket: Socket as never,
      backoff: { minMs: 5, maxMs: 10 },
      local: local({ instant: true, persist: true, storage }),
    }) as never
    this.client.connect()
  }

  /** Returns the state of a first render, and subscribes. */
  open(ref: QueryRef): QueryState<AnyRow> {
    const query = this.client.query(ref)
    const state = query.getSnapshot()
    this.stops.push(query.subscribe(() => {}))
    if (this.stops.length > 2) this.stops.shift()?.()
    return state
  }

  async disconnect(): Promise<void> {
    this.online = false
    this.#socket?.terminate()
    await until(() => this.client.connection.getSnapshot().status !== 'connected')
    await nextTask()
  }

  /** Waits until every subscription has all commits. */
  async catchUp(): Promise<void> {
    this.online = true
    const subscribed = () => queriesOf(this.client).filter(({ _status }) => _status !== 'idle')
    await until(() => this.client._context.connection.connected)
    const waiting = () => subscribed().flatMap((one) => (one._waiting ? [[one._input, one.getSnapshot()]] : []))
    await expect.poll(waiting, { interval: 2 }).toEqual([])
    this.#reached = undefined
    this.client._context.connection.queue._control({ type: 'reach', id: 'test' })
    const { lists } = (await until(() => this.#reached)) as ReachedFrame
    await until(() =>
      subscribed().every(({ _qid = '', _list }) => (_list?._version ?? 0) >= (lists[_qid]?.offset ?? 0)),
    )
  }

  /** The issues that any state or record shows. */
  shown(): unknown[] {
    const rows = queriesOf(this.client).flatMap((query) => query.getSnapshot().rows.map(({ id }) => id))
    return [
      ...rows,
      ...ids.filter((id) => (this.client._context.plugin as Local | undefined)?._store._get('issue', id)),
    ]
  }
}

async function start(rule: Rule, postgres: string | undefined) {
  const folder = mkdtempSync(join(inject('folder'), 'instant-'))
  const file = (name: string, text: string | Buffer) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const config = file('tidewire.yaml', configOf(rule))
  const setup = file('schema.sql', postgres ? SCHEMA : SCHEMA + FTS)
  const app = await startTestServer({ binary: inject('binary'), config, setup, postgres })
  onTestFinished(app.close)
  const env = { ...process.env, DATABASE: app.databaseUrl }
  const types = execFileSync(inject('binary'), ['types', '--local', '-c', config], { env })
  return { app, generated: (await import(file('generated.ts', types))) as Generated }
}

/** A random query, with the end of its SQL. */
function randomQuery({ issue, issues, noted }: Generated, pick: (count: number) => number): [QueryRef, string] {
  const kind = pick(12)
  const id = pick(ISSUES)
  if (kind < 3) return [issue({ id }), `id = ${id}`]
  if (kind < 4) return [noted(), 'id IN (SELECT issue FROM notes) ORDER BY pos, id']
  const [filter, test = '1 = 1'] = FILTERS[pick(2 * FILTERS.length)] ?? []
  const [sort, order] = SORTS[pick(3 * SORTS.length)] ?? []
  const input = {
    filter,
    sort,
    project: pick(2),
    state: [0, 1][pick(4)],
    text: ['RE', 'fox', ' '][pick(6)],
    order: sort ? undefined : ['high'][pick(3)],
    limit: [10, 24][pick(3)],
  }
  const words = `' ' || title LIKE '% ${input.text?.trim().toLowerCase() ?? ''}%'`
  const where = `project = ${input.project} AND state = ${input.state ?? 'state'} AND ${words}`
  return [issues(input), `${where} AND ${test} ORDER BY ${order ?? (input.order ? 'pos DESC' : 'pos')}, id`]
}

const CASES = [
  ...Object.keys(RULES).map((rule) => ['SQLite', rule] as const),
  ...matrix(Object.keys(RULES)).map((rule) => ['PostgreSQL', rule] as const),
]

it.for(CASES)('on %s under %s, no local answer has a hidden, old or misplaced row', async ([engine, name], test) => {
  const rule = RULES[name] as Rule
  const postgres = engine === 'PostgreSQL' ? await startPostgres() : undefined
  if (engine === 'PostgreSQL' && !postgres) {
    expect(process.env.CI, 'PostgreSQL is not installed').not.toBe('true')
    test.skip()
  }
  onTestFinished(() => postgres?.stop())
  const { app, generated } = await start(rule, postgres?.url)
  const random = generator(testSeed())
  const pick = (count: number) => Math.floor(random() * count)
  const storage = new Map<string, string>()
  const tabs = [new Tab(app, storage, true), new Tab(app, storage, true)]
  const catchUp = () => Promise.all(tabs.map((tab) => tab.catchUp()))
  const counts = { opened: 0, provisional: 0, lists: 0, provisionalLists: 0, restored: 0 }

  async function expectVisible(shown: readonly unknown[], where: string): Promise<void> {
    const hidden = await app.sql(`SELECT id FROM issues WHERE NOT (${rule.sql})`)
    expect(
      hidden.filter(({ id }) => shown.includes(id)),
      where,
    ).toEqual([])
  }

  async function compare(tab: Tab, write?: MutationRef): Promise<void> {
    const [ref, rest] = randomQuery(generated, pick)
    const writing = write && tab.client.mutate(write)
    const { rows, provisional, unknown = [] } = tab.open(ref)
    await writing?.settled
    const count = '(SELECT count(*) FROM notes WHERE issue = issues.id)'
    const stored = await app.sql(`SELECT *, ${count} notes, ${count} thread FROM issues WHERE ${rule.sql} AND ${rest}`)
    const known = rows.map((row) => {
      const members = Object.entries(row).filter(([member]) => !unknown.includes(member))
      return Object.fromEntries(members.map(([member, value]) => [member, Array.isArray(value) ? value.length : value]))
    })
    expect(stored.slice(0, rows.length), rest).toMatchObject(known)
    counts.opened++
    if (provisional) counts.provisional++
    if (ref.query !== 'issues') return
    counts.lists++
    if (provisional && rows.length) counts.provisionalLists++
  }

  async function reloadOffline(at: number): Promise<void> {
    for (const tab of tabs) await tab.disconnect()
    tabs[at]?.client.close()
    const lists = [...storage].filter(([key]) => key.includes(' lists list '))
    await expectVisible(
      lists.flatMap(([, text]) => JSON.parse(text).rows.map(({ id }: AnyRow) => id)),
      'storage',
    )
    const tab = new Tab(app, storage, false)
    tabs[at] = tab
    await nextTask()
    tab.open(randomQuery(generated, pick)[0])
    counts.restored += tab.shown().length
    await expectVisible(tab.shown(), 'an offline page')
    if (!at) preload()
  }

  async function toggleMembership(project: number): Promise<void> {
    const missing = await app.sql('SELECT 1 - min(project) project FROM members HAVING count(*) = 1')
    if (missing[0]) await app.sql(`INSERT INTO members VALUES (${missing[0].project}, 'ann')`)
    else await app.sql(`DELETE FROM members WHERE project = ${project}`)
  }

  async function toggleAccess({ id, state }: { id: number; state: number }): Promise<void> {
    if (rule.toggle) await app.sql(`UPDATE issues SET ${rule.toggle} WHERE id % 5 = ${id % 5}`)
    else await toggleMembership(state)
  }

  /** Gives the first tab every row, so that it can answer each list that has any. */
  function preload(): void {
    for (const project of [0, 1]) local.preload(generated.issues({ project, limit: 24 }), tabs[0]?.client)
  }

  preload()
  await catchUp()
  for (let step = 0; step < sized(rule.toggle ? 60 : 100, 900); step++) {
    const at = pick(2)
    const tab = tabs[at] as Tab
    const change = { id: pick(ISSUES), state: pick(2), pos: pick(7) }
    const action = pick(24)
    if (action < 2) await tab.disconnect()
    if (action === 1 || action === 2) await toggleAccess(change)
    else if (action < 5)
      await app.sql(`UPDATE issues SET state = ${change.state}, pos = ${change.pos} WHERE id = ${change.id}`)
    else if (action < 7) await app.sql(`INSERT INTO notes VALUES (${step}, ${change.id})`)
    else if (action < 8) await reloadOffline(at)
    else await compare(tab, action < 11 && tab.shown().includes(change.id) ? generated.move(change) : undefined)
    await catchUp()
    await expectVisible(
      tabs.flatMap((tab) => tab.shown()),
      `step ${step}`,
    )
  }
  expect(counts.provisional).toBeGreaterThan(counts.opened / 10)
  // A lookup by key needs no proof, so the lists have a share of their own.
  expect(counts.provisionalLists).toBeGreaterThan(counts.lists / 5)
  expect(counts.restored).toBeGreaterThan(0)
})
