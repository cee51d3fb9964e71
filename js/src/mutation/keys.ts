import { orm } from './orm-hooks.js'
import { canonical } from '../util/checksum.js'
import { randomId, randomNumbers } from '../util/id.js'
import { isTemporary, TEMPORARY } from './temporary.js'
import type { Columns, RecordId, RecordRef } from '../definitions/tx.js'
import { pageWide } from '../util/page.js'

export { isTemporary }

/** The name of a record whose key is canonical JSON already. */
export const nameOfKey = (of: string, key: string): string => `${of}:${key}`

/** The name of a record. */
export const nameOf = (of: string, id: unknown): string => nameOfKey(of, canonical(id))

/** The record that a name stands for. */
export function parseName(name: string): RecordRef {
  const at = name.indexOf(':')
  const [of, id] = [name.slice(0, at), name.slice(at + 1)]
  try {
    return { of, id: JSON.parse(id) as RecordId }
  } catch {
    return { of, id }
  }
}

/** Puts a value into a map that has the newest 1,000, or some more. */
export function keep<T>(map: Map<string, T>, key: string, value: T, more = 0): void {
  map.set(key, value)
  if (map.size > 1000 + more) map.delete(map.keys().next().value as string)
}

/** Supplies the temporary keys while `withTemporaries` runs. */
let replayed: (() => RecordId) | undefined

/** A primary key for a record that the database will number. */
export const temporary = (): string => (replayed?.() ?? TEMPORARY + randomId()) as string

/**
 * Runs an optimistic update that may call `temporary`. Its nth call returns the nth of `keys` in
 * each run, or the real key once `keyOf` knows it. Missing keys are added.
 */
export function withTemporaries(keys: string[], keyOf: (key: string) => RecordId, run: () => void): void {
  let count = 0
  replayed = () => {
    if (count === keys.length) keys.push(TEMPORARY + randomId())
    return keyOf(keys[count++] as string)
  }
  try {
    run()
  } finally {
    replayed = undefined
  }
}

/** The millisecond of the last id, and its counter. */
let idTime = 0
let idCount = 0

/** A UUIDv7: it sorts by the time when it was made, and by a counter within a millisecond. */
export function newId(): string {
  const now = Date.now()
  const bytes = new Uint8Array(randomNumbers().buffer, 0, 10)
  // A random start keeps ids hard to guess.
  idCount = now === idTime ? idCount + 1 : new DataView(bytes.buffer).getUint16(0)
  idTime = now
  // The counter has the 12 bits after the version and the 6 after the variant.
  bytes.set([112 | ((idCount >> 14) & 15), idCount >> 6, 128 | (idCount & 63)])
  const time = now.toString(16).padStart(12, '0')
  const rest = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return [time.slice(0, 8), time.slice(8), rest.slice(0, 4), rest.slice(4, 8), rest.slice(8)].join('-')
}

/** What rows were called before the database gave them a key. */
export const firstKeys = /* @__PURE__ */ pageWide('firstKeys', () => new WeakMap<object, string>())

/** The key of a row's view: the same while the row has a temporary key and after. */
export const keyOf = (row: object): string | number => firstKeys.get(orm._origin?.(row) ?? row) ?? ((row as Columns)['id'] as string | number)

/** A copy with other texts in the place of some. An instance, such as a date, stays as it is. */
export function renamed<T>(value: T, name: (text: string) => unknown): T {
  if (typeof value === 'string') return name(value) as T
  if (!value || typeof value !== 'object') return value
  if (Array.isArray(value)) return value.map((item) => renamed(item, name)) as T
  const prototype: object | null = Object.getPrototypeOf(value)
  const isInstance = prototype && Object.getPrototypeOf(prototype)
  if (isInstance) return value
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, renamed(member, name)])) as T
}

/** The temporary keys in an input. */
export function temporaries(input: unknown): readonly string[] {
  if (input && typeof input === 'object') return Object.values(input).flatMap(temporaries)
  return isTemporary(input) ? [input] : []
}

/** The input without the temporary key, which the database replaces. */
export function withoutKeys(input: unknown): unknown {
  if (!input || typeof input !== 'object' || Array.isArray(input)) return input
  return Object.fromEntries(Object.entries(input).filter(([, value]) => !isTemporary(value)))
}
