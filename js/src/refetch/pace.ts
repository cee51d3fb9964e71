import type { Signal } from './signals.js'

/** The least time between the starts of two refetches, unless the application chooses another. */
export const INTERVAL_MS = 1000
/** Signals of one commit arrive within this time. */
const GATHER_MS = 20
/** From this many unchanged answers in a row, each doubles the interval. */
const UNCHANGED_ANSWERS = 3
const MAX_UNCHANGED_MS = 5000
const MAX_BACKOFF_MS = 30_000

/** Returns how long to wait after so many earlier tries that brought no usable ticket. */
export const backoffMs = (failures: number): number => Math.min(MAX_BACKOFF_MS, INTERVAL_MS * 2 ** failures)

/** Decides when one query may refetch. Times are those of `performance.now()`. */
export class Pace {
  readonly #intervalMs: number
  #startedAt = -Infinity
  #unchanged = 0
  #failures = 0

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs
  }

  /** The earliest start of the next refetch. */
  get nextAt(): number {
    const slowed = this.#intervalMs * 2 ** Math.max(0, this.#unchanged - UNCHANGED_ANSWERS + 1)
    return this.#startedAt + Math.max(this.#intervalMs, Math.min(MAX_UNCHANGED_MS, slowed))
  }

  /** Records a signal, and returns when its refetch is due. */
  signalled(signal: Signal): number {
    const delay = signal === 'changed' ? GATHER_MS : backoffMs(this.#failures)
    this.#failures = signal === 'changed' ? 0 : this.#failures + 1
    return Math.max(this.nextAt, performance.now() + delay)
  }

  started(): void {
    const wasQuiet = performance.now() > this.nextAt + MAX_UNCHANGED_MS
    if (wasQuiet) this.#unchanged = 0
    this.#startedAt = performance.now()
  }

  answered(answer: 'changed' | 'unchanged'): void {
    this.#unchanged = answer === 'changed' ? 0 : this.#unchanged + 1
  }
}
