import type { Signal, Signals } from './signals.js'

/** The greatest age of data without a working ticket, if the backend keeps up. */
export const POLL_MS = 30_000

/**
 * Fits one query into what a busy backend can serve. Times are those of `performance.now()`.
 *
 * The server paces signals, but not polls, checks and retries. It says over which time its pages
 * must spread those. If 2,000 pages take the backend 200 s, each polls at a random moment within
 * 200 s of an outage's start, and then every 200 s.
 */
export class Pace {
  readonly #signals: Signals
  /** Timers run for this share of their time, which spreads pages and leaves time to respond. */
  #share = 1
  /** It is between 0 and 1, and gives the query its place in the server's spread. */
  #place = 0
  /** The longest spread since the last fetch. A shorter one would make many pages due at once. */
  #longestSpreadMs = 0
  /** The last time at which the data is known to have been current, unless a ticket was working. */
  #currentAt = 0
  #isQueued = false

  constructor(signals: Signals) {
    this.#signals = signals
  }

  /** Whether the server has said that the query waits for its turn, since it last got data. */
  get isQueued(): boolean {
    return this.#isQueued
  }

  /** Whether the backend cannot serve a poll of each page within 30 s. */
  get isStretched(): boolean {
    return this.#periodMs > POLL_MS
  }

  /** The time from the connection's loss, which all pages share, to this query's first poll. */
  get firstPollMs(): number {
    const latestMs = this.timerMs()
    return latestMs - this.#place * Math.min(this.#spreadMs, latestMs)
  }

  /** Returns the time until a poll, or until a check that should come after some time. */
  timerMs(leastMs = 0): number {
    return this.#share * Math.max(leastMs, this.#periodMs)
  }

  /** Returns the time until a retry. All pages may have failed together, so each has its place. */
  retryMs(backoffMs: number): number {
    return Math.min(this.timerMs(), backoffMs + this.#place * this.#spreadMs)
  }

  /** Returns when the data will have been in doubt for 30 s for a busy backend, or Infinity. */
  overdueAt(isPolled: boolean): number {
    if (this.#isQueued) return this.#currentAt + POLL_MS
    const { lostAt, resumedAt } = this.#signals
    const isInDoubt = isPolled || performance.now() < resumedAt
    return isInDoubt && this.isStretched ? Math.max(this.#currentAt, lostAt) + POLL_MS : Infinity
  }

  /** Draws a new place after a fetch. */
  redraw(): void {
    this.#share = 0.82 + 0.13 * Math.random()
    this.#place = Math.random()
    this.#longestSpreadMs = 0
  }

  /** Ends the wait for a turn, because the query has got data at a time, or needs none. */
  noteCurrent(at: number): void {
    this.#currentAt = at
    this.#isQueued = false
  }

  noteSignal(signal: Signal): void {
    if (this.#isQueued) return
    const since = signal.kind === 'queued' ? signal.since : performance.now()
    this.#currentAt = Math.max(this.#currentAt, since)
    this.#isQueued = signal.kind === 'queued'
  }

  /** Keeps the server's present spread until the next fetch, even if it shrinks. */
  noteSpread(): void {
    this.#longestSpreadMs = this.#spreadMs
  }

  get #spreadMs(): number {
    return Math.max(this.#longestSpreadMs, this.#signals.spreadMs)
  }

  /** The time between two polls, and the least between two checks. */
  get #periodMs(): number {
    return Math.max(POLL_MS, this.#spreadMs)
  }
}
