/**
 * Translates an expression of TanStack DB into the `filter` of a query.
 *
 * TanStack DB tests the loaded rows again, so a filter may select too many rows, but never too few.
 * It compares text as JavaScript does. A test that the database would decide differently is
 * therefore widened or left out, and the filter is then not exact.
 */
import type { LoadSubsetOptions } from '@tanstack/db'
import type { ColumnType } from '../../match/value.js'
import { searchTexts } from './search.js'

export type Expression = NonNullable<LoadSubsetOptions['where']>
export type AnyFilter = Readonly<Record<string, unknown>>

/** The server takes this many values in one list. */
const MAX_LIST = 64
const MAX_TESTS = 16
const MAX_LEVELS = 3
/** The server takes an input of 16 KiB, of which this much is left to the filter. */
const MAX_BYTES = 12_000
const EVERYTHING: AnyFilter = {}
const NOTHING: AnyFilter = { or: [] }

type Range = 'lt' | 'lte' | 'gt' | 'gte'
const NEGATED = { lt: 'gte', lte: 'gt', gt: 'lte', gte: 'lt' } as const
export const MIRRORED = { lt: 'gt', lte: 'gte', gt: 'lt', gte: 'lte' } as const

const TEXT_TYPES = ['text', 'dynamic', 'uuid', 'date', 'timestamp', 'timestamptz']

/** Whether the database and the operator `<` agree on which values of a column precede a text. */
export function ordersAsJavaScript({ type, collation = 'c' }: ColumnType, text: string): boolean {
  // UTF-16 puts these characters after those with surrogates, and UTF-8 puts them before.
  const dependsOnEncoding = /[\u{e000}-\u{10ffff}]/u.test(text)
  return TEXT_TYPES.includes(type) && ['c', 'c.utf8'].includes(collation) && !dependsOnEncoding
}

/** Whether the database takes different texts for equal, such as `A` and `a`, or 1.0 and 1.00. */
function hasLooseEquality({ type, collation = 'c', loose = false }: ColumnType): boolean {
  if (loose) return true
  return ['numeric', 'opaque'].includes(type) || ['nocase', 'rtrim', 'custom'].includes(collation)
}

/** Returns the name of the column that an expression is, if it is one. */
export function columnOf(expression: Expression | undefined): string | undefined {
  return expression?.type === 'ref' && expression.path.length === 1 ? expression.path[0] : undefined
}

/** Joins filters with AND. They share one object where they can, because levels are limited. */
export function allOf(filters: readonly AnyFilter[]): AnyFilter {
  const members = new Map<string, unknown>()
  const others: unknown[] = []
  for (const [name, test] of filters.flatMap((filter) => Object.entries(filter))) {
    if (test === undefined) continue
    if (name === 'and') others.push(...(test as unknown[]))
    else if (members.has(name)) others.push({ [name]: test })
    else members.set(name, test)
  }
  if (others.length) members.set('and', others)
  return Object.fromEntries(members)
}

/** Joins filters with OR. */
function anyOf(filters: readonly AnyFilter[]): AnyFilter {
  // The server would leave such a filter out of an `or`.
  if (filters.some((filter) => !Object.keys(filter).length)) return EVERYTHING
  const branches = filters.flatMap((filter) => {
    const { or, ...others } = filter
    return or && !Object.keys(others).length ? (or as AnyFilter[]) : [filter]
  })
  return branches.length === 1 ? (branches[0] as AnyFilter) : { or: branches }
}

/** Counts the tests of a filter. One with too many levels counts as endless. */
function testsOf(filter: AnyFilter, level: number): number {
  if (level > MAX_LEVELS) return Number.POSITIVE_INFINITY
  let count = 0
  for (const test of Object.values(filter)) {
    if (Array.isArray(test)) for (const branch of test) count += testsOf(branch, level + 1)
    else count += Object.keys(typeof test === 'object' && test ? test : { test }).length
  }
  return count
}

/** Whether a filter is within the bounds of the server. */
export function fits(filter: AnyFilter): boolean {
  return testsOf(filter, 1) <= MAX_TESTS && new TextEncoder().encode(JSON.stringify(filter)).length <= MAX_BYTES
}

function describe(expression: Expression): string {
  if (expression.type === 'ref') return expression.path.join('.')
  if (expression.type === 'func') return `${expression.name}(${expression.args.map(describe).join(', ')})`
  return typeof expression.value === 'string' ? JSON.stringify(expression.value) : String(expression.value)
}

function untranslatable(expression: Expression): Error {
  return new Error(
    `tidewire: cannot load ${describe(expression)} on demand: a filter compares a column with strings, numbers or ` +
      'booleans by eq, gt, gte, lt, lte, inArray, isNull, like or ilike, and joins tests by and, or and not',
  )
}

const isScalar = (value: unknown) => typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)

/** The filter for one expression. The constructor throws if there is none. */
export class Translation {
  readonly filter: AnyFilter
  /** The filter selects only rows that pass the expression. */
  isExact = true
  readonly #types: ReadonlyMap<string, ColumnType>
  readonly #spellings: number

  /**
   * A column that `types` lacks is taken to compare as in JavaScript. A search has at most as many
   * tests as `spellings`.
   */
  constructor(where: Expression | undefined, types: ReadonlyMap<string, ColumnType>, spellings: number) {
    this.#types = types
    this.#spellings = spellings
    this.filter = where ? this.#translate(where, true) : EVERYTHING
  }

  /** Selects the rows for which an expression has an outcome. A test of NULL has neither. */
  #translate(expression: Expression, outcome: boolean): AnyFilter {
    if (expression.type === 'val') return expression.value === outcome ? EVERYTHING : NOTHING
    const flag = columnOf(expression)
    if (flag !== undefined) return { [flag]: outcome }
    if (expression.type === 'ref') throw untranslatable(expression)

    const { name, args } = expression
    if (name === 'not') return this.#translate(args[0] as Expression, !outcome)
    if (name === 'and' || name === 'or') {
      const parts = args.map((part) => this.#translate(part, outcome))
      return (name === 'and') === outcome ? allOf(parts) : anyOf(parts)
    }
    const isMirrored = args[0]?.type === 'val'
    const [subject, operand] = isMirrored ? [args[1], args[0]] : args
    const column = columnOf(subject)
    if (column === undefined) throw untranslatable(expression)
    if (name === 'isNull') return { [column]: outcome ? null : { not: null } }
    if (name === 'isUndefined') return outcome ? NOTHING : EVERYTHING
    if (operand?.type !== 'val') throw untranslatable(expression)

    const value: unknown = operand.value
    if (value === null || value === undefined) return NOTHING
    if (name === 'in' && !isMirrored && Array.isArray(value)) {
      const values = value.filter((item) => item !== null && item !== undefined)
      if (values.every(isScalar)) return this.#among(column, values, outcome)
    } else if (name === 'eq' && isScalar(value)) {
      return this.#among(column, [value], outcome)
    } else if (name in NEGATED && isScalar(value)) {
      const range = isMirrored ? MIRRORED[name as Range] : (name as Range)
      return this.#range(column, outcome ? range : NEGATED[range], value)
    } else if ((name === 'like' || name === 'ilike') && !isMirrored && typeof value === 'string') {
      return outcome ? this.#like(column, value, name) : this.#widened(EVERYTHING)
    }
    throw untranslatable(expression)
  }

  #widened(filter: AnyFilter): AnyFilter {
    this.isExact = false
    return filter
  }

  #among(column: string, given: readonly unknown[], outcome: boolean): AnyFilter {
    const values = [...new Set(given)].sort()
    if (!values.length) return outcome ? NOTHING : { [column]: { not: null } }
    const tests: AnyFilter[] = []
    for (let start = 0; start < values.length; start += MAX_LIST) {
      const list = values.slice(start, start + MAX_LIST)
      if (list.length === 1) tests.push({ [column]: outcome ? list[0] : { not: list[0] } })
      else tests.push({ [column]: outcome ? { in: list } : { notIn: list } })
    }
    const type = this.#types.get(column)
    if (type && hasLooseEquality(type)) return this.#widened(outcome ? anyOf(tests) : EVERYTHING)
    return outcome ? anyOf(tests) : allOf(tests)
  }

  #range(column: string, operator: Range, value: unknown): AnyFilter {
    const type = this.#types.get(column)
    if (typeof value === 'string' && type && !ordersAsJavaScript(type, value)) return this.#widened(EVERYTHING)
    return { [column]: { [operator]: value } }
  }

  #like(column: string, pattern: string, name: 'like' | 'ilike'): AnyFilter {
    const ignoresCase = name === 'ilike'
    const type = this.#types.get(column)
    const texts = searchTexts(pattern, { ignoresCase, type, most: this.#spellings })
    const filter = anyOf(texts.map((text) => ({ [column]: text ? { contains: text } : { not: null } })))
    const isWhole = texts.some((text) => pattern === `%${text}%`) && !/[σςΣ]/.test(pattern)
    return ignoresCase && isWhole && !type?.loose ? filter : this.#widened(filter)
  }
}
