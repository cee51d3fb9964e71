import type { Columns, RecordId } from '../definitions/tx.js'
import { match, type Predicate } from '../match/index.js'
import { parseName } from '../mutation/keys.js'
import type { Results } from './results.js'
import type { StoreTx } from './store.js'

/** The shown records that certainly meet a condition. The server's patch brings the others. */
export function matching(results: Results, tx: StoreTx, of: string, where: Predicate, params: Columns): RecordId[] {
  const indexes = results._sources(of).flatMap(({ _indexes }) => _indexes)
  const names = new Set([
    ...indexes.flatMap((index) => [...index._having([], '[]')]),
    ...tx._written().flatMap((records) => [...records.keys()]),
  ])
  return [...names].map(parseName).flatMap((record) => {
    const row = record.of === of && tx.get(of, record.id)
    return row && match(where, params, row) ? [record.id] : []
  })
}
