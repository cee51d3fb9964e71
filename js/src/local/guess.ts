/** Best guesses where only the database can decide whether a row matches, or where it sorts. */

import type { Columns } from '../definitions/tx.js'
import {
  compareRows,
  match,
  type Order,
  type OrderKey,
  type Predicate,
  type PredicateNode,
  type Truth,
} from '../match/index.js'
import { instantOrder } from '../match/time.js'
import { isTemporary } from '../mutation/temporary.js'
import { searchFor } from './words.js'

/** Returns a text in lower case. SQLite and the C collation know only the case of ASCII letters. */
function folded(text: unknown, { engine, columns }: Predicate, column = ''): string {
  const type = columns[column]
  const isAscii = engine === 'sqlite' || (type?.type === 'text' && !type.collation)
  return isAscii ? String(text).replace(/[A-Z]+/g, (letters) => letters.toLowerCase()) : String(text).toLowerCase()
}

function relax(node: PredicateNode, where: Predicate, params: Columns, row: Columns): PredicateNode {
  if (node.search) return { op: 'const', value: searchFor(node.search, params)(row) }
  const [text, part] = [row[node.column ?? ''], node.param === undefined ? node.value : params[node.param]]
  const isComparison = where.engine === 'sqlite' && /^[<=>]+$/.test(node.op)
  const order = isComparison ? instantOrder(text, part) : undefined
  if (order !== undefined) {
    // Each operator has the signs of the outcomes for which it holds, as in <= and <>.
    return { op: 'const', value: node.op.includes('<=>'.charAt(order + 1)) }
  }
  if (node.op.endsWith('substring') && text !== undefined) {
    const found = folded(text, where, node.column).includes(folded(part, where, node.column))
    return { op: 'const', value: text !== null && part !== null && found === (node.op === 'substring') }
  }
  const args = node.args?.map((arg) => relax(arg, where, params, row))
  return { ...node, exact: true, loose: false, ...(args && { args }) }
}

/** Like `match`, but also evaluates tests that depend on the locale, such as ILIKE. */
export function guessMatch({ where, params }: { where?: Predicate | undefined; params: Columns }, row: Columns): Truth {
  if (!where) return true
  const exact = match(where, params, row)
  if (exact !== undefined) return exact
  // A temporary key equals no key that the server knows.
  const known = Object.fromEntries(
    Object.entries(row).map(([column, value]) => [column, isTemporary(value) ? null : value]),
  )
  return match({ ...where, where: relax(where.where, where, params ?? {}, known) }, params, known)
}

export type Comparison = (a: Columns, b: Columns) => number

const isUnassigned = (value: unknown) => value === undefined || isTemporary(value)

/** The value by which a row sorts. Undefined if the row lacks it. */
function sortValue({ column, include }: OrderKey, row: Columns): unknown {
  if (!include || column in row) return row[column]
  const included = row[include] as Columns | null | undefined
  return included === null ? null : included?.[column.slice(include.length + 1)]
}

/**
 * Like `compareRows`, but always decides. A value that the database has yet to assign is the
 * greatest, as serials and timestamps are. Other undecidable values sort by the user's locale.
 *
 * Of two rows with such unassigned values, the second counts as the later one, which suits
 * `search`. A sort passes rows either way round, so it needs `turnOf`, a row's place in the writes.
 */
export function guessOrder(order: Order | undefined, turnOf?: (row: Columns) => number): Comparison {
  const keys =
    order?.keys.map((key) => ({ ...key, _exact: compareRows({ ...order, keys: [key] }), _undecided: false })) ?? []

  function compare(key: (typeof keys)[number], a: Columns, b: Columns): number {
    const x = sortValue(key, a)
    const y = sortValue(key, b)
    const sign = key.desc ? -1 : 1
    if (Number.isInteger(x) && Number.isInteger(y)) return sign * ((x as number) - (y as number))
    if (turnOf && isUnassigned(x) && isUnassigned(y)) return sign * (turnOf(a) - turnOf(b))
    if (isUnassigned(y)) return -sign
    if (isUnassigned(x)) return sign
    try {
      if (!key._undecided || x === null || y === null) return key._exact({ [key.column]: x }, { [key.column]: y })
    } catch {
      // Exceptions are too slow to repeat for each comparison.
      key._undecided = true
    }
    return sign * String(x).localeCompare(String(y))
  }

  return (a, b) => {
    for (const key of keys) {
      const result = compare(key, a, b)
      if (result) return result
    }
    return 0
  }
}

/** Where a row stands among others; -1 if that is behind the last one that the page knows. */
export function search(
  rows: readonly Columns[],
  row: Columns,
  compare: (a: Columns, b: Columns) => number,
  edge?: Columns,
): number {
  if (edge && compare(edge, row) < 0) return -1
  let low = 0
  let high = rows.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (compare(rows[middle] as Columns, row) <= 0) low = middle + 1
    else high = middle
  }
  return low
}
