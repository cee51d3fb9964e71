import type { Columns, RecordId } from '../write/tx.js'

/** A record with its shown columns; null if there is none. */
export interface Shown {
  readonly of: string
  readonly id: RecordId
  readonly row: Columns | null
}

export const keyColumns = (key: readonly string[], id: RecordId): Columns =>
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
function joinKey(row: Columns, columns: readonly string[]): string | undefined {
  const values = columns.map((column) => row[column] ?? null)
  return values.includes(null) ? undefined : JSON.stringify(values.map(String))
}

const keyedRows = /* @__PURE__ */ new WeakMap<Shown, Columns>()

/** A record's row with its primary key, which an optimistic insert may lack. */
export const keyedRow = (key: readonly string[], record: Shown): Columns | null =>
  record.row && cached(keyedRows, record, () => ({ ...record.row, ...keyColumns(key, record.id) }))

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
