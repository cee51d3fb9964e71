/** Lets optimistic updates take the 64-bit integers of drivers and ORMs. */
import type { Columns, GivenId, RecordId, Tx } from '../definitions/tx.js'

/** Returns a bigint as rows have it: as a number, or as text if a number cannot hold it. */
function plain(value: unknown): unknown {
  if (typeof value !== 'bigint') return value
  return Number.isSafeInteger(Number(value)) ? Number(value) : String(value)
}

const plainRow = (row: object): Columns =>
  Object.fromEntries(Object.entries(row).map(([column, value]) => [column, plain(value)]))

const isDigits = (part: unknown): part is string => typeof part === 'string' && /^-?\d+$/.test(part)

/**
 * Returns a `Tx` that takes a bigint as a key and as a value. The input of a queued write has the
 * bigint as text, so the key `'7'` also finds the record 7.
 */
export function withBigints(tx: Tx): Tx<GivenId> {
  function keyOf(of: string, given: GivenId): RecordId {
    const map = (convert: (part: unknown) => unknown) =>
      (Array.isArray(given) ? given.map(convert) : convert(given)) as RecordId
    const id = map(plain)
    if (![given].flat().some(isDigits) || tx.get(of, id)) return id
    const numeric = map((part) => plain(isDigits(part) ? BigInt(part) : part))
    return tx.get(of, numeric) ? numeric : id
  }
  return {
    ...tx,
    get: (of, id) => tx.get(of, keyOf(of, id)),
    insert: (of, id, row) => tx.insert(of, keyOf(of, id), plainRow(row)),
    update(of, id, change) {
      const isFunction = typeof change === 'function'
      const values = isFunction ? (row: Columns) => plainRow(change(row as never)) : plainRow(change)
      tx.update(of, keyOf(of, id), values)
    },
    delete: (of, id) => tx.delete(of, keyOf(of, id)),
  }
}
