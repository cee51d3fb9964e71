// Compares queries of TanStack DB over on-demand collections with the database.
import { join } from 'node:path'
import * as db from '@tanstack/db'
import { afterAll, beforeAll, beforeEach, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import type { LinkedClient } from '../src/client/client.js'
import { defineMutation, defineQuery, type QueryRef } from '../src/index.js'
import { tidewireCollectionOptions } from '../src/integrations/tanstack-db/index.js'
import { local } from '../src/local/index.js'
import { queriesOf } from '../src/query/shared-query.js'
import { type RunningTestServer, startTestServer } from '../src/testing/node.js'
import { generator } from '../test/support/random.js'
import { startPostgres } from './postgres.js'
import { project } from './project.js'

interface Task {
  id: number
  owner: string
  pos: number
  due: number | null
  title: string
  created?: string
}
interface Person {
  id: string
  name: string
  nick: string | null
  boss: string | null
}
type Test = (task: db.Ref<Task>) => db.IR.BasicExpression<boolean>

const CONFIG = `
database: sqlite:unused.db
auth: {anonymous: true}
limits: {frames_per_second: 5000}
entities:
  - {name: task, from: tasks, visible: owner = $actor.id, writable: [pos, title]}
  - {name: person, from: people, visible: 'TRUE'}
queries:
  - {name: people, entity: person, filter: [id, name, nick, boss], order: id, page: {size: 50, max: 400}, guard: authenticated}
  - {name: staff, entity: person, filter: [id, name, nick, boss], order: id, page: {size: 50, max: 800}, guard: authenticated}
  - name: tasks
    entity: task
    filter: &columns [id, pos, due, title]
    sort: *columns
    page: {size: 4, max: 64}
    guard: authenticated
  - {name: few, entity: task, filter: [id, pos, due, title, created], sort: [id, pos, due, title, created], page: {size: 2, max: 8}, guard: authenticated}
  - {name: limited, entity: task, filter: *columns, order: id, limit: 5, guard: authenticated}
mutations:
  - {name: add, entity: task, insert: {id: $id, owner: $actor.id, pos: $pos, title: $title}, guard: authenticated}
  - {name: change, entity: task, update: {pos: $pos, title: $title}, guard: authenticated}
  - {name: drop, entity: task, delete: true, guard: authenticated}
`
// The titles have a collation that JavaScript does not share.
const schema = (collation: string) => `CREATE TABLE tasks
  (id integer PRIMARY KEY, owner text NOT NULL, pos integer NOT NULL, due integer, title text COLLATE ${collation} NOT NULL,
   created timestamptz);
  CREATE TABLE people (id uuid PRIMARY KEY, name text NOT NULL, nick text COLLATE ${collation}, boss uuid)`
const TITLES = ['apple', 'Apple', 'Zebra', 'éclair', 'Éclair pie', 'banana', 'Pie']
// Ann owns the even ids, and Bob the odd ones.
const ROWS = Array.from({ length: 60 }, (_, id) => {
  const due = id % 11 < 2 ? 'NULL' : id % 9
  return `(${id}, '${id % 2 ? 'bob' : 'ann'}', ${id}, ${due}, '${TITLES[id % TITLES.length]}', '2027-01-01T00:${String(id).padStart(2, '0')}:00Z')`
})

const [tasks, few, limited] = [
  defineQuery<{ filter?: object }, Task>('tasks'),
  defineQuery<object, Task>('few'),
  defineQuery<object, Task>('limited'),
]
const [people, staff] = [defineQuery<object, Person>('people'), defineQuery<object, Person>('staff')]
const uuid = (n: number) => `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`
const of = { of: 'task', key: ['id'] }
const writes = {
  insert: defineMutation<Task, null>('add', { write: { ...of, insert: { id: '$id', pos: '$pos', title: '$title' } } }),
  update: defineMutation<Task, null>('change', { write: { ...of, update: { pos: '$pos', title: '$title' } } }),
  delete: defineMutation<Task, null>('drop', { write: { ...of, delete: true } }),
}

const ids = (rows: readonly { id: number }[]) => rows.map(({ id }) => id)
const sorted = (keys: Iterable<number>) => [...keys].sort((a, b) => a - b)
const eventually = <Value>(read: () => Value, message = '') =>
  expect.poll(read, { interval: 5, timeout: 15_000, message })

describe.each(['SQLite', 'PostgreSQL'])('an on-demand collection on %s', (engine) => {
  const inBytes = engine === 'SQLite' ? 'title COLLATE BINARY' : 'title COLLATE "C"'
  let app: RunningTestServer

  beforeAll(async () => {
    const postgres = engine === 'PostgreSQL' ? await startPostgres() : undefined
    if (engine === 'PostgreSQL' && !postgres) throw new Error('PostgreSQL is not installed')
    const root = project({ 'tidewire.yaml': CONFIG, 'schema.sql': schema(postgres ? '"und-x-icu"' : 'NOCASE') })
    const files = { config: join(root, 'tidewire.yaml'), setup: join(root, 'schema.sql') }
    app = await startTestServer({ binary: inject('binary'), ...files, postgres: postgres?.url })
    return () => postgres?.stop()
  })
  afterAll(() => app?.close())
  beforeEach(async () => {
    // TanStack DB logs each failed subset, and each order without an index of its own.
    for (const level of ['warn', 'error'] as const) vi.spyOn(console, level).mockImplementation(() => {})
    onTestFinished(() => void vi.restoreAllMocks())
    await app.sql('DELETE FROM tasks')
    await app.sql('DELETE FROM people')
    await app.sql(`INSERT INTO tasks VALUES ${ROWS}`)
  })

  async function open(user: string, query: QueryRef<Task> = tasks(), isIndexed = false) {
    const client = app.as(user, { local: local() })
    // A read waits until the server has seen the commits so far.
    await client.read(limited())
    const getKey = ({ id }: Task) => id
    const collection = db.createCollection(
      tidewireCollectionOptions({ client, query, getKey, syncMode: 'on-demand', ...writes }),
    )
    if (isIndexed) {
      for (const column of ['id', 'pos', 'due'] as const) {
        collection.createIndex((task) => task[column], { indexType: db.BTreeIndex })
      }
    }
    const views: { cleanup(): Promise<void> }[] = []
    onTestFinished(async () => {
      for (const view of views) await view.cleanup()
      await collection.cleanup()
      client.close()
    })
    const all = (q: db.InitialQueryBuilder) => q.from({ task: collection })
    function watch(narrow: (from: ReturnType<typeof all>) => ReturnType<typeof all>) {
      // By default, TanStack DB empties a query that has had no subscriber for five seconds.
      const view = db.createLiveQueryCollection({ query: (q) => narrow(all(q)), gcTime: 300_000 })
      views.push(view)
      return view
    }
    const where = (test: Test) => watch((from) => from.where(({ task }) => test(task)))
    const expected = async (rest: string) =>
      ids(await app.sql(`SELECT id FROM tasks WHERE owner = '${user}' AND ${rest}`))
    return { client, collection, views, watch, where, expected }
  }

  it('loads the rows of each kind of test', async () => {
    const { where, expected } = await open('ann')
    const many = Array.from({ length: 100 }, (_, i) => 3 * i)
    const cases: [Test, string][] = [
      [({ due }) => db.eq(due, 4), 'due = 4'],
      [({ due }) => db.not(db.eq(due, 4)), 'due <> 4'],
      [({ due }) => db.eq(due, null), 'FALSE'],
      [({ due }) => db.gt(3, due), 'due < 3'],
      [
        ({ due, pos }) => db.or(db.isNull(due), db.and(db.gte(pos, 10), db.lte(pos, 20))),
        '(due IS NULL OR pos BETWEEN 10 AND 20)',
      ],
      [({ due, pos }) => db.not(db.or(db.lt(due, 3), db.gt(pos, 40))), 'due >= 3 AND pos <= 40'],
      [({ id }) => db.inArray(id, many), 'id % 3 = 0'],
      [({ id }) => db.not(db.inArray(id, many)), 'id % 3 <> 0'],
      [({ due }) => db.not(db.inArray(due, [1, 2, null])), 'due NOT IN (1, 2)'],
      [({ title }) => db.gte(title, 'a'), `${inBytes} >= 'a'`],
      [({ title }) => db.eq(title, 'apple'), `${inBytes} = 'apple'`],
      [({ title }) => db.not(db.eq(title, 'apple')), `${inBytes} <> 'apple'`],
      [({ title }) => db.ilike(title, '%PIE%'), "title IN ('Pie', 'Éclair pie')"],
      [({ title }) => db.ilike(title, 'é%'), "title IN ('éclair', 'Éclair pie')"],
      [({ title }) => db.not(db.like(title, '%ie')), "title NOT IN ('Pie', 'Éclair pie')"],
    ]
    for (const [test, sql] of cases) {
      const view = where(test)
      expect(sorted(ids(await view.toArrayWhenReady())), sql).toEqual(await expected(`${sql} ORDER BY id`))
      await view.cleanup()
    }
  })

  it('has the first rows of each order, wherever NULL belongs', async () => {
    const { watch, expected } = await open('ann')
    for (const [column, sql] of [
      ['due', 'due'],
      ['title', inBytes],
    ] as const) {
      for (const direction of ['asc', 'desc'] as const) {
        for (const nulls of ['first', 'last'] as const) {
          const options = { direction, nulls, stringSort: 'lexical' } as const
          const view = watch((from) =>
            from
              .orderBy(({ task }) => task[column], options)
              .orderBy(({ task }) => task.pos, 'desc')
              .offset(2)
              .limit(6),
          )
          const rest = `TRUE ORDER BY ${sql} ${direction} NULLS ${nulls}, pos DESC LIMIT 6 OFFSET 2`
          expect(ids(await view.toArrayWhenReady()), rest).toEqual(await expected(rest))
          await view.cleanup()
        }
      }
    }
  })

  it.runIf(engine === 'PostgreSQL')('has the newest rows without loading all', async () => {
    const { collection, watch } = await open('ann', few())
    const newest = { direction: 'desc', stringSort: 'lexical' } as const
    const view = watch((from) => from.orderBy(({ task }) => task.created, newest).limit(2))
    expect(ids(await view.toArrayWhenReady())).toEqual([58, 56])
    expect(collection.size).toBeLessThan(8)
  })

  it('shares rows between subsets, within the filter of its query', async () => {
    const { client, collection, where } = await open('ann', tasks({ filter: { pos: { gte: 4 } } }))
    const [low, high] = [where(({ pos }) => db.lt(pos, 9)), where(({ id }) => db.inArray(id, [2, 8, 9, 10]))]
    expect(collection.size).toBe(0)
    await Promise.all([low.preload(), high.preload()])
    expect(sorted(collection.keys())).toEqual([4, 6, 8, 10])
    await low.cleanup()
    expect(sorted(collection.keys())).toEqual([8, 10])
    await high.cleanup()
    expect(collection.size).toBe(0)
    await eventually(() => queriesOf(client as unknown as LinkedClient).filter((one) => one._listening)).toEqual([])
  })

  it('loads only what a growing window and a join need', async () => {
    const { collection, views, watch, expected } = await open('ann', tasks(), true)
    const view = watch((from) => from.orderBy(({ task }) => task.pos, 'desc').limit(3))
    expect(ids(await view.toArrayWhenReady())).toEqual([58, 56, 54])
    expect(collection.size).toBe(5)
    await view.utils.setWindow({ offset: 6, limit: 4 })
    expect(ids(view.toArray)).toEqual(await expected('TRUE ORDER BY pos DESC LIMIT 4 OFFSET 6'))

    const other = await open('ann', few(), true)
    const joined = db.createLiveQueryCollection((q) =>
      q
        .from({ task: collection })
        .leftJoin({ next: other.collection }, ({ task, next }) => db.eq(task.due, next.id))
        .where(({ task }) => db.inArray(task.id, [20, 24]))
        .select(({ task, next }) => ({ id: task.id, next: next.pos })),
    )
    views.push(joined)
    other.views.push(joined)
    expect(await joined.toArrayWhenReady()).toMatchObject([
      { id: 20, next: 2 },
      { id: 24, next: 6 },
    ])
    expect(sorted(other.collection.keys())).toEqual([2, 6])
  })

  it('fills a window that grows after new rows have pushed the loaded ones out', async () => {
    const { watch, expected } = await open('ann', tasks(), true)
    await app.sql('UPDATE tasks SET due = 20 WHERE id < 20')
    const view = watch((from) =>
      from
        .orderBy(({ task }) => task.due, { direction: 'desc', nulls: 'last' })
        .orderBy(({ task }) => task.id)
        .limit(2),
    )
    expect(ids(await view.toArrayWhenReady())).toEqual([0, 2])
    await app.sql('UPDATE tasks SET due = id WHERE id > 40')
    await eventually(() => ids(view.toArray)).toEqual([58, 56])
    await view.utils.setWindow({ offset: 0, limit: 11 })
    expect(ids(view.toArray)).toEqual(await expected('TRUE ORDER BY due DESC NULLS LAST, id LIMIT 11'))
  })

  it('keeps the first rows of a list that outgrows the largest window', async () => {
    const { collection, watch } = await open('ann', few(), true)
    const view = watch((from) => from.orderBy(({ task }) => task.pos, 'desc').limit(2))
    await view.preload()
    for (let id = 100; id < 120; id++) {
      await app.sql(`INSERT INTO tasks (id, owner, pos, title) VALUES (${id}, 'ann', ${id}, 'new')`)
      await eventually(() => ids(view.toArray)[0]).toBe(id)
    }
    await view.utils.setWindow({ offset: 0, limit: 6 })
    expect(ids(view.toArray)).toEqual([119, 118, 117, 116, 115, 114])
    expect(collection.size).toBeLessThanOrEqual(10)
  })

  it('follows random changes for two users', async () => {
    const random = generator(7)
    const pick = (count: number) => Math.floor(random() * count)
    const checks: (() => Promise<void>)[] = []
    for (const user of ['ann', 'bob']) {
      // Each view has a collection of its own, so that no other subset supplies a missing row.
      for (const direction of ['asc', 'desc'] as const) {
        const { watch, expected } = await open(user, tasks(), user === 'ann')
        const view = watch((from) =>
          from
            .where(({ task }) => db.gte(task.pos, 10))
            .orderBy(({ task }) => task.due, { direction, nulls: 'last' })
            .orderBy(({ task }) => task.id, 'desc')
            .limit(4),
        )
        await view.preload()
        const rest = `pos >= 10 ORDER BY due ${direction} NULLS LAST, id DESC LIMIT 4`
        checks.push(async () => eventually(() => ids(view.toArray), `${user}: ${rest}`).toEqual(await expected(rest)))
      }
    }
    for (let step = 0; step < 20; step++) {
      const change = [
        `due = ${pick(13) - 2}`,
        'due = NULL',
        `pos = ${pick(30)}`,
        `owner = '${pick(2) ? 'ann' : 'bob'}'`,
      ][pick(4)]
      await app.sql(`UPDATE tasks SET ${change} WHERE id % 13 = ${pick(13)}`)
      for (const check of checks) await check()
    }
  })

  it('writes, and lets a row go that no subset has any more', async () => {
    const { collection, where, expected } = await open('ann')
    const view = where(({ pos }) => db.lt(pos, 5))
    await view.preload()
    const written = [
      collection.insert({ id: 100, owner: 'ann', pos: 1, due: null, title: 'new' }),
      collection.update(2, (task) => {
        task.pos = 50
      }),
      collection.delete(4),
    ]
    expect(sorted(ids(view.toArray))).toEqual([0, 100])
    await Promise.all(written.map(({ isPersisted }) => isPersisted.promise))
    expect(await expected('pos < 5 ORDER BY id')).toEqual([0, 100])
    await eventually(() => sorted(collection.keys())).toEqual([0, 100])
  })

  it('loads equal subsets that are spelled differently', async () => {
    const { where } = await open('ann')
    const views = [
      where(({ id, pos }) => db.and(db.inArray(id, [2, 4]), db.lt(pos, 9))),
      where(({ id, pos }) => db.and(db.gt(9, pos), db.inArray(id, [4, 2, 4]))),
    ]
    for (const view of views) expect(sorted(ids(await view.toArrayWhenReady()))).toEqual([2, 4])
    await app.sql('DELETE FROM tasks WHERE id = 2')
    await eventually(() => views.map((view) => ids(view.toArray))).toEqual([[4], [4]])
  })

  it('rejects a subset that it cannot load in full', async () => {
    const cases: [QueryRef<Task>, Test, string][] = [
      [tasks(), ({ title }) => db.eq(db.upper(title), 'PIE'), 'cannot load eq(upper(title), "PIE") on demand'],
      [tasks(), ({ owner }) => db.eq(owner, 'ann'), 'filter.owner: not among due, id, pos, title'],
      [few(), ({ pos }) => db.lt(pos, 30), "than the query's page.max (8) allows"],
      [limited(), ({ pos }) => db.lt(pos, 30), "than the query's limit (5) allows"],
    ]
    for (const [query, test, message] of cases) {
      const { collection, where } = await open('ann', query)
      await expect(where(test).preload()).rejects.toThrow(message)
      expect(await where(({ id }) => db.eq(id, 2)).toArrayWhenReady()).toHaveLength(1)
      expect(collection.size).toBe(1)
    }
  })

  it('empties a subset that has outgrown the query, and keeps the others live', async () => {
    const { collection, where } = await open('ann', few())
    const [large, small] = [where(({ pos }) => db.lt(pos, 10)), where(({ id }) => db.gte(id, 56))]
    await Promise.all([large.preload(), small.preload()])
    await app.sql('UPDATE tasks SET pos = 0 WHERE id < 50')
    await eventually(() => ids(large.toArray)).toEqual([])
    expect(String(large.utils.lastSubsetError)).toContain('page.max (8)')
    await app.sql("UPDATE tasks SET owner = 'bob' WHERE id IN (2, 58)")
    await eventually(() => ids(small.toArray)).toEqual([56])
    expect([collection.status, small.status]).toEqual(['ready', 'ready'])
    await app.sql('UPDATE tasks SET pos = id')
    await eventually(() => sorted(ids(large.toArray))).toEqual([0, 4, 6, 8])
  })

  it('keeps no revoked row in an ordered query whose ties have outgrown the query', async () => {
    const { watch } = await open('ann', few(), true)
    const byRank = () =>
      watch((from) =>
        from
          .orderBy(({ task }) => task.pos)
          .orderBy(({ task }) => task.id)
          .limit(2),
      )
    const view = byRank()
    expect(ids(await view.toArrayWhenReady())).toEqual([0, 2])
    await app.sql('UPDATE tasks SET pos = id % 4')
    await eventually(() => String(view.utils.lastSubsetError)).toContain('page.max (8)')
    await expect(byRank().preload()).rejects.toThrow('page.max (8)')
    await app.sql("UPDATE tasks SET owner = 'bob' WHERE id = 0")
    await eventually(() => ids(view.toArray)).toEqual([])
    await app.sql('UPDATE tasks SET pos = id')
    await eventually(() => ids(view.toArray)).toEqual([2, 4])
  })

  /** Opens two collections of people, after inserting `count` of them. */
  async function openPeople(count: number, nameOf = (n: number) => `person ${n}`) {
    const rows = Array.from({ length: count }, (_, n) => `('${uuid(n)}', '${nameOf(n)}', '${nameOf(n)}', NULL)`)
    await app.sql(`INSERT INTO people VALUES ${rows}`)
    const { client, views } = await open('ann')
    const collect = (query: QueryRef<Person>) => {
      const options = tidewireCollectionOptions({ client, query, getKey: ({ id }) => id, syncMode: 'on-demand' })
      const collection = db.createCollection(options)
      collection.createIndex((person) => person.id, { indexType: db.BTreeIndex })
      return collection
    }
    const [workers, bosses] = [collect(staff()), collect(people())]
    function join() {
      const query = (q: db.InitialQueryBuilder) =>
        q
          .from({ worker: workers })
          .leftJoin({ boss: bosses }, ({ worker, boss }) => db.eq(worker.boss, boss.id))
          .where(({ worker }) => db.not(db.isNull(worker.boss)))
          .select(({ worker, boss }) => ({ id: worker.id, name: boss.name }))
      const view = db.createLiveQueryCollection({ query, gcTime: 300_000 })
      views.push(view)
      return view
    }
    const subscriptions = () => queriesOf(client as unknown as LinkedClient).filter((one) => one._listening).length
    return { bosses, views, join, subscriptions }
  }

  // The column `name` has the collation C or BINARY. On PostgreSQL, `nick` has one of ICU.
  it.each(['name', 'nick'] as const)('searches any script in the column %s', async (column) => {
    const names = ['Годовой ОТЧЁТ', 'отчёт', 'оТчЁт', '年度报告', 'ΟΔΟΣ', 'ΟΔΟΣΑ', 'GRÖẞE', 'Größe', 'İzmir', 'تقرير']
    const { bosses } = await openPeople(450, (n) => names[n] ?? `задача ${n}`)
    const cases: [(person: db.Ref<Person>) => db.IR.BasicExpression<boolean>, number[]][] = [
      [(person) => db.ilike(person[column], '%отчёт%'), [0, 1, 2]],
      [(person) => db.like(person[column], '%ОТЧЁТ'), [0]],
      [(person) => db.ilike(person[column], '%报告%'), [3]],
      [(person) => db.ilike(person[column], '%δος%'), [4]],
      [(person) => db.like(person[column], '%ΔΟΣ%'), [4, 5]],
      [(person) => db.ilike(person[column], '%größe%'), [6, 7]],
      [(person) => db.ilike(person[column], 'İZ%'), [8]],
      [(person) => db.ilike(person[column], '%قري%'), [9]],
      [({ name, nick }) => db.or(db.ilike(name, '%ОТЧ%'), db.ilike(nick, '%годовой%'), db.isNull(nick)), [0, 1, 2]],
    ]
    for (const [test, found] of cases) {
      const view = db.createLiveQueryCollection((q) => q.from({ person: bosses }).where(({ person }) => test(person)))
      const rows = await view.toArrayWhenReady()
      expect(rows.map(({ name }) => names.indexOf(name)).sort(), String(test)).toEqual(found)
      await view.cleanup()
    }
  })

  it('joins by more keys than one filter or one window holds', async () => {
    const { join } = await openPeople(450)
    await app.sql('UPDATE people SET boss = id')
    const rows = await join().toArrayWhenReady()
    expect(rows.filter(({ id, name }) => name === `person ${Number(id.slice(-12))}`)).toHaveLength(450)
  })

  it('keeps a join live that gains its keys one at a time', async () => {
    const { join, subscriptions } = await openPeople(130)
    const view = join()
    await view.preload()
    for (let n = 0; n < 130; n++) {
      await app.sql(`UPDATE people SET boss = id WHERE id = '${uuid(n)}'`)
      await eventually(() => view.toArray.filter(({ name }) => name).length).toBe(n + 1)
    }
    await app.sql("UPDATE people SET name = 'renamed'")
    await eventually(() => view.toArray.filter(({ name }) => name === 'renamed').length).toBe(130)
    expect(subscriptions()).toBe(3)
  })

  it('keeps no revoked row in a join that gains a key with too many rows', async () => {
    const [{ collection, views }, other] = [await open('ann'), await open('ann', few(), true)]
    await app.sql('UPDATE tasks SET due = CASE WHEN id < 4 THEN 2 ELSE 9 END')
    const query = (q: db.InitialQueryBuilder) =>
      q
        .from({ task: collection })
        .leftJoin({ next: other.collection }, ({ task, next }) => db.eq(task.pos, next.due))
        .where(({ task }) => db.inArray(task.id, [2, 4]))
        .select(({ task, next }) => ({ id: task.id, next: next.id }))
    const view = db.createLiveQueryCollection({ query, gcTime: 300_000 })
    for (const list of [views, other.views]) list.push(view)
    const pairs = () => view.toArray.map(({ id, next }) => `${id} ${next}`).sort()
    await view.preload()
    expect(pairs()).toEqual(['2 0', '2 2', '4 undefined'])
    await app.sql('UPDATE tasks SET pos = 9 WHERE id = 4')
    await eventually(() => String(view.utils.lastSubsetError)).toContain('page.max (8)')
    await app.sql("UPDATE tasks SET owner = 'bob' WHERE id IN (0, 4)")
    await eventually(pairs).toEqual(['2 undefined'])
    await app.sql('UPDATE tasks SET due = NULL WHERE due = 9')
    await eventually(pairs).toEqual(['2 2'])
  })

  it('splits a list of keys whose rows outgrow one window', async () => {
    const { where, expected } = await open('ann', few())
    const view = where(({ due }) => db.inArray(due, [0, 1, 2, 3, 4, 5, 6, 7, 8]))
    expect(sorted(ids(await view.toArrayWhenReady()))).toEqual(await expected('due IS NOT NULL ORDER BY id'))
  })

  it('warns of a TanStack DB that cannot repair a window', async () => {
    const { client } = await open('ann')
    const options = tidewireCollectionOptions({ client, query: tasks(), getKey: ({ id }) => id, syncMode: 'on-demand' })
    // Version 0.15.0 differs in that it lacks this function.
    const sync: typeof options.sync.sync = (params) =>
      options.sync.sync({ ...params, invalidateLoadedSubsets: undefined as never })
    const task = db.createCollection({ ...options, sync: { ...options.sync, sync } })
    const view = db.createLiveQueryCollection((q) =>
      q
        .from({ task })
        .orderBy(({ task }) => task.pos)
        .limit(2),
    )
    expect(ids(await view.toArrayWhenReady())).toEqual([0, 2])
    expect(console.warn).toHaveBeenCalledWith(expect.stringContaining('0.15.1 or later'))
    await app.sql('DELETE FROM tasks WHERE id = 0')
    await eventually(() => ids(view.toArray)).toEqual([2, 4])
    await view.cleanup()
  })
})
