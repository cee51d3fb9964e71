/** Compares values that the database may spell in another way than the page. */
import type { Columns } from '../write/tx.js'

const INSTANT = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d)?)(\.\d+)?(Z|[+-]\d\d:\d\d)$/

/** Whether a value is a time with a zone, which the database may spell in another way. */
export const isInstant = (value: unknown): boolean => INSTANT.test(String(value))

/** A text that is equal for equal values. `Date` alone would lose the microseconds. */
export function comparable(value: unknown): string {
  const [, date, time, fraction = 0, zone] = INSTANT.exec(String(value)) ?? []
  return date ? `${Date.parse(`${date}T${time}${zone}`)} ${Number(fraction)}` : String(value)
}

/** A text of some columns that ignores case, outer spaces and the spelling of numbers and times. */
export const looseKey = (row: Columns, columns: readonly string[]): string =>
  columns
    .map((column) => row[column])
    .map((value) => (Number.isNaN(Number(value)) ? comparable(value).trim().toLowerCase() : Number(value)))
    .join()
