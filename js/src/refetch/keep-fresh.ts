import { noteSaved } from '../merge/edits.js'
import { inDevelopment, reportMistake } from '../util/development.js'
import { createListeners } from '../util/observable.js'
import { toJson } from './answers.js'
import { type Attempt, type Exchange, MAX_STREAM_MS, type Refetch, STREAMED } from './attempt.js'
import { type Cache, FollowedQuery } from './followed-query.js'
import { GATHER_MS, type Reason, type RefreshState } from './follower.js'
import { type Refresher, type RefreshOptions, refresherOf, type SignalSource } from './refresher.js'
import { NO_TICKET } from './signals.js'
import type { CacheEvent, MutationEvent, Query, QueryClientLike } from './tanstack.js'

type Fetch = (input: RequestInfo | URL, init?: RequestInit) => Promise<Response>

/** A refetch would undo an optimistic update, so it waits this long for pending mutations. */
const MUTATION_WAIT_MS = 5000
/** A slow or retrying query holds up the others for at most this long. */
const TURN_MS = 1000

/** Options of {@link keepFresh}. */
export interface KeepFreshOptions extends RefreshOptions {
  /** The least time between the starts of one query's refetches. Default 1,000. */
  readonly intervalMs?: number | undefined
  /** Sends the requests. Default: the global `fetch`. */
  readonly fetch?: Fetch | undefined
}

/** The result of {@link keepFresh}. Its members work without `this`. */
export interface Freshness {
  /** A `fetch` that keeps a query fresh if the query sends its requests with it. */
  readonly fetch: Fetch
  /** Returns the state of the query with exactly this key, if it is shown and kept fresh. */
  readonly stateOf: (queryKey: readonly unknown[]) => RefreshState | undefined
  /** Calls the listener when a state may have changed. Returns a function that stops it. */
  readonly subscribe: (listener: () => void) => () => void
  /** Ends all subscriptions and refetches. `fetch` then only passes requests on. */
  readonly stop: () => void
}

/** Refetches each query of TanStack Query that uses the returned `fetch`, when its rows change. */
export function keepFresh(
  source: SignalSource,
  queryClient: QueryClientLike,
  options: KeepFreshOptions = {},
): Freshness {
  const cache = new FollowedCache(refresherOf(source, options), queryClient, options)
  return {
    fetch: (input, init) => cache.fetch(input, init),
    stateOf: (queryKey) => cache.stateOf(queryKey),
    subscribe: cache.listeners._on,
    stop: () => cache.stop(),
  }
}

/**
 * Follows each query of a cache, and gives each response to the right ones.
 *
 * Unless a `queryFn` starts a request synchronously, it could be that of any query which is
 * fetching, as when tRPC sends a batch. Such queries refetch together if one response has ended
 * their fetches. Otherwise they take turns, so that each gets a ticket of its own.
 */
class FollowedCache implements Cache {
  readonly listeners = createListeners()
  starting: Refetch | undefined
  calling: FollowedQuery | undefined

  readonly #refresher: Refresher
  readonly #queryClient: QueryClientLike
  readonly #options: KeepFreshOptions
  readonly #queries = new Map<unknown, FollowedQuery>()
  readonly #stops: (() => void)[]
  /** The batches of each response by the result of their queries, for as long as those end. */
  readonly #batches = new WeakMap<Exchange, Record<string, object> | undefined>()
  #turn: { readonly members: readonly FollowedQuery[]; readonly endsAt: number } | undefined
  /** Whether a mutation has begun whose request has not been seen. */
  #expectsWrite = false
  #hasHadQuery = false

  constructor(refresher: Refresher, queryClient: QueryClientLike, options: KeepFreshOptions) {
    this.#refresher = refresher
    this.#queryClient = queryClient
    this.#options = options
    const cache = queryClient.getQueryCache()
    for (const query of cache.getAll()) this.#add(query)
    this.#stops = [
      cache.subscribe((event) => this.#handle(event)),
      queryClient.getMutationCache().subscribe((event) => this.#handleMutation(event)),
    ]
  }

  async fetch(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    const request = input instanceof Request ? input : undefined
    const isRead = (init?.method ?? request?.method ?? 'GET').toUpperCase() === 'GET'
    const attempts = this.#attribute(isRead)
    const refetch = attempts.every(({ refetch }) => refetch) ? attempts[0]?.refetch : undefined
    if (refetch) this.#charge(refetch)
    let sent = init
    if (isRead && attempts.length) {
      const headers = new Headers(init?.headers ?? request?.headers)
      // The user waits for the page's own fetch, so the backend does not hold a stream back.
      headers.set('Tidewire-Live', refetch ? '1' : STREAMED)
      // A response from the browser's cache would have old rows, and an old ticket or none.
      sent = { ...init, headers, cache: 'no-store' }
    }
    const after = this.#refresher.signals.latest
    let response: Response | undefined
    try {
      response = await (this.#options.fetch ?? globalThis.fetch)(input, sent)
      this.#refresher.observe(response)
      return response
    } finally {
      const exchange: Exchange = {
        status: response?.status ?? 0,
        // A batch with status 207 has a rejected part. The others soon try again without that.
        ticket: response?.headers.get('Tidewire-Ticket') || (response?.status === 207 ? NO_TICKET : null),
        isEventStream: /^text\/event-stream/i.test(response?.headers.get('Content-Type') ?? ''),
        after,
        answeredAt: performance.now(),
      }
      for (const attempt of attempts) attempt.add(exchange)
      if (isRead && !this.#hasHadQuery) {
        inDevelopment(() =>
          reportMistake("keepFresh has requests but no query; pass it the QueryClient of the page's provider"),
        )
      }
    }
  }

  stateOf(queryKey: readonly unknown[]): RefreshState | undefined {
    return this.#queries.get(this.#queryClient.getQueryCache().find({ queryKey }))?.follower.state
  }

  stop(): void {
    for (const stop of this.#stops) stop()
    for (const { query } of this.#queries.values()) this.#remove(query)
  }

  startAt(followed: FollowedQuery, dueAt: number): number {
    let at = dueAt + (this.#queryClient.isMutating() ? MUTATION_WAIT_MS : 0)
    const turn = this.#turn
    if (followed.isGuessed && turn?.members.some(({ attempt }) => attempt)) at = Math.max(at, turn.endsAt)
    // The queries of a streamed batch end one by one, and their refetch waits for the last.
    const stream = followed.batch as Partial<Exchange>
    if (stream.ticket !== STREAMED) return at
    const isStreaming = [...this.#queries.values()].some(({ attempt }) => attempt?.last === stream)
    return isStreaming ? Math.max(at, Number(stream.answeredAt) + MAX_STREAM_MS) : at
  }

  refetch(leader: FollowedQuery, reason: Reason): void {
    const isMember = (other: FollowedQuery) => other === leader || (other.batch === leader.batch && other.canJoin)
    const members = [...this.#queries.values()].filter(isMember)
    if (leader.isGuessed) this.#turn = { members, endsAt: performance.now() + TURN_MS }
    for (const { follower } of members) follower.began(reason)
    const predicate = (query: unknown) => members.some((member) => member.query === query)
    this.starting = { reason, requests: 0 }
    try {
      this.#queryClient.invalidateQueries({ predicate }, { cancelRefetch: false })
    } finally {
      this.starting = undefined
    }
    // TanStack Query never refetches a query with `staleTime: 'static'`.
    for (const { attempt, follower } of members) if (!attempt) follower.forget()
  }

  batchOf(exchange: Exchange, result: string): object | undefined {
    if (exchange.ticket === STREAMED) return exchange
    if (!this.#batches.has(exchange)) {
      this.#batches.set(exchange, {})
      setTimeout(() => this.#batches.set(exchange, undefined), GATHER_MS)
    }
    const batches = this.#batches.get(exchange)
    if (!batches) return undefined
    // A batch with a failed query gets no ticket, so the others go on without that query.
    batches[result] ??= {}
    return batches[result]
  }

  onState(): void {
    this.listeners._emit()
  }

  /** Returns the fetches to which a request that starts now belongs, and marks them. */
  #attribute(isRead: boolean): Attempt[] {
    const owners = this.calling ? [this.calling] : this.#guess(isRead)
    const attempts: Attempt[] = []
    for (const owner of owners) {
      const { attempt } = owner
      if (!attempt) continue
      owner.requested(attempt, owner === this.calling || (owners.length === 1 && !!attempt.refetch))
      attempt.isGuessed ||= !this.calling
      attempt.hasPosted ||= !isRead
      attempts.push(attempt)
    }
    return attempts
  }

  /** Returns the queries that may have started a request. */
  #guess(isRead: boolean): FollowedQuery[] {
    const fetching = [...this.#queries.values()].filter(({ attempt }) => attempt && !attempt.isHydrating)
    if (isRead) return fetching
    const isWrite = this.#expectsWrite
    this.#expectsWrite = false
    return isWrite ? [] : fetching.filter(({ attempt }) => !attempt?.requests || attempt.hasPosted)
  }

  /** Counts a request of a refetch, such as that of a further page or of a retry. */
  #charge(refetch: Refetch): void {
    refetch.requests++
    if (refetch.requests > 1) this.#refresher.budget.spend()
  }

  #handle({ type, query, action }: CacheEvent): void {
    if (type === 'added') this.#add(query)
    else if (type === 'removed') this.#remove(query)
    else this.#queries.get(query)?.update(action)
    this.#refresher.wake()
  }

  #handleMutation({ mutation, action }: MutationEvent): void {
    if (action?.type === 'pending') this.#expectsWrite = true
    else if (!this.#queryClient.isMutating()) this.#expectsWrite = false
    if (action?.type === 'success') noteSaved(() => toJson(mutation?.state.variables))
    this.#refresher.wake()
  }

  #add(query: Query): void {
    this.#hasHadQuery = true
    this.#queries.set(query, new FollowedQuery(query, this, this.#refresher, this.#options.intervalMs))
  }

  #remove(query: Query): void {
    const followed = this.#queries.get(query)
    if (!followed) return
    this.#queries.delete(query)
    followed.attempt = undefined
    followed.follower.hide()
  }
}
