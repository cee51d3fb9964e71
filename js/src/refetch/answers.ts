// What a fetch has brought: how far its tickets cover it, and whether its data is new.
import type { Ticket } from './signals.js'

/**
 * How a page learns that the result of a fetch has changed:
 *
 * - `complete`: every response has a ticket.
 * - `streamed`: a response was a stream, and a buffered refetch will get its ticket.
 * - `missing`: a response has none, as after status 403, a POST, or a route without the wrapper.
 * - `failed`: the fetch has failed in a way that may pass.
 * - `unauthorized`: the response has status 401.
 */
export type Coverage = 'complete' | 'streamed' | 'missing' | 'failed' | 'unauthorized'

/** The end of a fetch, with all its requests. */
export interface Outcome {
  readonly coverage: Coverage
  readonly tickets: readonly Ticket[]
  /** The data from before and after the fetch, unless the application does not tell. */
  readonly data?: readonly [before: unknown, after: unknown] | undefined
  /** When the fetch ended, if that is not now. */
  readonly endedAt?: number | undefined
}

/** The parts of a `Response` that decide about later requests. */
export interface Answer {
  readonly status: number
  readonly headers?: { get?(name: string): string | null } | undefined
}

/** Returns the coverage of a response without a ticket. Status 0 stands for a network error. */
export function coverageOf(status: number): Coverage {
  if (status === 401) return 'unauthorized'
  return status >= 500 || [0, 408, 429].includes(status) ? 'failed' : 'missing'
}

/** Returns data as JSON, in which dates are equal by value. Cyclic data has no such form. */
export function toJson(data: unknown): string | undefined {
  try {
    return JSON.stringify(data, (_, value) => (typeof value === 'bigint' ? String(value) : value))
  } catch {
    return undefined
  }
}

/** Reports whether a fetch has brought other data, or returns undefined if that is unknown. */
export function hasChanged({ data }: Outcome): boolean | undefined {
  return data && data[0] !== data[1] && toJson(data[0]) !== toJson(data[1])
}
