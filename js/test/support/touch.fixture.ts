/** Shapes and results for tests of what an optimistic write changes. */

import type { Tx } from '../../src/definitions/tx.js'
import { type Listed, type Prediction, Store } from '../../src/local/store.js'
import type { Order, Predicate, PredicateNode } from '../../src/match/index.js'
import type { RelatedShape, Shape, WireRow } from '../../src/protocol/frames.js'
import { fromSnapshot } from '../../src/query/list.js'

const engine = 'postgresql'
const key = ['id']
const int = { type: 'int' } as const

export const orderBy = (...columns: string[]): Order => ({
  engine,
  columns: columns.map((column) => ({ name: column.replace('-', ''), ...int })),
  keys: columns.map((column) => ({ column: column.replace('-', ''), desc: column.startsWith('-'), nulls: 'last' })),
})

/** All of some tests, which read integer columns. */
export const all = (columns: string[], ...args: PredicateNode[]): Predicate => ({
  engine,
  columns: Object.fromEntries(columns.map((column) => [column, int])),
  where: { op: 'and', args },
})

export const equals = (column: string, param: string): PredicateNode => ({ op: '=', column, param })
export const expression: PredicateNode = { op: 'expression', exact: false }
export const subquery: PredicateNode = { op: 'set', column: 'id', exact: false }

export function shapeOf(of: string, columns: string[], more: Partial<Shape> = {}): Shape {
  const members = Object.keys(more.include ?? {})
  return { of, key, order: orderBy('id'), params: {}, columns: ['id', ...columns, ...members], ...more }
}

/** The rows of `shape` whose column `by` has the parent's id, and that pass other tests. */
export function many(shape: Shape, by: string, reads: string[] = [], ...tests: PredicateNode[]): RelatedShape {
  return { ...shape, kind: 'many', on: { [by]: 'id' }, where: all([by, ...reads], equals(by, 'parent.id'), ...tests) }
}

/** The row of `shape` whose id is in the parent's column `by`. */
export function one(shape: Shape, by: string): RelatedShape {
  return { ...shape, kind: 'one', limit: 1, on: { id: by }, where: all(['id'], equals('id', `parent.${by}`)) }
}

/** A query with a result. An `offline` one is in use, but does not follow the server. */
export function queryOf(shape: Shape, rows: WireRow[], state: 'live' | 'offline' | 'closed' = 'live') {
  return {
    name: shape.of,
    _shape: shape,
    _list: fromSnapshot({ version: 1, epoch: 'e', key, rows, sum: '' }, undefined),
    _waiting: state !== 'live',
    _unused: () => state === 'closed',
    _shown: undefined as Listed['_shown'],
    _show() {},
  }
}

export type TestQuery = ReturnType<typeof queryOf>

export const rowsOf = (query: TestQuery): readonly WireRow[] => query._shown ?? query._list._rows

export const predictionOf = (_run: (tx: Tx) => void): Prediction => ({ _run, _at: 0, _touched: new Map() })

/** Shows a write in some queries, and returns the rows of the first. */
export function shown(queries: [TestQuery, ...TestQuery[]], run: (tx: Tx) => void): readonly WireRow[] {
  new Store((call) => queries.forEach(call))._replay([predictionOf(run)])
  return rowsOf(queries[0])
}
