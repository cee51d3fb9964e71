/** Reads times in the spellings that the server reads. */

/** It captures the date, the time of day, its fraction, the zone, and the parts of an offset. */
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ]([\d:]+)(\.\d+)? *(Z|UTC|([+-]\d\d)(?::?(\d\d).*)?)?)?$/

export interface Time {
  /** The Unix milliseconds of the whole second. A time without a zone is in UTC. */
  readonly _second: number
  /** The rest, in seconds. `Date` alone would lose the microseconds. */
  readonly _fraction: number
  readonly _hasZone: boolean
}

/** Returns the time that a text spells, if it is one. */
export function timeOf(value: unknown): Time | undefined {
  const parts = TIME.exec(String(value))
  if (!parts) return
  const [, date, clock = '00:00', fraction = 0, zone, hours = '+00', minutes = '00'] = parts
  const _second = Date.parse(`${date}T${clock}${hours}:${minutes}`)
  if (Number.isNaN(_second)) return
  return { _second, _fraction: Number(fraction), _hasZone: !!zone }
}

function formOf(value: unknown): string {
  return String(value).replace(/^[\d-]+[T ]?[\d:.]*/, (text) => text.replace(/\d/g, '0'))
}

/**
 * Orders a value of SQLite and a time by their instants, as the server may. Undefined means that
 * they compare as they are stored: one is no time, or they differ only in digits before the zone.
 */
export function instantOrder(cell: unknown, given: unknown): number | undefined {
  const millisOf = (time?: Time) => (time ? time._second + Math.floor(time._fraction * 1000) : NaN)
  const time = timeOf(given)
  if (!time || formOf(cell) === formOf(given)) return
  const stored = typeof cell === 'number' ? cell * (cell < 1e10 ? 1000 : 1) : millisOf(timeOf(cell))
  return Number.isNaN(stored) ? undefined : Math.sign(stored - millisOf(time))
}
