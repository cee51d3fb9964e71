import type { Columns, RecordId } from '../definitions/tx.js'
import { timeOf } from '../match/time.js'
import { parseName } from '../mutation/keys.js'
import { joinKey } from './record-set.js'
import type { Results } from './results.js'
import { comparable } from './spelling.js'
import type { StoreTx } from './store.js'

/**
 * Finds the shown record that has the values of a unique key. Undefined: there is none. Null: there
 * may be one, in a query that lacks some of the key's columns.
 */
export function findUnique(results: Results, tx: StoreTx, of: string, values: Columns): RecordId | null | undefined {
  const columns = Object.keys(values)
  // SQLite stores a time as the text that it was given.
  const isText = results._sources(of).some(({ _query }) => _query._shape?.order?.engine === 'sqlite')
  const textOf = isText ? String : comparable
  const matches = (row: Columns, among = columns) =>
    among.every((column) => textOf(row[column]) === textOf(values[column]))
  let unsure = false
  for (const index of results._sources(of).flatMap(({ _indexes }) => _indexes)) {
    const shown = columns.filter((column) => index._level.columns.includes(column))
    const indexed = shown.filter((column) => isText || !timeOf(values[column])?._hasZone)
    for (const name of index._having(indexed, joinKey(values, indexed) ?? '')) {
      if (!matches(index._get(name) ?? {}, shown)) continue
      const { id } = parseName(name)
      const row = tx.get(of, id)
      if (row && matches(row)) return id
      if (row && columns.some((column) => !(column in row))) unsure = true
    }
  }
  for (const records of tx._written()) {
    for (const record of records.values()) {
      if (record.of === of && record.row && matches(record.row) && tx.get(of, record.id)) return record.id
    }
  }
  return unsure ? null : undefined
}
