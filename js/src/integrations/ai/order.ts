/**
 * The order of a chat, which the server and the pages agree on.
 *
 * Questions are in the order of their positions, and each reply follows its question. A mutation
 * cannot count positions, so a table that can have plain messages is ordered by time first.
 */
import { questionIdOf } from './rows.js'
import type { OwnColumns, StoredChatRow } from './types.js'

const WITHOUT_ZONE = /^\d{4}-\d\d-\d\d[T ][\d:.]+$/

/** Returns a row's time as the database or the ORM gives it, or undefined without that column. */
export const createdAtOf = (row: StoredChatRow & OwnColumns): unknown =>
  'created_at' in row ? row.created_at : row.createdAt

/** A row whose time is not known yet comes last. */
function timeOf(row: StoredChatRow): number {
  if (!('body' in row)) return 0
  let value = createdAtOf(row) ?? Number.NaN
  // In local time, the hour in which clocks are put back would be out of order.
  if (typeof value === 'string' && WITHOUT_ZONE.test(value)) value = `${value.replace(' ', 'T')}Z`
  const time = new Date(value as string | number | Date).getTime()
  return Number.isNaN(time) ? Number.MAX_SAFE_INTEGER : time
}

const compareTexts = (a: string, b: string) => Number(a > b) - Number(a < b)

/** Returns rows from the oldest to the newest. Questions asked at once have the same position. */
export function inOrder(rows: readonly StoredChatRow[]): StoredChatRow[] {
  const times = new Map(rows.map((row) => [String(row.id), timeOf(row)]))
  const places = rows.map((row) => {
    const id = String(row.id)
    const turn = row.message == null ? id : questionIdOf(id)
    const time = (times.get(turn) ?? times.get(id)) as number
    return { row, id, turn, time, position: Number(row.position ?? 0) }
  })
  places.sort(
    (a, b) => a.time - b.time || a.position - b.position || compareTexts(a.turn, b.turn) || compareTexts(a.id, b.id),
  )
  return places.map(({ row }) => row)
}
