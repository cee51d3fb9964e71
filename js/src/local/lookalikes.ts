/**
 * Recognizes the row of a sent insert in a page that did not see it arrive, as after a reload. The
 * write lists the rows that had the same values before it was sent, so any other is its own.
 */

import type { Columns } from '../definitions/tx.js'
import { isTemporary, nameOf } from '../mutation/keys.js'
import { resembles, rowsLike, type Unnamed } from './arrivals.js'
import { textsOf } from './new-rows.js'
import type { Shown, Store, Touch } from './store.js'
import type { Update } from './types.js'

/** With more rows than this, the values say too little. */
const MAX_LOOKALIKES = 50

/** Whether a write has made a record that waits for its key. */
export const isUnnamed = ({ id, row, _columns }: Touch): boolean => !!row && !_columns && [id].flat().some(isTemporary)

/** The records of a write that wait for their keys, with the values that its input supplies. */
export function unnamedRecords({ _touched, _write }: Update): Unnamed[] {
  const { sentAt, input, lookalikes, lastError } = _write
  const supplied = new Set(textsOf(input))
  const isSupplied = (value: unknown) => !isTemporary(value) && typeof value !== 'object' && supplied.has(String(value))
  return [..._touched.values()].filter(isUnnamed).map(({ of, id, row }) => ({
    of,
    id,
    row: row as Columns,
    _supplied: Object.keys(row as Columns).filter((column) => isSupplied(row?.[column])),
    _isSent: !!sentAt,
    _lookalikes: lookalikes,
    _hasFailed: !!lastError,
  }))
}

/** The value of `lookalikes` for a write that has not been sent. */
export function lookalikesOf(
  store: Store,
  update: Update,
  written: Iterable<Shown> = [],
): readonly string[] | undefined {
  const { lookalikes: known } = update._write
  const records = unnamedRecords(update)
  const held = records.map((record) => rowsLike(store._results, record)).filter((names) => !!names)
  if (!held.length) return known
  const names = new Set([...(known ?? []), ...held.flat()])
  // Since the write was made, earlier ones may have been applied whose rows no result has yet.
  for (const { of, id, row } of written) {
    if (row && !isTemporary(id) && records.some((one) => one.of === of && resembles(one, row)))
      names.add(nameOf(of, id))
  }
  return names.size > MAX_LOOKALIKES ? undefined : [...names]
}
