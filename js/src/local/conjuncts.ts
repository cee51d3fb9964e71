/** Splits a condition at AND, with its parameters bound, so that two conditions can be compared. */

import type { Columns, RecordId } from '../definitions/tx.js'
import { match, type Predicate, type PredicateNode, type PredicateValue } from '../match/index.js'
import { isTemporary } from '../mutation/temporary.js'
import type { Shape } from '../protocol/frames.js'
import { asSet } from '../query/spelling.js'
import { canonical } from '../util/checksum.js'
import { leavesOf } from './conditions.js'
import { guessMatch } from './guess.js'
import { cached } from './record-set.js'
import { searchFor, wordsOf } from './words.js'

export interface Conjunct {
  /** Equal for tests that select the same rows. Exact, loose and named tests have one. */
  readonly _text: string | undefined
  /** It comes from the entity's rule. */
  readonly _isRule: boolean
  /** The columns that it reads. Undefined if the page cannot even guess it. */
  readonly _columns: readonly string[] | undefined
  /** If it is `column = value`. */
  readonly _fixes: { readonly _column: string; readonly _value: unknown } | undefined
  readonly _passes: (row: Columns) => boolean
}

const boundValue = ({ value, param }: PredicateValue, params: Columns) => (param === undefined ? value : params[param])

/** A condition without the parts that its parameters decide, as in `$state IS NULL OR …`. */
function simplified(node: PredicateNode, where: Predicate, params: Columns): PredicateNode | boolean {
  if (node.search) return wordsOf(params[node.search.param]).length ? node : true
  if (!node.args) {
    // Nothing is negated above a test, so SQL's unknown counts as false.
    const truth = match({ ...where, where: node }, params, {})
    return truth === undefined ? node : !!truth
  }
  const deciding = node.op === 'or'
  const all = node.args.map((arg) => simplified(arg, where, params))
  if (all.includes(deciding)) return deciding
  const args = all.filter((arg) => typeof arg === 'object')
  return args.length > 1 ? { ...node, args } : (args[0] ?? !deciding)
}

const split = (node: PredicateNode): PredicateNode[] => (node.op === 'and' ? (node.args ?? []).flatMap(split) : [node])

function spelled(node: PredicateNode, params: Columns): unknown[] {
  if (node.id) return [node.id, node.reads?.map((name) => params[name])]
  const values = node.list ? params[node.list] : node.values?.map((value) => boundValue(value, params))
  const args = node.args?.map((arg) => spelled(arg, params))
  const set = Array.isArray(values) ? asSet(values.map((value) => value ?? null)) : values
  return [node.op, node.column, node.other, node.escape, node.fold, boundValue(node, params), set, args]
}

function conjunct(node: PredicateNode, where: Predicate, params: Columns): Conjunct {
  const leaves = leavesOf(node)
  const isExact = leaves.every(({ exact }) => exact !== false)
  const isComparable = leaves.every(({ exact, id, loose }) => exact !== false || id || loose)
  const isOpaque = leaves.some(({ op, search }) => /(set|expression|contains)$/.test(op) && !search)
  const named = leaves.flatMap(({ column, other, search }) => [column, other, ...(search?.columns ?? [])])
  const columns = [...new Set(named)].filter((column) => column !== undefined)
  const [column = ''] = columns
  const value = boundValue(node, params)
  const fixes = isExact && node.op === '=' && !node.other
  const condition = { where: { ...where, where: node }, params }
  const search = node.search && searchFor(node.search, params)
  // A filtered column usually has few distinct values.
  const verdicts = new Map<unknown, boolean>()
  function passes(row: Columns): boolean {
    if (search) return !!search(row)
    if (fixes && isTemporary(value)) return row[column] === value
    const guess = () => !!guessMatch(condition, row)
    return columns.length === 1 ? cached(verdicts, row[column], guess) : guess()
  }
  return {
    _text: isComparable ? canonical(spelled(node, params)) : undefined,
    _isRule: leaves.every(({ rule }) => rule),
    _columns: isOpaque ? undefined : columns,
    _fixes: fixes ? { _column: column, _value: value } : undefined,
    _passes: passes,
  }
}

const conjuncts = /* @__PURE__ */ new WeakMap<Shape, readonly Conjunct[]>()

export function conjunctsOf(shape: Shape): readonly Conjunct[] {
  return cached(conjuncts, shape, () => {
    const { where, params = {} } = shape
    const node = where && simplified(where.where, where, params)
    if (!where || node === true) return []
    return split(node || { op: 'const', value: false }).map((part) => conjunct(part, where, params))
  })
}

const isAmong = ({ _text }: Conjunct, shape: Shape) => !!_text && conjunctsOf(shape).some((one) => one._text === _text)

/**
 * Whether each row of a query meets the condition of a source with the same entity. The entity's
 * rule holds for the query too, although a template leaves it out.
 */
export const contains = (source: Shape, query: Shape): boolean =>
  conjunctsOf(source).every((one) => one._isRule || isAmong(one, query))

/** The tests of a query that the rows of some sources are not known to pass. */
export const remaining = (query: Shape, sources: readonly Shape[]): Conjunct[] =>
  conjunctsOf(query).filter((one) => !sources.some((source) => isAmong(one, source)))

/** The spellings of the primary key that a query fixes: a route gives a number as text. */
export function fixedKeys(shape: Shape): RecordId[] | undefined {
  const fixed = conjunctsOf(shape).flatMap(({ _fixes }) => _fixes ?? [])
  const values = shape.key.map((column) => fixed.find(({ _column }) => _column === column)?._value)
  if (values.includes(undefined)) return undefined
  const numbers = values.map((value) => (String(Number(value)) === value ? Number(value) : value))
  return [values, numbers].map((id) => (id.length > 1 ? id : id[0]) as RecordId)
}
