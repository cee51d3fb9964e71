/** Recognizes the subsets that ask for a list of keys, as a join of TanStack DB does. */
import type { Expression } from './filter.js'

/** An expression of the form `inArray(column, keys) AND rest`. */
export interface KeyList {
  readonly keys: readonly unknown[]
  /** It is equal for expressions that differ only in their keys. */
  readonly name: string
  /** Returns the expression with other keys. */
  with(keys: readonly unknown[]): Expression
}

function conjunctsOf(expression: Expression): Expression[] {
  return expression.type === 'func' && expression.name === 'and' ? expression.args.flatMap(conjunctsOf) : [expression]
}

function keysOf(test: Expression): readonly unknown[] {
  const list = test.type === 'func' && test.name === 'in' ? test.args[1] : undefined
  return list?.type === 'val' && Array.isArray(list.value) ? list.value : []
}

/** Returns the longest list of keys that an expression requires, if it has one. */
export function keyListOf(where: Expression | undefined): KeyList | undefined {
  const [test, ...rest] = where ? conjunctsOf(where).sort((a, b) => keysOf(b).length - keysOf(a).length) : []
  if (test?.type !== 'func' || !keysOf(test).length) return undefined
  const column = test.args[0]
  const withKeys = (value: readonly unknown[]) => ({ ...test, args: [column, { type: 'val', value }] })
  return {
    keys: keysOf(test),
    name: JSON.stringify([column, rest], (_, value) => (typeof value === 'bigint' ? `${value}` : value)),
    with: (keys) => ({ type: 'func', name: 'and', args: [withKeys(keys), ...rest] }) as Expression,
  }
}

/** The newest keys have a batch of their own, until there are this many of them. */
const NEWEST_KEYS = 16

/** Splits keys into batches, so that a further key seldom changes a large one. */
export function batchesOf(keys: readonly unknown[], size: number): unknown[][] {
  const batches: unknown[][] = []
  for (let start = 0; start < keys.length; start += size) batches.push(keys.slice(start, start + size))
  const last = batches.at(-1) ?? []
  const newest = last.length % NEWEST_KEYS
  if (last.length > NEWEST_KEYS && newest) batches.push(last.splice(-newest))
  return batches
}
