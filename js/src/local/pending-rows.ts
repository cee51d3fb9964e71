import { orm } from '../mutation/orm-hooks.js'
import type { WireRow } from '../protocol/frames.js'
import { pageWide } from '../util/page.js'
import { cached } from './record-set.js'

// The mark is kept outside the rows, so that it never reaches JSON or the input of a write.
const marked = /* @__PURE__ */ pageWide('pendingRows', () => new WeakSet<object>())
const copies = /* @__PURE__ */ new WeakMap<WireRow, WireRow>()

/** Whether a row of a query has a write that waits for its response. */
export const isPending = (row: object): boolean => marked.has(orm._origin?.(row) ?? row)

/** A row as it is while it has a pending write: another object, so that its view is redrawn. */
export function asPending(row: WireRow): WireRow {
  const copy = cached(copies, row, () => Object.freeze({ ...row }))
  marked.add(copy)
  return copy
}
