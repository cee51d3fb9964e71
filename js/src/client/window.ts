/** Where the window of a paginated query stands, and where it goes next. */
import type { AnyRow } from '../definitions/definitions.js'
import type { SharedQuery } from '../query/shared-query.js'

/** The inputs that choose a window. Its rows come in reverse order if `reverse` is set. */
export interface Position {
  readonly limit?: number | undefined
  readonly from?: AnyRow | undefined
  readonly reverse?: boolean | undefined
}

/** An input has at most 16 KiB, and a character of a cursor may take three bytes. */
const MAX_CURSOR = 4096

export const positionOf = (query: SharedQuery) => (query._input ?? {}) as Position

/** The number of rows in a window. The server sends one more if there is one. */
export const sizeOf = ({ _shape, _window }: SharedQuery) => (_shape?.page ? (_shape.limit as number) - 1 : _window)

/** Whether two windows begin at the same row and have the same direction. */
export const samePlace = (a: Position, b: Position) =>
  !a.reverse === !b.reverse && JSON.stringify(a.from) === JSON.stringify(b.from)

/** What a window shows of the rows that the server has sent, and whether it can move. */
export function viewOf<Row>(sent: readonly Row[], size: number | undefined, { from, reverse }: Position) {
  const rows = sent.slice(0, size)
  const ahead = sent.length > rows.length
  if (reverse) return { rows: rows.reverse(), hasMore: !!from, hasPrevious: ahead }
  return { rows, hasMore: ahead, hasPrevious: !!from }
}

/** The sort values of a row. Before the order is known, the row is taken to have only these. */
export function cursorOf(query: SharedQuery, row: AnyRow): AnyRow {
  const entries = query._shape?.order?.keys.map(({ column, include }) => {
    if (!include) return [column, row[column]]
    return [column, (row[include] as AnyRow | null)?.[column.slice(include.length + 1)] ?? null]
  })
  return entries ? Object.fromEntries(entries) : row
}

/**
 * The cursor of the row at an index, or of the nearest before it that fits into an input. It is
 * taken from the rows of the server, because an optimistic row may lack its key.
 */
export function cursorAt(query: SharedQuery, index: number): AnyRow | undefined {
  const cursors = query._list?._rows.slice(0, index + 1).map((row) => cursorOf(query, row)) ?? []
  const short = cursors.filter((cursor, i) => i > 0 && JSON.stringify(cursor).length <= MAX_CURSOR)
  return short.pop() ?? cursors.pop()
}

/**
 * The next window in a direction, with at most `most` rows. A window doubles where it is for as
 * long as it may. After that it moves so that half of the new window is shown already.
 */
export function step(query: SharedQuery, reverse: boolean, most: number): Position {
  const at = positionOf(query)
  const size = sizeOf(query) as number
  const limit = Math.min(2 * size, most)
  const turns = reverse !== !!at.reverse
  if (limit > size && !turns) return { limit, from: at.from, reverse }
  const anchor = turns ? limit >> 1 : size - Math.ceil(limit / 2)
  return { limit, from: cursorAt(query, Math.max(anchor, 1)) ?? at.from, reverse }
}

/** The next size below a limit that the server offers, if there is one. */
export function sizeBelow(query: SharedQuery, limit: number): number | undefined {
  let size = query._shape?.page?.size ?? limit
  if (size >= limit) return undefined
  while (2 * size < limit) size *= 2
  return size
}
