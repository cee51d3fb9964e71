import type { Columns, RecordId } from '../definitions/tx.js'
import { canonical } from '../util/checksum.js'

/** A record with its shown columns; null if there is none. */
export interface Shown {
  readonly of: string
  readonly id: RecordId
  readonly row: Columns | null
  /** The columns that writes have set. Undefined if one has inserted or deleted the record. */
  readonly _written?: ReadonlySet<string> | undefined
  /** Its rows are marked as having a pending write. */
  readonly _pending?: boolean | undefined
  /** It is not deleted, but may be the row of an insert that waits for its key. */
  readonly _isHidden?: boolean
}

/** A record after one more write. */
export function afterWrite(before: Shown | undefined, write: Shown, pending = !!write._pending): Shown {
  if (!before && !pending) return write
  const { of, id, row, _written: written } = write
  const earlier = before ? before._written : []
  return {
    of,
    id,
    row,
    _written: earlier && written && new Set([...earlier, ...written]),
    _pending: pending || before?._pending,
  }
}

/** Whether writes have set any of some columns of a record. */
export const hasWritten = ({ _written: written }: Shown, columns: readonly (string | undefined)[]): boolean =>
  !written || columns.some((column) => written.has(column as string))

export const sameRows = (a: readonly unknown[], b: readonly unknown[]): boolean => {
  if (a === b || a.length !== b.length) return a === b
  // Engines read the elements of frozen arrays slowly, but copy them fast.
  const [ours, theirs] = [[...a], [...b]]
  for (let i = 0; i < ours.length; i++) if (ours[i] !== theirs[i]) return false
  return true
}

/** Whether two JSON values are the same. */
export const same = (a: unknown, b: unknown): boolean =>
  Object.is(a, b) || (!!a && !!b && typeof a === 'object' && canonical(a) === canonical(b))

/** Whether two rows have the same columns and values. */
export function equal(a: Columns, b: Columns): boolean {
  const columns = Object.keys(a)
  return (
    columns.length === Object.keys(b).length && columns.every((column) => column in b && same(a[column], b[column]))
  )
}

/** The same for rows that may be missing. */
export const unchanged = (a: Columns | undefined, b: Columns | undefined): boolean =>
  a === b || (!!a && !!b && equal(a, b))

const keyColumns = (key: readonly string[], id: RecordId): Columns =>
  Object.fromEntries(key.map((column, i) => [column, key.length > 1 ? (id as readonly unknown[])[i] : id]))

/** Returns a map's value for a key, making it if there is none. */
export function cached<K, V>(
  map: { get(key: K): V | undefined; set(key: K, value: V): unknown },
  key: K,
  make: () => V,
): V {
  let value = map.get(key)
  if (value === undefined) {
    value = make()
    map.set(key, value)
  }
  return value
}

/** Undefined if a column is null or unknown: such a row joins no other. */
export function joinKey(row: Columns, columns: readonly string[]): string | undefined {
  const values = columns.map((column) => row[column] ?? null)
  return values.includes(null) ? undefined : JSON.stringify(values.map(String))
}

const keyedRows = /* @__PURE__ */ new WeakMap<Shown, Columns>()

/** A record's row with its primary key, which an optimistic insert may lack. */
export const keyedRow = (key: readonly string[], record: Shown): Columns | null =>
  record.row && cached(keyedRows, record, () => ({ ...record.row, ...keyColumns(key, record.id) }))

/**
 * A record's columns in a result that has the row `held` of it. Those that no write has set stay
 * the result's own, since the record may have older ones from other results.
 */
export function columnsOver(key: readonly string[], record: Shown, held: Columns | undefined): Columns | null {
  const row = keyedRow(key, record)
  if (!row || !held || !record._written) return row
  const written = [...record._written].map((column) => [column, row[column]])
  return { ...row, ...held, ...Object.fromEntries(written) }
}

/** Records of one entity by name, indexed on demand. It must not change after a lookup. */
export class RecordSet extends Map<string, Shown> {
  readonly #indexes = new Map<string, Map<string | undefined, string[]>>()

  /** The names of the records whose columns equal the parent's, as `on` pairs them. */
  _joining(
    key: readonly string[],
    on: Readonly<Record<string, string>> | undefined,
    parent: Columns,
  ): readonly string[] {
    if (!on || !this.size) return []
    const columns = Object.keys(on)
    const index = cached(this.#indexes, JSON.stringify(columns), () => {
      const index = new Map<string | undefined, string[]>()
      for (const [name, record] of this) {
        const value = joinKey(keyedRow(key, record) ?? {}, columns)
        if (value) cached(index, value, (): string[] => []).push(name)
      }
      return index
    })
    return index.get(joinKey(parent, Object.values(on))) ?? []
  }
}
