/** Shows optimistic updates in the included rows and the counts of a result. */

import type { Columns } from '../definitions/tx.js'
import { firstKeys, isTemporary } from '../mutation/keys.js'
import type { RelatedShape, WireRow } from '../protocol/frames.js'
import { idOf, rowsIn } from '../query/included.js'
import type { Context, Parent } from './context.js'
import { type Level, nameIn } from './level-index.js'
import { asPending, isPending } from './pending-rows.js'
import { columnsOver, same, sameRows } from './record-set.js'
import { related } from './related.js'

/** Whether two joined rows are equal. Included rows that are one object are not visited. */
export function sameJoined(shape: Level, a: WireRow, b: WireRow): boolean {
  if (a === b) return true
  if (isPending(a) !== isPending(b)) return false
  return shape.columns.every((column) => {
    const include = shape.include?.[column]
    if (!include || !('of' in include)) return same(a[column], b[column])
    const [ours, theirs] = [rowsIn(a[column]), rowsIn(b[column])]
    return ours.length === theirs.length && ours.every((row, i) => sameJoined(include, row, theirs[i] as WireRow))
  })
}

/** The last result for each row, so that an equal result is the same object. */
const joined = /* @__PURE__ */ new WeakMap<WireRow, WireRow>()

/**
 * A row with the writes to its includes, or the row itself if there are none. `held` is the
 * server's row in the same place; a row that a write has put there has none.
 */
export function join(context: Context, shape: Level, row: WireRow, held: WireRow | undefined): WireRow {
  const name = nameIn(shape, row)
  const id = idOf(shape.key, row)
  const change = context._changed(shape.of).get(name)
  const columns: Columns = change ? { ...row, ...columnsOver(shape.key, change, held) } : row
  let next = row
  for (const [member, include] of Object.entries(shape.include ?? {})) {
    const stored = held ?? (isTemporary(id) ? undefined : context._elsewhere(shape, name, member))
    let value: unknown = stored?.[member] ?? (include.kind === 'count' ? 0 : null)
    const parent = { _id: id, _row: columns, _change: change, _stored: stored }
    if ('of' in include) value = included(context, include, parent, value)
    else if (include.counted && (stored || (change && !change._written))) {
      value = context._count(include.counted, parent, stored?.[member] as number | undefined) ?? value
    }
    if (value !== row[member]) next = Object.freeze({ ...next, [member]: value })
  }
  if (change?._pending) next = asPending(next)
  if (next !== row) {
    const last = joined.get(row)
    if (last && sameJoined(shape, last, next)) next = last
    joined.set(row, next)
  }
  const first = isTemporary(id) ? id : context._first(name)
  if (first) firstKeys.set(next, first)
  return next
}

/** The value of a `one` or a `many`, which is `stored` itself if no write changes it. */
function included(context: Context, shape: RelatedShape, parent: Parent, stored: unknown): unknown {
  const before = rowsIn(stored)
  const rows = related(context, shape, parent, before).map(({ _row, _held }) => join(context, shape, _row, _held))
  if (shape.kind === 'one') return rows[0] ?? null
  return stored && sameRows(rows, before) ? stored : Object.freeze(rows)
}
