import { canonical } from '../query/checksum.js'
import { randomId } from '../socket/id.js'
import { isTemporary, TEMPORARY } from './temporary.js'
import type { Columns, RecordId, RecordRef } from './tx.js'
import { pageWide } from '../held/page.js'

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

/** Puts a value into a map that has the newest 1,000. */
export function keep<T>(map: Map<string, T>, key: string, value: T): void {
  map.set(key, value)
  if (map.size > 1000) map.delete(map.keys().next().value as string)
}

/** A primary key for a record that the database will number. */
export const temporary = (): string => TEMPORARY + randomId()

/** A UUIDv7: it sorts by the time when it was made. */
export function newId(): string {
  const time = Date.now().toString(16).padStart(12, '0')
  const bytes = crypto.getRandomValues(new Uint8Array(10))
  bytes[0] = ((bytes[0] as number) & 15) | 112
  bytes[2] = ((bytes[2] as number) & 63) | 128
  const random = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return [time.slice(0, 8), time.slice(8), random.slice(0, 4), random.slice(4, 8), random.slice(8)].join('-')
}

/** What rows were called before the database gave them a key. */
export const firstKeys = /* @__PURE__ */ pageWide('firstKeys', () => new WeakMap<object, string>())

/** The key of a row's view: the same while the row has a temporary key and after. */
export const keyOf = (row: object): string | number => firstKeys.get(row) ?? ((row as Columns)['id'] as string | number)

/** The same JSON with other texts in the place of some. */
export function renamed<T>(value: T, name: (text: string) => unknown): T {
  if (typeof value === 'string') return name(value) as T
  if (!value || typeof value !== 'object') return value
  if (Array.isArray(value)) return value.map((item) => renamed(item, name)) as T
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, renamed(member, name)])) as T
}

/** The temporary keys in an input. */
export function temporaries(input: unknown): readonly string[] {
  if (input && typeof input === 'object') return Object.values(input).flatMap(temporaries)
  return isTemporary(input) ? [input] : []
}
