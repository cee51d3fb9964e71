/**
 * An optimistic write changes only what it touches.
 *
 * Each case fills queries from random databases: the open ones from the current database, and the
 * closed ones from an older one, in which any row may differ. Some filters are known only to the
 * server. The expected rows come from the server's results alone, so the test shares no logic with
 * the code that it checks.
 */
import { expect, it } from 'vitest'
import type { Tx } from '../../src/definitions/tx.js'
import { Store } from '../../src/local/store.js'
import { temporary } from '../../src/mutation/keys.js'
import type { Shape, WireRow } from '../../src/protocol/frames.js'
import { generator } from '../support/random.js'
import { sized, testSeed } from '../support/settings.js'
import * as fixture from '../support/touch.fixture.js'

const { all, equals, expression, many, one, orderBy, predictionOf, queryOf, rowsOf, shapeOf, subquery } = fixture

type Entity = 'task' | 'comment' | 'user'
type Row = Record<string, number> & { id: number }
type Database = Record<Entity, Row[]>
type Level = Omit<Shape, 'params'>
type Pick = (below: number) => number

// No filter or order reads `text`. Only the server's side of an expression reads `secret`.
const users = shapeOf('user', ['text'])
const comments = shapeOf('comment', ['text', 'task', 'by'], { include: { author: one(users, 'by') } })
const include = {
  all: many(comments, 'task'),
  starred: many(comments, 'task', ['id'], subquery),
  matching: many(comments, 'task', ['secret'], expression),
  latest: { ...many(comments, 'task'), order: orderBy('-id'), limit: 2 },
  owner: one(users, 'by'),
  count: { kind: 'count' },
} as const
const tasks = (more: Partial<Shape>) => shapeOf('task', ['text', 'lane', 'by'], { include, ...more })

function databaseOf(pick: Pick): Database {
  const table = (size: number) =>
    Array.from({ length: size }, (_, id) => ({
      id,
      text: pick(99),
      secret: pick(2),
      lane: pick(2),
      task: pick(6),
      by: pick(3),
    }))
  const some = (rows: Row[]) => rows.filter(() => pick(4))
  return { task: some(table(6)), comment: some(table(16)), user: some(table(3)) }
}

/** The queries of a page, with the results that a server has for a database. */
function resultsOf(database: Database): [Shape, WireRow[]][] {
  const user = (id: unknown) => {
    const row = database.user.find((user) => user.id === id)
    return row ? { id: row.id, text: row.text } : null
  }
  const comment = ({ id, text, task, by }: Row) => ({ id, text, task, by, author: user(by) })
  function task({ id, text, lane, by }: Row) {
    const own = database.comment.filter(({ task }) => task === id)
    const starred = own.filter(({ lane }) => lane).map(comment)
    const matching = own.filter(({ secret }) => secret).map(comment)
    const latest = own.slice(-2).reverse().map(comment)
    return { id, text, lane, by, all: own.map(comment), starred, matching, latest, owner: user(by), count: own.length }
  }
  const where = (test: (row: Row) => unknown) => database.task.filter(test).map(task)
  const inLane = all(['lane'], equals('lane', 'lane'))
  const cursor = all(['id'], { op: '>=', column: 'id', param: 'from.id' })
  return [
    [tasks({ where: inLane, params: { lane: 0 } }), where(({ lane }) => lane === 0)],
    [tasks({ where: inLane, params: { lane: 1 } }), where(({ lane }) => lane === 1)],
    [tasks({ where: all(['secret'], expression) }), where(({ secret }) => secret)],
    [tasks({ where: all(['id'], subquery) }), where(({ task }) => Number(task) % 2)],
    [tasks({ policy: true }), where(({ by }) => by)],
    [tasks({ where: cursor, params: { 'from.id': 2 }, limit: 2 }), where(({ id }) => id >= 2).slice(0, 2)],
    [comments, database.comment.map(comment)],
    [users, database.user.map(({ id, text }) => ({ id, text }))],
  ]
}

interface Write {
  readonly of: Entity
  readonly id: number | string
  /** An `edit` sets `text`, and a `move` a column that a filter or a join reads. */
  readonly kind: 'edit' | 'move' | 'insert' | 'delete'
  readonly columns: Record<string, number>
}

function writeOf(pick: Pick): Write {
  const of = (['task', 'comment', 'user'] as const)[pick(3)] as Entity
  const id = pick({ task: 6, comment: 16, user: 3 }[of])
  const placed = of === 'task' ? { lane: pick(2) } : { task: pick(6) }
  const kind = of === 'user' ? 0 : pick(6)
  if (kind === 3) return { of, id, kind: 'move', columns: placed }
  if (kind === 4) return { of, id: temporary(), kind: 'insert', columns: { ...placed, by: pick(3), text: 100 } }
  return { of, id, kind: kind === 5 ? 'delete' : 'edit', columns: { text: 100 + pick(9) } }
}

function apply({ of, id, kind, columns }: Write, tx: Tx): void {
  if (kind === 'insert') tx.insert(of, id, columns)
  else if (kind === 'delete') tx.delete(of, id)
  else tx.update(of, id, columns)
}

const listOf = (value: unknown) => [value ?? []].flat() as WireRow[]

/** Checks one list. Returns whether any write concerns it or what it includes. */
function check(level: Level, stored: readonly WireRow[], shown: readonly WireRow[], writes: readonly Write[]): boolean {
  const writesTo = (row: WireRow) => writes.filter(({ of, id }) => of === level.of && id === row.id)
  const staysPut = (row: WireRow) => writesTo(row).every(({ kind }) => kind === 'edit')
  const mayGrow = writes.some(({ of, kind }) => of === level.of && kind !== 'edit')
  const [before, after] = [stored.filter(staysPut), shown.filter(staysPut)]
  // Only a row that enters a full list can push another one out, at its end.
  const isCut = mayGrow && shown.length === level.limit
  const [got, want] = [after, isCut ? before.slice(0, after.length) : before].map((rows) =>
    rows.map(({ id }) => id).join(),
  )
  if (got !== want) expect.fail(`the untouched rows of ${level.of} are [${got}], not [${want}]`)

  let concerned = shown.length !== stored.length
  for (const row of shown) {
    const old = stored.find(({ id }) => id === row.id)
    let changed = writesTo(row).length > 0
    const written: WireRow = Object.assign({}, old, ...writesTo(row).map(({ columns }) => columns))
    for (const column of old ? level.columns : []) {
      const nested = level.include?.[column]
      if (nested && 'of' in nested)
        changed = check(nested, listOf(old?.[column]), listOf(row[column]), writes) || changed
      else if (row[column] !== written[column]) expect.fail(`${level.of} ${row.id} has another ${column}`)
    }
    if (!changed && row !== old) expect.fail(`${level.of} ${row.id} is another object`)
    concerned ||= changed
  }
  return concerned
}

it('an optimistic write changes only what it touches', { timeout: 600_000 }, () => {
  const first = testSeed()
  for (let seed = first; seed < first + sized(10, 300); seed++) {
    const random = generator(seed)
    const pick: Pick = (below) => Math.floor(random() * below)
    const state = pick(3) ? 'live' : 'offline'
    const database = databaseOf(pick)
    const open = resultsOf(database).map(([shape, rows]) => queryOf(shape, rows, state))
    const closed = resultsOf(databaseOf(pick)).map(([shape, rows]) => queryOf(shape, rows, 'closed'))
    const queries = [...open, ...closed].filter(() => pick(4))
    if (pick(2)) queries.reverse()
    const checked = open.filter((query) => queries.includes(query))
    const store = new Store((call) => queries.forEach(call))

    const writes: Write[] = []
    const predictions: ReturnType<typeof predictionOf>[] = []
    for (let step = 0; step < 4; step++) {
      const write = writeOf(pick)
      writes.push(write)
      predictions.push(predictionOf((tx) => apply(write, tx)))
      store._replay(predictions)
      try {
        for (const query of checked) check(query._shape, query._list._rows, rowsOf(query), writes)
      } catch (cause) {
        throw new Error(`seed ${seed}, ${state}, after ${JSON.stringify(writes)}`, { cause })
      }
    }
    store._replay([])
    for (const query of open) expect(query._shown).toBeUndefined()
  }
})
