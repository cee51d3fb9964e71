/**
 * Adds the inputs `filter` and `sort` to the shape of a query, as internal/query/filter.go does on
 * the server. The cases in spec/vectors/filter.json hold both to the same results.
 *
 * There is no shape for what the server would reject, nor for a test that only the database can
 * decide: `some`, `none`, and a comparison under a collation that the page does not know.
 */
import type { QueryRef } from '../definitions/definitions.js'
import type { Columns } from '../definitions/tx.js'
import type { ColumnType, Order, OrderKey, PredicateNode } from '../match/index.js'
import { timeOf } from '../match/time.js'
import { valueOf as parseValue } from '../match/value.js'
import { isTemporary } from '../mutation/temporary.js'
import type { Shape } from '../protocol/frames.js'
import { isObject } from '../query/spelling.js'
import { canonical } from '../util/checksum.js'
import { readsOf } from './conditions.js'

type Template = QueryRef['template']

const MAX_TESTS = 16
const MAX_LEVELS = 3
const MAX_VALUES = 64
const MAX_SORTS = 3
/** The server takes a text of this size. Bounding the whole filter by it also bounds the input. */
const MAX_BYTES = 4096

/** The names of the parameters that hold the values of a filter begin with this. */
export const FILTER_PARAM = 'filter.'

const OPERATORS: Readonly<Record<string, string>> = {
  not: '<>',
  in: 'in',
  notIn: 'not in',
  lt: '<',
  lte: '<=',
  gt: '>',
  gte: '>=',
  contains: 'substring',
}

/** Looks a name up, without finding what every object inherits. */
const named = <T>(all: Readonly<Record<string, T>> | undefined, name: string): T | undefined =>
  all && Object.hasOwn(all, name) ? all[name] : undefined

/**
 * Returns the filter and the sort of an input. A query that does not declare these keys may have
 * ordinary inputs of the same names, which its shape or its defaults then mention.
 */
export function choicesOf(shape: Omit<Shape, 'params'>, template: Template, input: Columns): unknown[] {
  const ordinary = [...Object.keys({ ...(shape as Shape).params, ...template?.defaults }), ...readsOf(shape)._params]
  return (['filter', 'sort'] as const).map((name) => {
    const isChoice = template?.[name] || (typeof input[name] === 'object' && !ordinary.includes(name))
    return isChoice ? (input[name] ?? undefined) : undefined
  })
}

/** Whether the server is certain to take a value for a column. */
function fits(engine: string, column: ColumnType, value: unknown): boolean {
  if (isTemporary(value)) return true
  const text = String(value)
  if (typeof value === 'object' || text.includes('\0') || !parseValue(engine, column, value, 'param')) return false
  if (column.type === 'bool' || typeof value === 'boolean') return column.type === 'bool' && typeof value === 'boolean'
  if (column.type === 'int') return /^-?\d{1,18}$/.test(text)
  return column.type !== 'float' || typeof value === 'number'
}

/** Turns one filter into a condition. */
class FilterReader {
  readonly _values: Record<string, unknown> = {}
  readonly _columns: Record<string, ColumnType> = {}
  _isUsable = true
  readonly #engine: string
  readonly #listed: Readonly<Record<string, ColumnType>> | undefined
  #tests = 0

  constructor(engine: string, listed: Readonly<Record<string, ColumnType>> | undefined) {
    this.#engine = engine
    this.#listed = listed
  }

  /** Returns the tests of an object, all of which must hold. */
  _read(filter: unknown, level: number): PredicateNode[] {
    if (!isObject(filter) || level > MAX_LEVELS) return this.#giveUp()
    return membersOf(filter).flatMap(([name, value]) =>
      name === 'and' || name === 'or' ? this.#list(name, value, level) : this.#column(name, value),
    )
  }

  #giveUp(): PredicateNode[] {
    this._isUsable = false
    return []
  }

  #list(op: 'and' | 'or', filters: unknown, level: number): PredicateNode[] {
    if (!Array.isArray(filters) || filters.length > MAX_TESTS) return this.#giveUp()
    // A filter that tests nothing is left out. Only an empty `or` matches no row.
    const branches = filters.map((filter) => this._read(filter, level + 1)).filter((tests) => tests.length)
    if (op === 'and' || (filters.length && !branches.length)) return branches.flat()
    return [{ op, args: branches.map((args) => ({ op: 'and', args })) }]
  }

  #column(name: string, tests: unknown): PredicateNode[] {
    const type = named(this.#listed, name)
    if (!type) return this.#giveUp()
    this._columns[name] = type
    if (!isObject(tests)) return this.#test(name, type, '=', tests)
    return membersOf(tests).flatMap(([operator, value]) => this.#test(name, type, named(OPERATORS, operator), value))
  }

  #test(column: string, type: ColumnType, op: string | undefined, value: unknown): PredicateNode[] {
    this.#tests++
    if (!op || this.#tests > MAX_TESTS) return this.#giveUp()
    if (value === null && op === '=') return [{ op: 'is null', column }]
    if (value === null && op === '<>') return [{ op: 'is not null', column }]
    const takesList = op.endsWith('in')
    const values = takesList ? value : [value]
    const isValid =
      Array.isArray(values) && values.length <= MAX_VALUES && values.every((one) => fits(this.#engine, type, one))
    if (!isValid || !isDecidable(type, op)) return this.#giveUp()
    // Only the server knows which columns of SQLite hold times.
    const isTime = this.#engine === 'sqlite' && values.some(timeOf)
    const param = `${FILTER_PARAM}v${this.#tests}`
    this._values[param] = value
    const operand = takesList ? { list: param } : { param }
    return [{ op, column, ...operand, ...((op === 'substring' || isTime) && { exact: false }) }]
  }
}

/** The server reads the members of an object in the order of their names. */
const membersOf = (object: Columns) => Object.entries(object).sort(([a], [b]) => (a < b ? -1 : 1))

/** Whether the page can evaluate a comparison. Under a locale it knows which texts are equal. */
function isDecidable({ type, collation }: ColumnType, op: string): boolean {
  if (collation === 'custom') return false
  if (op === 'substring') return type === 'text'
  return collation !== 'locale' || !/^[<>]=?$/.test(op)
}

/** Returns a shape whose condition includes a filter. */
export function filtered(shape: Shape, template: Template, filter: unknown): Shape | undefined {
  if (filter === undefined) return shape
  const engine = shape.order?.engine ?? ''
  const reader = new FilterReader(engine, template?.filter)
  const tests = reader._read(filter, 1)
  if (!reader._isUsable || new TextEncoder().encode(canonical(filter)).length > MAX_BYTES) return undefined
  const { where, params } = shape
  const columns = { ...where?.columns, ...reader._columns }
  const args = where ? [where.where, ...tests] : tests
  return { ...shape, where: { engine, columns, where: { op: 'and', args } }, params: { ...params, ...reader._values } }
}

/** Returns a shape whose order is that of a sort. A sort excludes the input `order`. */
export function sorted(shape: Shape, template: Template, sort: unknown, order: unknown): Shape | undefined {
  if (sort === undefined || canonical(sort) === '[]') return shape
  if (!Array.isArray(sort) || sort.length > MAX_SORTS || (template?.orders && order != null)) return undefined
  const orders: (Order & { readonly following?: Order['keys'] })[] = []
  const keys: OrderKey[] = []
  const isNew = ({ column }: OrderKey) => !keys.some((key) => key.column === column)
  for (const signed of sort) {
    const name = typeof signed === 'string' ? signed.replace(/^-/, '') : ''
    const ascending = named(template?.sort, name)
    const key = (ascending?.following ?? ascending?.keys)?.[0]
    if (!ascending || !key || !isNew(key)) return undefined
    orders.push(ascending)
    const nulls = ascending.nullsLast || key.nulls === 'first' ? 'last' : 'first'
    keys.push(name === signed ? key : { ...key, desc: true, nulls })
  }
  // Each listed order ends with the primary key, which breaks ties.
  const [{ following, ...first }] = orders as [(typeof orders)[0]]
  const descends = following && keys.at(-1)?.desc
  const ties = (following ?? first.keys)
    .filter(isNew)
    .map((key): OrderKey => (descends ? { ...key, desc: true, nulls: 'last' } : key))
  const columns = orders.flatMap(({ columns }) => columns)
  return { ...shape, order: { ...first, columns, keys: [...keys, ...ties] } }
}
