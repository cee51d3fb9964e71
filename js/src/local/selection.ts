/** Selects the rows of a query from the results of other queries. */

import type { Columns, RecordId } from '../definitions/tx.js'
import { nameOf } from '../mutation/keys.js'
import type { Shape } from '../protocol/frames.js'
import { CORRECTED } from '../query/list.js'
import { type Conjunct, conjunctsOf, contains, fixedKeys, remaining } from './conjuncts.js'
import { type Comparison, guessOrder } from './guess.js'
import { nameIn } from './level-index.js'
import { includeKey } from './news.js'
import { same } from './record-set.js'
import type { Listed } from './results.js'
import type { Store } from './store.js'

/** A scan can be interrupted after this many rows. */
const STRIDE = 512

/** Yields where it can be interrupted, and returns the rows in their order. */
export type Selection = Generator<void, readonly Columns[]>

export const ownColumns = ({ columns, include }: Shape): string[] => columns.filter((column) => !include?.[column])

/** A paginated query's limit includes a row that is never shown. */
const sizeOf = ({ limit, page }: Shape) => (limit ? limit - (page ? 1 : 0) : Infinity)

/** Compares rows in an order, if there is one. New records get their keys as they were written. */
function comparisonOf(store: Store, shape: Shape, order: Shape['order']): Comparison | undefined {
  const turns = new Map([...store._changed({}, shape.of).keys()].map((name, turn) => [name, turn]))
  return order && guessOrder(order, (row) => turns.get(nameIn(shape, row)) ?? -1)
}

type Test = Pick<Conjunct, '_passes'>

/** The first rows that pass some tests. Without `compare`, the rows are sorted already. */
function* scan(rows: Iterable<Columns>, tests: readonly Test[], size: number, compare?: Comparison): Selection {
  let found: Columns[] = []
  let edge: Columns | undefined
  let count = 0
  for (const row of rows) {
    if (tests.every(({ _passes }) => _passes(row)) && !(compare && edge && compare(edge, row) < 0)) found.push(row)
    if (!compare && found.length === size) break
    count++
    if (count % STRIDE) continue
    // Once the page is full, most further rows cost one comparison.
    if (compare && found.length > size) {
      found = found.sort(compare).slice(0, size)
      edge = found.at(-1)
    }
    yield
  }
  return compare ? found.sort(compare).slice(0, size) : found
}

/**
 * Makes the test whether the entity's rule still shows a record, which a pending write may have
 * changed. A template lacks the rule, so it comes from the held results.
 */
function ruleOf(store: Store, shape: Shape): (row: Columns) => boolean {
  const held = store._results._sources(shape.of).flatMap(({ _query: { _shape } }) => _shape ?? [])
  const tests = held.flatMap((one) => (one.of === shape.of ? conjunctsOf(one) : []))
  const rules = tests.filter(({ _isRule, _text }) => _isRule && _text)
  const written = store._changed({}, shape.of)
  return (row) =>
    !written.size ||
    !written.has(nameIn(shape, row)) ||
    rules.every(({ _columns, _passes }) => _columns?.some((column) => row[column] === undefined) || _passes(row))
}

/** The record with a key, from any result or write, if it meets the rest of the condition. */
function lookUp(store: Store, shape: Shape, id: RecordId): Columns | undefined {
  const { of } = shape
  const name = nameOf(of, id)
  const holders = store._results._sources(of).filter(({ _indexes }) => _indexes.some((index) => index._get(name)))
  const written = store._changed({}, of).get(name)
  const row = (written || holders.length > 0) && store._complete(shape, { of, id, row: store._get(of, id) ?? null })
  if (!row || !ruleOf(store, shape)(row)) return undefined
  // A list that has the row vouches for the tests of columns that the page does not see.
  const lists = holders.flatMap(({ _query: { _shape }, _indexes }) =>
    _shape?.of === of && _indexes[0]?._get(name) ? [_shape] : [],
  )
  const unproven = remaining(shape, lists)
  const isNew = !holders.length
  const passes = (test: Conjunct) =>
    test._columns?.some((column) => !(column in row)) ? isNew || !unproven.includes(test) : test._passes(row)
  return conjunctsOf(shape).every(passes) ? row : undefined
}

/** How a source answers a query. */
interface Proof {
  readonly _rows: readonly Columns[]
  readonly _tests: readonly Conjunct[]
  readonly _isSorted: boolean
  /** No limit has cut the source. Otherwise it gives only the beginning of the answer. */
  readonly _isWhole: boolean
}

/** What keeps a source from answering a query. */
export type Obstacle = 'rules' | 'tests' | 'columns' | 'limit'

/** Returns how a source answers a query, or why it does not. */
export function prove(shape: Shape, source: Listed): Proof | Obstacle {
  const { _shape: held, _list: list } = source
  if (!list || held?.of !== shape.of) return 'columns'
  if (held.policy || held.restricted) return 'rules'
  if (!contains(held, shape)) return 'tests'
  const tests = remaining(shape, [held])
  const columns = ownColumns(held)
  const has = (member: string) =>
    shape.include?.[member]
      ? includeKey(shape, member, shape.params) === (includeKey(held, member, held.params) ?? null)
      : columns.includes(member)
  const sorted = shape.order?.keys.map(({ column, include = column }) => include) ?? []
  const isSorted = same(held.order?.keys, shape.order?.keys)
  const needed = [...ownColumns(shape), ...sorted.filter((member) => !isSorted || shape.include?.[member])]
  if (!needed.every(has) || !tests.every(({ _columns }) => _columns?.every(has))) return 'columns'
  source._catchUp?.()
  const rows = source._shown ?? list._rows
  // A correction may have taken rows out of a list that was full.
  const isWhole = !held.limit || (list._epoch !== CORRECTED && Math.max(rows.length, list._rows.length) < held.limit)
  return isWhole || isSorted ? { _rows: rows, _tests: tests, _isSorted: isSorted, _isWhole: isWhole } : 'limit'
}

/** The rows that one source proves to be the answer, or its beginning. */
export function* proven(store: Store, shape: Shape): Selection {
  const keys = fixedKeys(shape)
  if (keys) return keys.flatMap<Columns>((id) => lookUp(store, shape, id) ?? []).slice(0, 1)
  const attempts = store._results._sources(shape.of).map(({ _query }) => prove(shape, _query))
  const proofs = attempts.filter((attempt) => typeof attempt === 'object')
  const size = sizeOf(shape)
  let longest: readonly Columns[] = []
  // A sorted source is the cheapest, because its scan ends with the page.
  for (const { _rows, _tests, _isSorted, _isWhole } of proofs.reverse().sort((a, b) => +b._isSorted - +a._isSorted)) {
    const rows = yield* scan([..._rows], _tests, size, _isSorted ? undefined : comparisonOf(store, shape, shape.order))
    if (_isWhole || rows.length === size) return rows
    if (rows.length > longest.length) longest = rows
  }
  return longest
}

/** All held records that match. Others may belong between them. */
export function* matching(store: Store, shape: Shape): Selection {
  if (fixedKeys(shape)) return yield* proven(store, shape)
  // Only the database can rank a search.
  const keys = shape.order?.keys.filter(({ column }) => column !== 'relevance' || shape.columns.includes(column)) ?? []
  const compare = comparisonOf(store, shape, shape.order && { ...shape.order, keys })
  const tests = [...conjunctsOf(shape), { _passes: ruleOf(store, shape) }]
  return yield* scan(store._all(shape), tests, sizeOf(shape), compare)
}
