import { TidewireError } from '../util/error.js'
import { encodeJSON } from '../util/json.js'
import type { DataBusTransport } from './transport.js'

/**
 * A copy of data as transport sends it: what the caller does to the original from now on changes
 * nothing. Throws DATA_INVALID, with the path of the value at fault, for data that cannot be copied
 * to another tab: a function, a symbol, a Proxy, a node of the document. In every mode, so that
 * what works in one tab works in two.
 */
export function copyData(data: unknown, transport: Pick<DataBusTransport, 'encode'>): unknown {
  try {
    const copy = structuredClone(data)
    if (!transport.encode) return copy
  } catch {
    throw new TidewireError('DATA_INVALID', { cause: `${unclonable(data, 'data')} cannot be copied to another tab` })
  }
  return transport.encode(data)
}

/**
 * Data as it is after a way as JSON. Throws DATA_INVALID for what has no JSON form, and for bytes
 * and collections, of which JSON would keep nothing that a receiver can use.
 */
export function throughJSON(data: unknown): unknown {
  const check = (key: string, value: unknown) => {
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof Map || value instanceof Set) {
      throw new TypeError(`${key || 'data'} is of type ${value.constructor.name}, which JSON does not have`)
    }
    return value
  }
  return JSON.parse(encodeJSON(data, check))
}

function unclonable(value: unknown, path: string): string | undefined {
  try {
    structuredClone(value)
    return undefined
  } catch {
    // The first part at fault, or the whole if it has no such part.
    const parts = value && typeof value === 'object' ? Object.entries(value) : []
    for (const [key, part] of parts) {
      const found = unclonable(part, Array.isArray(value) ? `${path}[${key}]` : `${path}.${key}`)
      if (found) return found
    }
    return path
  }
}
