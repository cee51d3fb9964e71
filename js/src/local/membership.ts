/**
 * Decides whether a list, or an include, shows a record that a write concerns.
 *
 * The server's result is the best evidence that the page has, so a record stays in or out unless a
 * write has set something that the level reads. Then the condition is evaluated. Where only the
 * database can evaluate it, a row that is there stays, and another enters only if it is new or the
 * write has changed what kept it out.
 */

import type { Columns } from '../definitions/tx.js'
import { match, type Predicate, type PredicateNode } from '../match/index.js'
import type { RelatedShape, Shape } from '../protocol/frames.js'
import { leavesOf, mapLeaves, readsOf } from './conditions.js'
import type { Context } from './context.js'
import { guessMatch, guessOrder } from './guess.js'
import type { Level } from './level-index.js'
import { hasWritten, type Shown } from './record-set.js'
import { findsRows } from './subqueries.js'

type AnyLevel = Level & Partial<Pick<RelatedShape, 'on' | 'through'>>

const CURSOR = 'from.'
const constant = (value: boolean): PredicateNode => ({ op: 'const', value })
const sortColumns = ({ order }: Level) => order?.keys.map(({ column }) => column) ?? []

/** Whether writes can move a record into or out of a level. `isFull`: its limit cuts rows off. */
export function mayMove(level: Level, record: Shown, isFull: boolean): boolean {
  return hasWritten(record, readsOf(level)._columns) || (isFull && hasWritten(record, sortColumns(level)))
}

/** A level's condition without its cursor and its join, which are decided separately. */
export function filterOf({ where, on, through, key }: AnyLevel): Predicate | undefined {
  if (!where) return undefined
  const junction = through && leavesOf(where.where).find(isJunction)
  function isJunction({ op, column = key[0], inner }: PredicateNode): boolean {
    return op === 'set' && column === key[0] && !inner
  }
  function replace(leaf: PredicateNode): PredicateNode {
    const { op, column = '', param = '' } = leaf
    const joins = op === '=' && !!on?.[column] && param === `parent.${on[column]}`
    return joins || leaf === junction || param.startsWith(CURSOR) ? constant(true) : leaf
  }
  return { ...where, where: mapLeaves(where.where, replace) }
}

/** Whether a row may pass a level's condition, for all that the page can tell. */
export function mayPass(level: AnyLevel, params: Columns, row: Columns): boolean {
  return isPossible(filterOf(level), params, row)
}

function isPossible(where: Predicate | undefined, params: Columns, row: Columns): boolean {
  const truth = guessMatch({ where, params }, row)
  return truth === true || truth === undefined
}

/** Whether a row sorts before the start of a window. It is guessed in the same way as the order. */
export function precedesCursor(shape: Shape, row: Columns): boolean {
  if (!readsOf(shape)._params.some((name) => name.startsWith(CURSOR))) return false
  // A null in the cursor has no parameter.
  const cursor = sortColumns(shape).map((column) => [column, shape.params[CURSOR + column] ?? null])
  return guessOrder(shape.order)(Object.fromEntries(cursor), row) > 0
}

/** A record that may have moved into or out of a level. */
export interface Candidate {
  readonly _record: Shown | undefined
  /** Its columns, after the writes. */
  readonly _row: Columns
  /** The server has it in this place. */
  readonly _held: boolean
  /** Whether the server has left it out, or may have, for a reason that the page cannot see. */
  _wasExcluded(): boolean
}

/** Whether a candidate is shown, as far as the level's filter and policy go. */
export function passes(context: Context, level: AnyLevel, params: Columns, candidate: Candidate): boolean {
  const { _record: record, _row: row } = candidate
  // An inserted row stays new when another result gets it first, because this one may only lag.
  const isNew = () => !!record && !record._written && !candidate._held
  function predict(leaf: PredicateNode): PredicateNode {
    if (leaf.op !== 'set' && leaf.op !== 'not set') return leaf
    const found = findsRows(context, level, leaf, row, isNew)
    if (found !== undefined) return constant(found === (leaf.op === 'set'))
    // A row never enters a filtered list on a guess about its `some` or `none`.
    return leaf.filter && !candidate._held ? constant(false) : leaf
  }
  const filter = filterOf(level)
  const where = filter && { ...filter, where: mapLeaves(filter.where, predict) }
  const truth = where ? match(where, params, row) : true
  if (truth === false || truth === null) return false
  if (candidate._held || (truth && !level.policy)) return true
  return isPossible(where, params, row) && (isNew() || !candidate._wasExcluded())
}
