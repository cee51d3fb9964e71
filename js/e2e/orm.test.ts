// Runs the file of `tidewire types --orm` against PostgreSQL.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as db from '@tanstack/db'
import { build } from 'esbuild'
import { afterEach, beforeAll, beforeEach, expect, expectTypeOf, inject, it, onTestFinished, vi } from 'vitest'
import type { Committed, TasksRow } from '../../internal/cli/testdata/orm/tidewire.gen.js'
import type { Client, InitialRows, QueryRef } from '../src/index.js'
import type { LocalOptions, OutboxStorage } from '../src/local/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { startPostgres } from './postgres.js'
import { project } from './project.js'

type Page = typeof import('./fixtures/orm.js')

const path = (file: string) => fileURLToPath(new URL(file, import.meta.url))
const FIXTURE = path('../../internal/cli/testdata/orm/')
/** The keys of this value equal columns, and must never be translated. */
const EXTRA = { due_at: '2027-01-01T00:00:00.000Z', listId: 1, task_owner: { first_name: 'x' } }
// Tasks 2n and 2n + 1 are made in the same millisecond, the later one with the smaller id.
const ROWS = `TRUNCATE people, tasks, notes RESTART IDENTITY;
  INSERT INTO people VALUES (1, 'Ann', '2026-01-01Z'), (2, 'Bob', '2025-01-01Z');
  INSERT INTO tasks (list_id, title, owner_id, due_at, created_at, start_day, extra_data, seen_times)
    SELECT 1, 'task ' || n, 1 + n % 2, '2027-03-01Z'::timestamptz + n * interval '500 ms',
      '2027-01-01'::timestamp + n / 2 * interval '1 s' + (2 - n % 2) * interval '100 us',
      '2027-02-01', '${JSON.stringify(EXTRA)}', '{2027-01-02Z}'
    FROM generate_series(1, 40) n;
  INSERT INTO notes (task_id, note_text, written_at) VALUES (1, 'first', '2027-01-03Z')`
const DUE = new Date('2027-05-01T10:00:00.250Z')

let app: RunningTestServer
let page: Page
/** The same application, built without the option. */
let earlier: Page
let gen: Page['gen']

const ids = (rows: readonly { id: number }[]) => rows.map(({ id }) => id)
const eventually = <Value>(read: () => Value) => expect.poll(read, { interval: 5, timeout: 15_000 })
const stored = async (columns: string, id: number) =>
  (await app.sql(`SELECT ${columns} FROM tasks WHERE id = ${id}`))[0]

async function buildPage(database: string, ...flags: string[]): Promise<Page> {
  const root = project({ 'tidewire.yaml': `database: ${database}\n${readFileSync(`${FIXTURE}tidewire.yaml`, 'utf8')}` })
  const contents = execFileSync(inject('binary'), ['types', '--local', ...flags], { cwd: root, encoding: 'utf8' })
  const outfile = join(root, 'page.cjs')
  await build({
    entryPoints: [path('fixtures/orm.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    logLevel: 'error',
    plugins: [
      {
        name: 'generated',
        setup: ({ onLoad }) => onLoad({ filter: /\.gen\.ts$/ }, () => ({ contents, loader: 'ts' })),
      },
    ],
    alias: { tidewire: path('../src/index.ts'), 'tidewire/orm': path('../src/orm/index.ts') },
  })
  return createRequire(import.meta.url)(outfile)
}

beforeAll(async () => {
  const postgres = await startPostgres()
  if (!postgres) throw new Error('PostgreSQL is not installed')
  postgres.sql(readFileSync(`${FIXTURE}schema.sql`, 'utf8'))
  page = await buildPage(postgres.url, '--orm')
  earlier = await buildPage(postgres.url)
  gen = page.gen
  const files = { config: `${FIXTURE}tidewire.yaml`, setup: `${FIXTURE}schema.sql` }
  app = await page.startTestServer({ binary: inject('binary'), ...files, postgres: postgres.url })
  return async () => {
    await app.close()
    await postgres.stop()
  }
})
beforeEach(async () => {
  await app.sql(ROWS)
  // A read waits until the server has seen the commits so far.
  await app.as('ann').read(gen.tasks({ listId: 1 }))
})
afterEach(() => vi.restoreAllMocks())

function connect(options?: LocalOptions) {
  const client = app.as('ann', options && { local: page.local(options) })
  onTestFinished(() => client.close())
  return client
}

/** Follows a query, and returns a function that gives its rows once it is live. */
async function follow<Row>(client: Client, ref: QueryRef<Row>) {
  const query = client.query(ref)
  onTestFinished(query.subscribe(() => {}))
  await eventually(() => query.getSnapshot().status).toBe('live')
  return () => query.getSnapshot().rows
}

const firstTask = async (client: Client) => {
  const rows = await follow(client, gen.tasks({ listId: 1, filter: { id: 1 } }))
  return () => rows()[0] as TasksRow
}

// The compiler checks these.
interface PrismaTask {
  id: number
  dueAt: Date | null
  seenTimes: Date[]
  extraData: string | number | boolean | null | { [key: string]: unknown } | unknown[]
  taskNotes: { noteId: number; writtenAt: Date }[]
}
expectTypeOf<TasksRow>().toExtend<PrismaTask>()
expectTypeOf((row: TasksRow): { extraData: { color: string } | null } => row)
expectTypeOf<Extract<Committed, { mutation: 'addTask' }>['input']['due_at']>().toEqualTypeOf<
  string | null | undefined
>()

it('gives rows, includes and totals the names and dates of an ORM', async () => {
  const client = connect()
  const rows = await follow(client, gen.tasks({ listId: 1 }))
  const [first, second] = rows()
  expect(first).toEqual({
    id: 1,
    listId: 1,
    title: 'task 1',
    line2: null,
    shortCode: null,
    ownerId: 2,
    dueAt: new Date('2027-03-01T00:00:00.500Z'),
    createdAt: new Date('2027-01-01Z'),
    startDay: '2027-02-01',
    extraData: EXTRA,
    seenTimes: [new Date('2027-01-02Z')],
    noteCount: 1,
    taskNotes: [{ noteId: 1, taskId: 1, noteText: 'first', writtenAt: new Date('2027-01-03Z') }],
    taskOwner: { id: 2, firstName: 'Bob', joinedAt: new Date('2025-01-01Z') },
  })
  expect((await follow(client, gen.latest()))()).toEqual([{ listId: 1, madeLast: new Date('2027-01-01T00:00:20Z') }])

  await app.sql("UPDATE tasks SET due_at = 'infinity' WHERE id = 1")
  await eventually(() => rows()[0]?.dueAt).toEqual(new Date(8.64e15))
  expect(rows()[0]?.taskNotes).toBe(first?.taskNotes)
  expect(rows()[1]).toBe(second)
  expect(client.query(gen.tasks({ listId: 1 }))).toBe(client.query(gen.tasks({ listId: 1 })))
  // A query that is named by a string shares the subscription, and has the server's rows.
  expect(client.query({ query: 'tasks', input: { list_id: 1 } }).getSnapshot().rows[0]).toHaveProperty('list_id', 1)
  expect(JSON.stringify(page.inspect(client).getSnapshot())).not.toContain('dueAt')
})

it('takes inputs, filters, sorts and cursors, with the microseconds of a row', async () => {
  const client = connect()
  const read = async (input: Omit<Parameters<typeof gen.tasks>[0], 'listId'>) =>
    ids(await client.read(gen.tasks({ listId: 1, ...input })))
  const [, third, second] = await client.read(gen.tasks({ listId: 1 }))
  if (!third || !second) throw new Error('no rows')
  expect([third.id, second.id, +third.createdAt]).toEqual([3, 2, +second.createdAt])
  expect(await read({ madeAfter: third.createdAt })).toEqual([2, 5, 4, 7, 6])
  expect(await read({ filter: { or: [{ createdAt: second.createdAt }, { dueAt: { in: [DUE] } }] } })).toEqual([2])
  expect(await read({ filter: { taskNotes: { some: { writtenAt: { lt: DUE } } }, line2: null } })).toEqual([1])
  expect(await read({ filter: { taskOwner: { none: { firstName: 'Bob' } } }, sort: ['-dueAt'] })).toEqual([
    40, 38, 36, 34, 32,
  ])
  expect(await read({ from: { createdAt: second.createdAt, id: 2 } })).toEqual([2, 5, 4, 7, 6])
  const byOwner = { 'taskOwner.joinedAt': new Date('2026-01-01Z'), id: 4 }
  expect(await read({ sort: ['taskOwner.joinedAt'], from: byOwner })).toEqual([4, 6, 8, 10, 12])

  const [row] = await client.read(gen.tasks({ listId: 1, filter: { id: 20 } }))
  const pages = page.paginate(client, gen.tasks({ listId: 1 }), { around: { createdAt: row?.createdAt, id: 20 } })
  onTestFinished(pages.subscribe(() => {}))
  const shown = () => ids(pages.getSnapshot().rows)
  await eventually(shown).toEqual([18, 21, 20, 23])
  pages.loadMore()
  await eventually(shown).toEqual([18, 21, 20, 23, 22, 25, 24, 27])
  pages.jumpTo((await client.read(gen.tasks({ listId: 1, filter: { id: 10 } })))[0] as object)
  await eventually(shown).toEqual([8, 11, 10, 13])
  expect(pages.getSnapshot().rows[2]?.createdAt).toBeInstanceOf(Date)
})

it.each([undefined, {}])('translates the inputs, results and errors of writes, with local = %j', async (options) => {
  const client = connect(options)
  const input = { listId: 2, title: 'new', shortCode: 'a', dueAt: DUE, extraData: EXTRA }
  expect(await client.mutate(gen.addTask(input)).accepted).toMatchObject({ ...input, id: 41 })
  expect(await stored(`extra_data = '${JSON.stringify(EXTRA)}' AS same`, 41)).toEqual({ same: true })
  const note = { noteText: 'x', writtenAt: DUE }
  expect(await client.mutate(gen.addNotes({ taskId: 41, noteList: [note] })).accepted).toEqual({
    newNotes: [{ ...note, noteId: 2, taskId: 41 }],
  })
  expect(await client.mutate(gen.postpone({ listId: 2, dueAt: DUE })).accepted).toEqual([{ id: 41, dueAt: DUE }])

  await expect(client.mutate(gen.addTask(input)).accepted).rejects.toMatchObject({ columns: ['shortCode'] })
  const invalid = { taskId: 41, noteList: [note, { ...note, noteText: '' }] }
  const fields = [{ name: 'noteList.1.noteText', rule: 'length' }]
  expect(gen.addNotes.validate(invalid)).toMatchObject(fields)
  await expect(client.mutate(gen.addNotes(invalid)).settled).rejects.toMatchObject({ fields })
  await expect(client.mutate(gen.editTask({ id: 1, dueAt: new Date(Number.NaN) })).accepted).rejects.toThrow()
  expect(gen.send_mail({ mail_to: 'a' }).input).toEqual({ mail_to: 'a' })
})

it('shows optimistic, pending and provisional rows', async () => {
  const client = connect({ markPending: true, instant: true })
  const rows = await follow(client, gen.tasks({ listId: 2 }))
  const writing = client.mutate(gen.addTask({ listId: 2, title: 'new', dueAt: DUE }))
  const [predicted] = rows() as [TasksRow]
  expect(predicted).toMatchObject({ listId: 2, dueAt: DUE, createdAt: expect.any(Date) })
  expect(page.local.isPending(predicted)).toBe(true)
  await writing.settled
  const [row] = rows() as [TasksRow]
  expect([row.id, page.local.keyOf(row), page.local.isPending(row)]).toEqual([41, predicted.id, false])

  const record = page.local.record(gen.taskRecord(41), client)
  expect(record.getSnapshot().row).toMatchObject({ dueAt: DUE })
  expect(record.getSnapshot()).toBe(record.getSnapshot())
  const narrower = client.query(gen.tasks({ listId: 2, filter: { dueAt: DUE } })).getSnapshot()
  expect(narrower).toMatchObject({ provisional: true, rows: [{ id: 41, dueAt: DUE }] })
})

it.each([false, true])('gives a handwritten mutation the names in tx, with once = %j', async (once) => {
  const client = connect({})
  const task = await firstTask(client)
  const send = vi.fn(async (_: object) => {
    await app.sql("UPDATE tasks SET line_2 = 'sent' WHERE id = 1")
    return { due_at: 'own' }
  })
  const delay = page.defineMutation<{ task_id: number; at: Date }>(`delay ${once}`, {
    send,
    once,
    local(tx, { task_id: id, at }) {
      tx.update<TasksRow>('task', id, (row) => ({ line2: `${row.createdAt.getUTCFullYear()}`, extraData: EXTRA }))
      tx.update('task', id, { dueAt: at })
      tx.insert('task_note', 9, { taskId: id, noteText: tx.get<TasksRow>('task', id)?.line2, writtenAt: DUE })
    },
  })
  const input = { task_id: 1, at: DUE }
  const writing = client.mutate(delay(input))
  expect(task()).toMatchObject({ line2: '2027', dueAt: DUE, extraData: EXTRA })
  expect(task().taskNotes[1]).toEqual({ noteId: 9, taskId: 1, noteText: '2027', writtenAt: DUE })
  expect(await writing.accepted).toEqual({ due_at: 'own' })
  if (once) expect(send.mock.calls[0]?.[0]).toBe(input)
  else expect(send.mock.calls[0]?.[0]).toEqual({ task_id: 1, at: DUE.toJSON() })
  await eventually(() => task().line2).toBe('sent')
})

it('passes the names to local, send and undo of a generated mutation', async () => {
  const client = connect({})
  const task = await firstTask(client)
  const { dueAt } = task()
  const edit = gen.editTask.with({
    local: (tx, input) => tx.update('task', input.id, { title: `${input.dueAt?.getUTCMonth()}` }),
    undo: ({ id, line2 }, before) => ['editTask', { id, line2: `not ${line2}`, dueAt: before.dueAt }],
  })
  const writing = client.mutate(edit({ id: 1, line2: 'x', dueAt: DUE }))
  expect(task()).toMatchObject({ title: '4', line2: 'x', dueAt: DUE })
  await writing.settled
  expect(await page.local.undo(client)).toBe(true)
  await eventually(() => stored('line_2', 1)).toEqual({ line_2: 'not x' })
  expect(task().dueAt).toEqual(dueAt)

  const note = { noteText: 'x', writtenAt: DUE }
  const forwarded = gen.postpone.with({
    once: false,
    async send(input, { mutate }) {
      expect(input).toEqual({ listId: 1, dueAt: DUE })
      const { newNotes } = await mutate(gen.addNotes({ taskId: 1, noteList: [note] })).accepted
      return [{ id: 1, dueAt: newNotes[0]?.writtenAt ?? null }]
    },
  })
  onTestFinished(() => void gen.postpone.with({}))
  expect(await connect({}).mutate(forwarded({ listId: 1, dueAt: DUE })).accepted).toEqual([{ id: 1, dueAt: DUE }])
})

it.each([undefined, {}])('merges a conflict, with local = %j', async (options) => {
  const client = connect(options)
  const task = await firstTask(client)
  const { dueAt } = task()
  const merge = vi.fn((mine, theirs) => ({ ...mine, line2: `${theirs.line2} and ${mine.line2}` }))
  const edit = gen.editTask.with({ conflict: { merge } })
  onTestFinished(() => void gen.editTask.with({}))
  // The other edit commits between this write and its request.
  const { fetch } = globalThis
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
    const isFirst = String(init?.body).includes('"mine"')
    if (isFirst) await app.sql("UPDATE tasks SET line_2 = 'theirs' WHERE id = 1")
    return fetch(url, init)
  })
  const input = { id: 1, line2: 'mine', dueAt: DUE }
  await client.mutate(edit(input)).accepted
  expect(merge).toHaveBeenCalledWith(input, expect.objectContaining({ line2: 'theirs', dueAt }), { line2: null, dueAt })
  expect(await stored('line_2', 1)).toEqual({ line_2: 'theirs and mine' })
})

it('shows and retries the writes of the outbox', async () => {
  await app.sql("UPDATE tasks SET short_code = 'a' WHERE id = 1")
  const client = connect({})
  const outbox = page.local.outbox(client)
  const input = { listId: 2, title: 'new', shortCode: 'a', dueAt: DUE }
  const writing = client.mutate(gen.addTask(input))
  expect(outbox.getSnapshot().pending).toMatchObject([{ input }])
  expect(outbox.getSnapshot().pending[0]?.cancel).toBeTypeOf('function')
  await expect(writing.accepted).rejects.toThrow()
  const [failed] = outbox.getSnapshot().failed
  expect(failed).toMatchObject({ input, error: { columns: ['shortCode'] } })
  failed?.retry({ shortCode: 'b' })
  await eventually(() => app.sql('SELECT short_code FROM tasks WHERE list_id = 2')).toEqual([{ short_code: 'b' }])
})

it('opens the stored list and sends the queued writes of a build without the option', async () => {
  const texts = new Map<string, string>()
  const storage: OutboxStorage = {
    get: (key) => texts.get(key),
    set: (key, text) => texts.set(key, text),
    delete: (key) => texts.delete(key),
    keys: () => texts.keys(),
  }
  const { _options: options } = connect() as unknown as { _options: { url: string } }
  const open = (build: Page, more: LocalOptions = {}) => {
    const client = build.createClient({ ...options, local: build.local({ storage, persist: true, ...more }) })
    onTestFinished(() => client.close())
    return client
  }
  const before = open(earlier)
  await follow(before, earlier.gen.tasks({ list_id: 1 } as never))
  await eventually(() => [...texts.values()].join()).toContain('task 3')
  const offline = vi.spyOn(globalThis, 'fetch').mockRejectedValue(new TypeError('fetch failed'))
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  before.mutate(earlier.gen.editTask({ id: 1, line_2: 'queued', due_at: DUE.toJSON() } as never))
  const older = earlier.defineMutation('addTask', { fingerprint: 'older' })
  before.mutate(older({ list_id: 2, title: 'old', short_code: 'too long', due_at: DUE.toJSON() }))
  await eventually(() => [...texts.values()].join()).toContain('too long')
  before.close()

  const upgrade: LocalOptions['upgrade'] = (name, given) => {
    const input = given as Parameters<typeof gen.addTask>[0]
    const shortCode = `${input.shortCode?.slice(0, 3)}${input.dueAt?.getUTCMonth()}`
    return name === 'addTask' ? gen.addTask({ ...input, shortCode }) : undefined
  }
  // A closed client still retries its writes, unlike a closed page, so this one gets a copy.
  const after = open(page, { upgrade, storage: new Map(texts) })
  const query = after.query(gen.tasks({ listId: 1 }))
  onTestFinished(query.subscribe(() => {}))
  await eventually(() => query.getSnapshot().rows[0]).toMatchObject({ line2: 'queued', dueAt: DUE, extraData: EXTRA })
  expect(query.getSnapshot().status).toBe('stale')
  offline.mockRestore()
  after.wake()
  await eventually(() => app.sql('SELECT line_2, short_code FROM tasks WHERE id IN (1, 41) ORDER BY id')).toEqual([
    { line_2: 'queued', short_code: null },
    { line_2: null, short_code: 'too4' },
  ])
})

function Years(options: { client: Client; initial: InitialRows }) {
  const ref = gen.tasks({ listId: 1 })
  const states = [page.useLiveQuery(ref, options), page.usePagedQuery(ref, options)]
  return states.map(({ rows }) => rows[0]?.createdAt.getUTCFullYear()).join()
}

it('reads and writes from a backend, and renders its rows first', async () => {
  const backend = page.createBackend(app)
  const actor = { id: 'ann' }
  const input = { listId: 2, title: 'new', shortCode: 'a', dueAt: DUE }
  expect(await backend.mutate(gen.addTask(input), { actor })).toMatchObject(input)
  await expect(backend.mutate(gen.addTask(input), { actor })).rejects.toMatchObject({ columns: ['shortCode'] })

  const ref = gen.tasks({ listId: 1 })
  const read = await backend.read(ref, { actor })
  expect(read.rows[0]).toMatchObject({ createdAt: new Date('2027-01-01Z'), extraData: EXTRA })
  for (const initial of [read, structuredClone(read), JSON.parse(JSON.stringify(read))]) {
    const client = connect()
    expect(page.renderToString(page.createElement(Years, { client, initial }))).toBe('2027,2027')

    const query = client.query(ref, { initial })
    expect(query.getSnapshot().rows).toEqual(read.rows)
    const rows = await follow(client, ref)
    // The rows have their microseconds again, and the next patch fits them.
    expect(ids(await client.read(gen.tasks({ listId: 1, filter: { createdAt: rows()[2]?.createdAt } })))).toEqual([2])
    await app.sql("UPDATE tasks SET title = title || '.' WHERE id = 1")
    await eventually(() => rows()[0]?.title).not.toBe('task 1')
    await app.sql("UPDATE tasks SET title = 'task 1' WHERE id = 1")
    await eventually(() => rows()[0]?.title).toBe('task 1')
    expect(query.drifts).toBe(0)
  }
})

it.each(['eager', 'on-demand'] as const)('writes through a TanStack DB collection that is %s', async (syncMode) => {
  const client = connect({})
  const writes = { insert: gen.addTask, update: gen.editTask }
  const query = gen.tasks({ listId: 2 })
  const task = db.createCollection(
    page.tidewireCollectionOptions({ client, query, getKey: ({ id }) => id, syncMode, ...writes }),
  )
  const note = db.createCollection(
    page.tidewireCollectionOptions({ client, query: gen.notes(), getKey: (row) => row.noteId, delete: gen.dropNote }),
  )
  const view = db.createLiveQueryCollection({ query: (q) => q.from({ task }), gcTime: 300_000 })
  await Promise.all([view.preload(), note.preload()])
  const row = { id: page.local.temporary(), listId: 2, title: 'new', dueAt: DUE, ownerId: 1 }
  await task.insert(row as never).isPersisted.promise
  await task.update(41, (draft) => {
    draft.line2 = 'x'
  }).isPersisted.promise
  await note.delete(1).isPersisted.promise
  await eventually(() => view.toArray).toMatchObject([{ id: 41, line2: 'x', dueAt: DUE, ownerId: null }])
  expect(await app.sql('SELECT * FROM notes')).toEqual([])
  await view.cleanup()
})

it('loads the ten newest rows on demand, and finds a row by its exact time', async () => {
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  const query = gen.tasks({ listId: 1 })
  const task = db.createCollection(
    page.tidewireCollectionOptions({ client: connect(), query, getKey: ({ id }) => id, syncMode: 'on-demand' }),
  )
  const all = (q: db.InitialQueryBuilder) => q.from({ task })
  const newest = db.createLiveQueryCollection({
    query: (q) =>
      all(q)
        .orderBy(({ task }) => task.createdAt, 'desc')
        .orderBy(({ task }) => task.id, 'desc')
        .limit(10),
    gcTime: 300_000,
  })
  expect(ids(await newest.toArrayWhenReady())).toEqual([40, 39, 38, 37, 36, 35, 34, 33, 32, 31])
  await app.sql("UPDATE tasks SET created_at = '2027-01-01 00:00:20.5' WHERE id = 1")
  await eventually(() => ids(newest.toArray)).toEqual([1, 40, 39, 38, 37, 36, 35, 34, 33, 32])
  await newest.cleanup()

  const [made, due] = [new Date('2027-01-01T00:00:02Z'), new Date('2027-03-01T00:00:01Z')]
  const cases: [(task: db.Ref<TasksRow>) => db.IR.BasicExpression<boolean>, number[]][] = [
    [({ createdAt }) => db.eq(createdAt, made), [4, 5]],
    [({ createdAt }) => db.inArray(createdAt, [made, due]), [4, 5]],
    [({ createdAt }) => db.not(db.gt(createdAt, made)), [2, 3, 4, 5]],
    [({ createdAt }) => db.gt(made, createdAt), [2, 3]],
    [({ dueAt }) => db.eq(dueAt, due), [2]],
    [({ dueAt }) => db.lte(dueAt, due), [1, 2]],
  ]
  for (const [test, expected] of cases) {
    const view = db.createLiveQueryCollection((q) => all(q).where(({ task }) => test(task)))
    expect(ids(await view.toArrayWhenReady()).sort(), String(test)).toEqual(expected)
    await view.cleanup()
  }
})

it('gives the actors of a test server the same names', async () => {
  const ann = app.as('ann')
  expect(await ann.expectAllowed(gen.addTask({ listId: 2, title: 'new', dueAt: DUE }))).toMatchObject({ dueAt: DUE })
  expect(await ann.read(gen.tasks({ listId: 2 }))).toMatchObject([{ id: 41, dueAt: DUE }])
  await ann.expectAllowed(gen.tasks({ listId: 2 }), 41)
  await ann.expectAllowed(gen.dropNote({ noteId: 1 }))
})

it.each([false, true])('gives a test client the same names, with local = %j', async (local) => {
  const client = page.createTestClient({ user: 'ann', local })
  onTestFinished(() => client.close())
  const note = { noteId: 1, taskId: 1, noteText: 'x', writtenAt: DUE }
  await client.setRows('notes', [note])
  const rows = await follow(client, gen.notes())
  expect(rows()).toEqual([note])
  await client.setRows(gen.notes(), [{ ...note, noteText: 'y' }])
  expect(rows()).toEqual([{ ...note, noteText: 'y' }])

  const input = { taskId: 1, noteList: [{ noteText: 'z', writtenAt: DUE }] }
  client.onMutation(gen.addNotes, ({ noteList }) => ({ newNotes: [{ ...note, ...noteList[0] }] }))
  expect(await client.mutate(gen.addNotes(input)).accepted).toEqual({ newNotes: [{ ...note, noteText: 'z' }] })
  expect(client.mutations).toEqual([{ mutation: 'addNotes', input }])
})

it('orders the rows of an AI chat by their dates, also in its first state', async () => {
  const client = page.createTestClient({ user: 'ann' })
  onTestFinished(() => client.close())
  const names = { input: { chat_id: ['chatId'] }, row: { created_at: ['createdAt', 'date'] } } as const
  const query = page.defineQuery<{ chatId: string }, object>('messages', { names })({ chatId: 'c' })
  const rows = [
    { id: 'a', chat: 'c', author: 'ann', body: 'later', createdAt: DUE },
    { id: 'b', chat: 'c', author: 'bob', body: 'earlier', createdAt: new Date(0) },
  ]
  const initial = JSON.parse(JSON.stringify({ version: 1, epoch: 'e', key: ['id'], rows, sum: '' }))
  const chat = page.createChat({ client, id: 'c', api: '/chat', query, initial })
  const shown = () => chat.getSnapshot().messages.map(({ row }) => row)
  expect(shown()).toEqual([rows[1], rows[0]])
  onTestFinished(chat.subscribe(() => {}))
  await client.setRows(query, rows.slice(0, 1))
  expect(shown()).toEqual([rows[0]])
})
