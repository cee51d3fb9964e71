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

const INTEGER = /^-?[1-9]\d*(?=(\.0*)?$)/

/** A text of a value that ignores case, outer spaces and the spelling of numbers and times. */
export function loose(value: unknown): string | null {
  if (value === null || value === undefined) return null
  const text = comparable(typeof value === 'boolean' ? Number(value) : value).trim()
  if (!text || Number.isNaN(Number(text))) return text.toLowerCase()
  // A number would round the integers beyond 2^53.
  return INTEGER.exec(text)?.[0] ?? String(Number(text))
}

/** The same for some columns of a row. */
export const looseKey = (row: Columns, columns: readonly string[]): string =>
  JSON.stringify(columns.map((column) => loose(row[column])))
