import { Pace } from './pace.js'
import { NO_TICKET, type Signal, type Signals, type Ticket } from './signals.js'
import type { Action, Query } from './tanstack.js'

/**
 * What is known about a query's data:
 *
 *   any      → current     a fetch ends with tickets
 *   any      → unfollowed  a fetch ends without one, as when the endpoint rejects it
 *   current  → outdated    a ticket is signalled
 *
 * A cancelled fetch leaves the data, and so the state. So an outdated query is refetched again.
 */
type State =
  | { readonly kind: 'unfollowed' }
  | { readonly kind: 'current'; readonly tickets: readonly Ticket[] }
  | { readonly kind: 'outdated'; readonly dueAt: number }

/** One fetch of a query, with all its requests and retries. */
export interface Attempt {
  readonly tickets: Ticket[]
  /** Whether any request has got a response. */
  answered: boolean
  /** Whether a request has failed in a way that may pass. */
  interrupted: boolean
  /** Whether a request could also have been another query's. */
  guessed: boolean
}

/** Follows one query: collects its tickets, and subscribes to them while the query is active. */
export class Follower {
  readonly query: Query
  /** The fetch in progress. */
  attempt: Attempt | undefined
  /** Whether the tickets could be those of other queries too. */
  guessed = false

  readonly #signals: Signals
  readonly #pace: Pace
  readonly #onOutdated: () => void
  #state: State = { kind: 'unfollowed' }
  #cancels: (() => void)[] = []
  /** The data from before the refetch in progress. */
  #before: { readonly data: unknown } | undefined

  constructor(query: Query, signals: Signals, intervalMs: number, onOutdated: () => void) {
    this.query = query
    this.#signals = signals
    this.#pace = new Pace(intervalMs)
    this.#onOutdated = onOutdated
  }

  /** When the query should refetch. It is infinite while there is no reason, or it cannot. */
  get dueAt(): number {
    if (this.#state.kind !== 'outdated') return Infinity
    // TanStack Query ignores an invalidation during a fetch, or else cancels the fetch.
    return this.query.state.fetchStatus === 'idle' && this.query.isActive() ? this.#state.dueAt : Infinity
  }

  get isOutdated(): boolean {
    return this.#state.kind === 'outdated'
  }

  /** Handles any event of the query. Only a change of its state has an action. */
  update(action: Action | undefined): void {
    if (action?.type === 'fetch') this.attempt = { tickets: [], answered: false, interrupted: false, guessed: false }
    else if (action && this.attempt && this.query.state.fetchStatus === 'idle') this.#finish(this.attempt, action)
    if (this.query.isActive()) this.#subscribe()
    else this.unsubscribe()
  }

  /** Starts a refetch by calling `invalidate`. */
  refetch(invalidate: () => void): void {
    this.#pace.started()
    this.#state = { kind: 'outdated', dueAt: this.#pace.nextAt }
    this.#before = { data: this.query.state.data }
    invalidate()
    // TanStack Query never refetches a query with `staleTime: 'static'`.
    if (!this.attempt) this.#state = { kind: 'unfollowed' }
  }

  unsubscribe(): void {
    for (const cancel of this.#cancels.splice(0)) cancel()
  }

  #finish(attempt: Attempt, action: Action): void {
    const { data, fetchMeta } = this.query.state
    const before = this.#before
    this.attempt = undefined
    this.#before = undefined
    if (isCancellation(action)) return
    if (before) this.#pace.answered(data === before.data ? 'unchanged' : 'changed')
    this.guessed = attempt.guessed

    const state = this.#state
    const tickets = [...attempt.tickets]
    const mayPass = attempt.interrupted || (action.type === 'error' && !attempt.answered)
    if (mayPass && state.kind !== 'unfollowed') tickets.push({ ticket: NO_TICKET })
    if (fetchMeta?.fetchMore) {
      // The earlier pages of an infinite query are as they were.
      if (state.kind === 'outdated') return
      if (state.kind === 'current') tickets.push(...state.tickets)
    }
    this.unsubscribe()
    this.#state = tickets.length ? { kind: 'current', tickets } : { kind: 'unfollowed' }
  }

  #subscribe(): void {
    if (this.#state.kind !== 'current' || this.#cancels.length) return
    this.#cancels = this.#state.tickets.map((ticket) => this.#signals.wait(ticket, (signal) => this.#outdate(signal)))
  }

  #outdate(signal: Signal): void {
    this.unsubscribe()
    this.#state = { kind: 'outdated', dueAt: this.#pace.signalled(signal) }
    this.#onOutdated()
  }
}

/** Versions of TanStack Query report a cancellation as a restored state, or as a marked error. */
function isCancellation({ type, error }: Action): boolean {
  if (type !== 'error') return type !== 'success'
  const { revert, silent } = Object(error)
  return Boolean(revert || silent)
}
