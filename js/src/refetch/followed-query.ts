import { inDevelopment } from '../util/development.js'
import { Attempt, type Exchange, type Refetch } from './attempt.js'
import { waitsForText } from './drafts.js'
import { explain, Follower, type Page, type Reason, type Subject } from './follower.js'
import { type Action, isCancellation, isTimeless, type Query, wantsRetry } from './tanstack.js'

/** What a query needs of the others in its cache. */
export interface Cache {
  /** The refetch that is being started. */
  readonly starting: Refetch | undefined
  /** The query whose `queryFn` is on the call stack. */
  calling: FollowedQuery | undefined
  startAt(query: FollowedQuery, dueAt: number): number
  refetch(leader: FollowedQuery, reason: Reason): void
  /**
   * Returns the same object for all queries whose fetches a response has just ended alike. A query
   * that ends later than those gets none, since it has waited for something else.
   */
  batchOf(exchange: Exchange, result: string): object | undefined
  onState(): void
}

/**
 * Whether a query uses the live `fetch`:
 *
 *   unknown, other   → likely   a request starts during its fetch, and may be another query's
 *   any              → certain  its `queryFn` starts a request, or it has refetched alone with one
 *   unknown, likely  → other    a fetch ends without any response
 *   any              → other    its response is a long stream
 */
type Use = 'unknown' | 'likely' | 'certain' | 'other'

/** The batch of the queries that are shown with data which no request of this page has brought. */
const UNFETCHED = {}

/** Tells a follower about the fetches of one query of TanStack Query. */
export class FollowedQuery implements Subject {
  readonly query: Query
  readonly follower: Follower
  readonly waitsForText = waitsForText
  /** The fetch in progress. */
  attempt: Attempt | undefined
  /** The queries that have the same object here refetch together. */
  batch: object = UNFETCHED
  /** Whether its requests cannot be told from those of other queries. */
  isGuessed = false

  readonly #cache: Cache
  #use: Use = 'unknown'
  /** Whether its `queryFn` has sent a POST, or has done something that is unknown. */
  #mayWrite = false
  #hasFailed = false

  constructor(query: Query, cache: Cache, page: Page, intervalMs: number | undefined) {
    this.query = query
    this.#cache = cache
    this.follower = new Follower(page, this, { intervalMs })
    // No event says when a `queryFn` returns, so the method that calls it is wrapped.
    const { fetch } = query
    query.fetch = (...args) => this.#fetch(() => fetch.apply(query, args), Object(args[1]))
    this.update(undefined)
  }

  get name(): string {
    return this.query.queryHash
  }

  get isRepeatable(): boolean {
    return !(this.#mayWrite && isTimeless(this.query))
  }

  /** Whether it can join the refetch of another query in its batch. */
  get canJoin(): boolean {
    return Number.isFinite(this.follower.due?.at) && this.query.isActive()
  }

  startAt(dueAt: number): number {
    // TanStack Query ignores an invalidation during a fetch, or else cancels the fetch.
    return this.query.state.fetchStatus === 'idle' ? this.#cache.startAt(this, dueAt) : Infinity
  }

  refetch(reason: Reason): void {
    this.#cache.refetch(this, reason)
  }

  onState(): void {
    this.#cache.onState()
  }

  /** Records a request that is this query's, or may be. */
  requested(attempt: Attempt, isCertain: boolean): void {
    attempt.requests++
    if (isCertain) this.#use = 'certain'
    else if (this.#use !== 'certain') this.#use = 'likely'
  }

  /** Handles any event of the query. Only a change of its state has an action. */
  update(action: Action | undefined): void {
    const { query, follower, attempt } = this
    const isIdle = query.state.fetchStatus === 'idle'
    if (action?.type === 'fetch') {
      if (attempt) follower.abandoned()
      this.attempt = new Attempt(this.#cache.starting, query.state.data)
    } else if (action?.type === 'failed' && attempt) {
      attempt.exchanges = []
    } else if (action && attempt && isIdle) {
      this.attempt = undefined
      this.#finish(attempt, action)
    }
    if (!query.isActive()) {
      follower.hide()
      return
    }
    follower.show()
    const isUnfetched = this.#use !== 'other' && !follower.state && isIdle && query.state.data !== undefined
    if (isUnfetched && query.options.queryFn && !isTimeless(query)) follower.lacksTicket()
  }

  #fetch(fetch: () => unknown, { initialPromise }: { readonly initialPromise?: unknown }): unknown {
    const { query, attempt } = this
    const { retry } = query.options
    const { calling, starting } = this.#cache
    // A fetch reads this option as it starts.
    const ownRetry = (failures: number, error: unknown) => this.#mayRetry() && wantsRetry(retry, failures, error)
    if (starting) query.options = { ...query.options, retry: ownRetry }
    this.#cache.calling = this
    try {
      return fetch()
    } finally {
      this.#cache.calling = calling
      if (initialPromise && this.attempt && this.attempt !== attempt) this.attempt.isHydrating = true
      if (starting) query.options = { ...query.options, retry }
    }
  }

  /**
   * Decides about a failed try of a refetch. Only one for a signal is retried. The user has asked
   * for none of them, so the page shows no error for a rate limit, or for a single failed check.
   */
  #mayRetry(): boolean {
    const { attempt } = this
    if (!attempt) return false
    const isLimited = attempt.last?.status === 429
    if (attempt.refetch?.reason === 'signal' && !isLimited) return true
    attempt.isSilenced = isLimited || (attempt.coverage === 'failed' && !this.#hasFailed)
    if (attempt.isSilenced) this.query.cancel({ revert: true })
    return false
  }

  #finish(attempt: Attempt, action: Action): void {
    const { follower, query } = this
    const { last, coverage, tickets } = attempt
    const isRestored = !last && query.options.persister && attempt.dataBefore === undefined
    if (attempt.isHydrating || isRestored || (isCancellation(action) && !attempt.isSilenced)) {
      follower.abandoned()
      return
    }
    // A fetch that succeeds without a response has not waited for any of those requests.
    const isForeign = !last && (this.#use === 'likely' ? action.type === 'success' : this.#use !== 'certain')
    if (isForeign || attempt.isLongStream) {
      this.#use = 'other'
      follower.forget()
      return
    }
    this.isGuessed = attempt.isGuessed
    this.#hasFailed = coverage === 'failed'
    const batch = last && this.#cache.batchOf(last, action.type)
    this.batch = batch ?? {}
    this.#mayWrite = attempt.hasPosted || (!batch && this.#use === 'likely')
    if (!this.isRepeatable && !tickets.length) follower.forget()
    else if (query.state.fetchMeta?.fetchMore) follower.extended({ coverage, tickets })
    else follower.ended({ coverage, tickets, data: [attempt.dataBefore, query.state.data] })
    if (coverage === 'missing' && this.isRepeatable) inDevelopment(() => explainMissing(this, attempt))
  }
}

function explainMissing(subject: Subject, { last, hasPosted, isGuessed, requests }: Attempt): void {
  const mayBeForeign = isGuessed && requests > 1
  if (!last || mayBeForeign) return
  const unwrapped = 'its response has no ticket; is the route wrapped, its pool traced, and the header exposed?'
  if (last.status >= 400) explain(subject, `its response has status ${last.status}`)
  else explain(subject, hasPosted ? 'only GET requests get a ticket' : unwrapped)
}
