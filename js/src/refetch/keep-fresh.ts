import type { Client } from '../client/client.js'
import { onWake } from '../util/platform.js'
import { type Attempt, Follower } from './follower.js'
import { INTERVAL_MS } from './pace.js'
import { Scheduler } from './scheduler.js'
import { type Signals, signalsOf } from './signals.js'
import type { CacheEvent, Query, QueryClientLike } from './tanstack.js'

type Fetch = (input: RequestInfo | URL, init?: RequestInit) => Promise<Response>

/** Options of {@link keepFresh}. */
export interface KeepFreshOptions {
  /** The least time between the starts of one query's refetches. Default 1,000. */
  readonly intervalMs?: number | undefined
  /** Sends the requests. Default: the global `fetch`. */
  readonly fetch?: Fetch | undefined
}

/** The result of {@link keepFresh}. Its members work without `this`. */
export interface Freshness {
  /** A `fetch` that makes a query live if the query sends its GET requests with it. */
  readonly fetch: Fetch
  /** Ends all subscriptions and refetches. `fetch` then only passes requests on. */
  readonly stop: () => void
}

/** Refetches each query of TanStack Query that uses the returned `fetch`, when its rows change. */
export function keepFresh(client: Client, queryClient: QueryClientLike, options: KeepFreshOptions = {}): Freshness {
  const followers = new Followers(signalsOf(client), queryClient, options)
  return { fetch: (input, init) => followers.fetch(input, init), stop: () => followers.stop() }
}

/** Gives each query of a cache a follower, and each response's ticket to the right followers. */
class Followers {
  readonly #signals: Signals
  readonly #scheduler: Scheduler
  readonly #intervalMs: number
  readonly #send: Fetch
  readonly #followers = new Map<Query, Follower>()
  readonly #stops: (() => void)[]
  /** The follower whose `queryFn` is on the call stack. */
  #calling: Follower | undefined

  constructor(signals: Signals, queryClient: QueryClientLike, { intervalMs, fetch }: KeepFreshOptions) {
    this.#signals = signals
    this.#scheduler = new Scheduler(queryClient)
    this.#intervalMs = intervalMs ?? INTERVAL_MS
    this.#send = (input, init) => (fetch ?? globalThis.fetch)(input, init)
    const cache = queryClient.getQueryCache()
    for (const query of cache.getAll()) this.#add(query)
    this.#stops = [
      cache.subscribe((event) => this.#handle(event)),
      queryClient.getMutationCache().subscribe(() => this.#scheduler.wake()),
      onWake(() => this.#scheduler.wake()),
    ]
  }

  async fetch(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    const request = input instanceof Request ? input : undefined
    const method = init?.method ?? request?.method ?? 'GET'
    const attempts = method.toUpperCase() === 'GET' ? this.#attribute() : []
    if (!attempts.length) return this.#send(input, init)

    const headers = new Headers(init?.headers ?? request?.headers)
    headers.set('Tidewire-Live', '1')
    const after = this.#signals.latest
    let response: Response
    try {
      // A response from the browser's cache would have old rows, and an old ticket or none.
      response = await this.#send(input, { ...init, headers, cache: 'no-store' })
    } catch (error) {
      for (const attempt of attempts) attempt.interrupted = true
      throw error
    }
    const { status } = response
    const ticket = response.headers.get('Tidewire-Ticket')
    for (const attempt of attempts) {
      attempt.answered = true
      if (status >= 500 || status === 408 || status === 429) attempt.interrupted = true
      if (ticket) attempt.tickets.push({ ticket, after })
    }
    return response
  }

  stop(): void {
    for (const stop of this.#stops) stop()
    for (const query of this.#followers.keys()) this.#remove(query)
  }

  /**
   * Returns the fetches to which a request that starts now belongs. Unless a `queryFn` makes it
   * synchronously, it could be that of any query which is fetching.
   */
  #attribute(): Attempt[] {
    const owners = this.#calling ? [this.#calling] : [...this.#followers.values()]
    const attempts = owners.flatMap(({ attempt }) => attempt ?? [])
    for (const attempt of attempts) attempt.guessed ||= !this.#calling
    return attempts
  }

  #handle({ type, query, action }: CacheEvent): void {
    if (type === 'added') this.#add(query)
    else if (type === 'removed') this.#remove(query)
    else this.#followers.get(query)?.update(action)
    this.#scheduler.wake()
  }

  #add(query: Query): void {
    const follower: Follower = new Follower(query, this.#signals, this.#intervalMs, () => this.#scheduler.add(follower))
    this.#followers.set(query, follower)
    // No event says when a `queryFn` returns, so the method that calls it is wrapped.
    const { fetch } = query
    query.fetch = (...args) => {
      const outer = this.#calling
      this.#calling = this.#followers.get(query)
      try {
        return fetch.apply(query, args)
      } finally {
        this.#calling = outer
      }
    }
  }

  #remove(query: Query): void {
    const follower = this.#followers.get(query)
    if (!follower) return
    this.#followers.delete(query)
    this.#scheduler.delete(follower)
    follower.attempt = undefined
    follower.unsubscribe()
  }
}
