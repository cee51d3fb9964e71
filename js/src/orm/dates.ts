/** Converts between instants and the server's texts for them. */
import { pageWide } from '../util/page.js'

/** The greatest time of a `Date`, which stands for PostgreSQL's `infinity`. */
export const END_OF_TIME = 8.64e15

/** A `Date` has no microseconds, so its text is kept for cursors, filters and writes. */
const texts = /* @__PURE__ */ pageWide('dateTexts', () => new WeakMap<Date, string>())

/** Returns the milliseconds of a text of the server. */
export function timeOf(text: string): number {
  if (text.endsWith('infinity')) return text.startsWith('-') ? -END_OF_TIME : END_OF_TIME
  return Date.parse(text)
}

/** Returns a `Date` for a text, and any other value as it is. */
export function toDate(value: unknown): unknown {
  if (typeof value !== 'string') return value
  const date = new Date(timeOf(value))
  texts.set(date, value)
  return date
}

/** Returns a time as the server writes it, without trailing zeros, and any other value as it is. */
export function toText(value: unknown): unknown {
  if (typeof value === 'string') return value.replace(/(\.\d*?)0*Z$/, '$1Z').replace('.Z', 'Z')
  if (!(value instanceof Date)) return value
  const time = value.getTime()
  const text = texts.get(value)
  // The application may have changed the date since.
  if (text && Object.is(timeOf(text), time)) return text
  if (Math.abs(time) === END_OF_TIME) return time < 0 ? '-infinity' : 'infinity'
  // JSON would make an invalid date null, which clears a column. The server rejects this text.
  return Number.isNaN(time) ? String(value) : toText(value.toISOString())
}
