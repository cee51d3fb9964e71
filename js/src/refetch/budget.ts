const MINUTE_MS = 60_000
const DEFAULT_PER_MINUTE = 30
/** A burst may spend the requests of this much time at once. */
const BURST_MS = 20_000
/** The wait after status 429 without `Retry-After`, and the longest one with it. */
const CLOSED_MS = 30_000
const MAX_CLOSED_MS = 60 * MINUTE_MS
const HALVED_MS = 5 * MINUTE_MS

/**
 * Bounds the requests of a page's refetches, so that its user keeps most of a rate limit. It is a
 * token bucket whose level is kept as a time. All times are those of `performance.now()`.
 */
export class Budget {
  #perMinute = DEFAULT_PER_MINUTE
  /** When the bucket will be full again. */
  #fullAt = 0
  #closedUntil = 0
  #halvedUntil = 0

  /** When the next request may start. */
  get readyAt(): number {
    return this.#readyAt(BURST_MS)
  }

  /** When a request may start that has to leave half of the burst to more urgent ones. */
  get spareAt(): number {
    return this.#readyAt(BURST_MS / 2)
  }

  setRate(perMinute: number): void {
    if (!(perMinute > 0)) throw new RangeError(`tidewire: requestsPerMinute must be above 0, not ${perMinute}`)
    this.#perMinute = perMinute
  }

  /** Counts a request. One that was not asked for beforehand delays later ones. */
  spend(): void {
    this.#fullAt = Math.max(this.#fullAt, performance.now()) + this.#costMs
  }

  /** Handles status 429. `retryAfter` is that header: a number of seconds, or a date. */
  close(retryAfter: string | null | undefined): void {
    const now = performance.now()
    const askedMs = Number(retryAfter) * 1000 || Date.parse(retryAfter ?? '') - Date.now()
    const waitMs = askedMs > 0 ? Math.min(askedMs, MAX_CLOSED_MS) : CLOSED_MS
    this.#closedUntil = Math.max(this.#closedUntil, now + waitMs)
    this.#halvedUntil = now + HALVED_MS
  }

  get #costMs(): number {
    const isHalved = performance.now() < this.#halvedUntil
    return (MINUTE_MS / this.#perMinute) * (isHalved ? 2 : 1)
  }

  #readyAt(burstMs: number): number {
    return Math.max(this.#closedUntil, this.#fullAt - Math.max(0, burstMs - this.#costMs))
  }
}
