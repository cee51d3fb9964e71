import type { Code } from './codes.js'
import { TidewireError } from './error.js'

/** JSON of value. Throws DATA_INVALID for what has none: undefined, functions, cycles, bigint. */
export function encodeJSON(value: unknown, replace?: (key: string, value: unknown) => unknown): string {
  let cause = 'it has no JSON form'
  try {
    const json = JSON.stringify(value, replace) as string | undefined
    if (json) return json
  } catch (error) {
    cause = String(error)
  }
  throw new TidewireError('DATA_INVALID', { cause })
}

/** A replacer for the JSON of an input. It writes a bigint as text, which keeps every digit. */
export const bigintAsText = (_: string, value: unknown): unknown =>
  typeof value === 'bigint' ? String(value) : value

/** JSON of the input of a query or a mutation. Throws DATA_INVALID. */
export const encodeInput = (input: unknown): string => encodeJSON(input, bigintAsText)

/** Returns the bytes of text in UTF-8. Throws code if there are more than limit. */
export function checkSize(text: string, limit: number, code: Code): number {
  const bytes = new TextEncoder().encode(text).length
  if (bytes > limit) throw new TidewireError(code, { cause: `${bytes} bytes, more than ${limit}` })
  return bytes
}
