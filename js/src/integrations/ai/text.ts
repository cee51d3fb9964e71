/** Providers and `jsonb` columns reject half of a surrogate pair, as `slice` can leave it. */
const LONE_SURROGATE = /\p{Surrogate}/gu
const REPLACEMENT = '\ufffd'

function mapTexts(value: unknown, map: (text: string) => string): unknown {
  if (typeof value === 'string') return map(value)
  if (Array.isArray(value)) return value.map((item) => mapTexts(item, map))
  // An application's own storage may return other objects, such as dates.
  if (Object.prototype.toString.call(value) !== '[object Object]') return value
  return Object.fromEntries(Object.entries(value as object).map(([name, member]) => [map(name), mapTexts(member, map)]))
}

/** Returns a deep copy of a JSON value in which all text is valid Unicode. */
export const wellFormed = <T>(value: T): T => mapTexts(value, (text) => text.replace(LONE_SURROGATE, REPLACEMENT)) as T

/** Returns a deep copy of a JSON value without the character U+0000, which `jsonb` rejects. */
export const withoutNul = <T>(value: T): T => mapTexts(value, (text) => text.replaceAll('\0', REPLACEMENT)) as T

/** Returns the beginning of a text. */
export const clip = (text: string, length = 1000): string => wellFormed(text.slice(0, length))
