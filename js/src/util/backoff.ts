/** Bounds of the delay between two dials, in milliseconds. */
export interface BackoffOptions {
  /** The bound of the first delay. Default 250. */
  readonly minMs?: number
  /** The bound that no delay exceeds. Default 4000. */
  readonly maxMs?: number
}

/**
 * Full jitter: a delay drawn evenly from 0 to the bound, which doubles with each failure. When a
 * node dies its clients must not come back at once, and an even spread is the flattest load.
 */
export function createBackoff(random: () => number, { minMs = 250, maxMs = 4000 }: BackoffOptions = {}) {
  const self = {
    _maxMs: maxMs,
    /** Failures in a row. Who had a success sets it to 0. */
    _failures: 0,

    /** Counts one failure and returns the delay after it, in milliseconds. */
    _next(): number {
      return Math.round(random() * Math.min(maxMs, minMs * 2 ** self._failures++))
    },
  }
  return self
}

export type Backoff = ReturnType<typeof createBackoff>
