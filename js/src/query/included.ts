import type { Shape, WireRow } from '../protocol/frames.js'
import { canonical } from '../util/checksum.js'
import type { List } from './list.js'

/** A record that is nested in the rows of a result. */
export interface Included {
  readonly of: string
  readonly id: unknown
  readonly row: WireRow
}

export const idOf = (key: readonly string[], row: WireRow): unknown =>
  key.length > 1 ? key.map((column) => row[column]) : row[key[0] as string]

/** The rows of a `one` or a `many`. */
export const rowsIn = (value: unknown) => (Array.isArray(value) ? value : value ? [value] : []) as readonly WireRow[]

const indexes = /* @__PURE__ */ new WeakMap<List, Map<string, Included>>()

/** The nested records of a result, by `entity:key`. */
export function includedIn(
  list: List | undefined,
  shape: Shape | undefined,
): ReadonlyMap<string, Included> | undefined {
  if (!list || !shape?.include) return undefined
  if (indexes.has(list)) return indexes.get(list)
  const index = new Map<string, Included>()
  function visit(rows: readonly WireRow[], includes: Shape['include']): void {
    for (const [member, include] of Object.entries(includes ?? {})) {
      if (!('of' in include)) continue
      const nested = rows.flatMap((row) => rowsIn(row[member]))
      for (const row of nested) {
        const id = idOf(include.key, row)
        const name = `${include.of}:${canonical(id)}`
        index.set(name, { of: include.of, id, row: { ...index.get(name)?.row, ...row } })
      }
      visit(nested, include.include)
    }
  }
  visit(list._rows, shape.include)
  indexes.set(list, index)
  return index
}
