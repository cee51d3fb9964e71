/** Compares values that the database may spell in another way than the page. */

import type { Columns } from '../definitions/tx.js'
import { timeOf } from '../match/time.js'

/** A text that is equal for equal values, however a time with a zone is spelled. */
export function comparable(value: unknown): string {
  const time = timeOf(value)
  return time?._hasZone ? `${time._second} ${time._fraction}` : String(value)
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
