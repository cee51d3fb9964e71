import type { LinkedClient } from '../client/client.js'
import type { ServerFrame } from '../protocol/frames.js'
import type { SharedQuery } from '../query/shared-query.js'
import { createTimer } from '../util/timer.js'
import { localOf } from './local-query.js'
import type { Store } from './store.js'
import type { InstantOptions } from './types.js'

/** A query that was open for less, such as one keystroke of a search, is given up first. */
const BRIEF_MS = 1000
const REACH_ID = 'kept'

interface Kept {
  readonly _isBrief: boolean
  /** The connected time at which it ends. */
  readonly _until: number
}

/**
 * With `instant`, makes every held row belong to a subscription. The client cannot evaluate access
 * rules, so the only evidence that a row is visible is that the server keeps it in a result.
 *
 * A closed query stays subscribed for a while, marked as spare. When its subscription ends, its
 * rows leave memory. Nothing ends while there is no connection.
 */
export class Keeper {
  /** A connection makes it `resubscribing`, and the answer to the following `reach` `current`. */
  _phase: 'disconnected' | 'resubscribing' | 'current' = 'disconnected'
  readonly #client: LinkedClient
  readonly #store: Store
  readonly #keep: number
  readonly #keepMs: number
  /** The oldest first. */
  readonly #kept = new Map<SharedQuery, Kept>()
  /** The queries that have been used, and whose rows have not been dropped since. */
  readonly #openedAt = new WeakMap<SharedQuery, number>()
  readonly #timer = createTimer()
  #connectedMs = 0
  #countedAt = 0

  constructor(client: LinkedClient, store: Store, { keep = 4, keepMs = 300_000 }: InstantOptions) {
    if (!(keep >= 0 && keepMs >= 0)) throw new RangeError('tidewire: keep and keepMs of instant must be 0 or more')
    this.#client = client
    this.#store = store
    this.#keep = keep
    this.#keepMs = keepMs
  }

  /** A query has got its first listener. */
  _open(query: SharedQuery): void {
    this.#openedAt.set(query, Date.now())
    this.#release(query)
  }

  /** A query has lost its last listener, or was restored without one. */
  _close(query: SharedQuery): void {
    const openedAt = this.#openedAt.get(query) ?? 0
    this.#openedAt.set(query, openedAt)
    const { connected, supportsSpare } = this.#client._context.connection
    if (query._blocked || query._status === 'refused' || !(connected ? supportsSpare : query._list)) return
    const _isBrief = Date.now() - openedAt < BRIEF_MS || 'reverse' in Object(query._input)
    this.#kept.set(query, { _isBrief, _until: this.#clock() + this.#keepMs })
    query._keep(true)
    this.#trim()
  }

  /** There is a new connection, on which the queries are about to subscribe. */
  _connected(): void {
    if (this._phase !== 'disconnected') return
    const { _hub: hub, _context: context } = this.#client
    this.#enter('resubscribing')
    if (!context.connection.supportsSpare) this._clear()
    this.#trim()
    // Queries subscribe in the order in which they came into use, and the open ones go first.
    for (const query of this.#kept.keys()) {
      hub.detachQuery(query)
      hub.attachQuery(query)
    }
    queueMicrotask(() => context.connection.queue._control({ type: 'reach', id: REACH_ID }))
  }

  _disconnected(): void {
    this.#enter('disconnected')
    this.#timer._clear()
  }

  _heard(frame: ServerFrame): void {
    if ((frame.type === 'reached' || frame.type === 'refused') && frame.id === REACH_ID) this.#enter('current')
  }

  /** Drops the rows of subscriptions that have ended, and withholds those that are behind. */
  _sync(queries: readonly SharedQuery[]): void {
    if (!this.#client._context.connection.connected) this._disconnected()
    for (const query of queries) {
      const { _waiting: waiting, _kept: kept, _listening: listening } = query
      if (!kept) this.#kept.delete(query)
      const isBehind = query._status === 'refused' || (this._phase === 'current' && !(listening && query._qid))
      const local = localOf(query)
      local._withheld = waiting && (local._withheld || isBehind)
      if (waiting && !kept && !listening && query._status === 'idle' && this.#openedAt.has(query)) this.#drop(query)
      // Indexing a result when it arrives leaves only a lookup for the click.
      else if (query._shape) this.#store._results._indexesOf(local, query._shape.of)
    }
  }

  _clear(): void {
    for (const query of this.#kept.keys()) this.#release(query)
  }

  #release(query: SharedQuery): void {
    this.#kept.delete(query)
    query._keep(false)
  }

  #drop(query: SharedQuery): void {
    this.#openedAt.delete(query)
    this.#store._drop(localOf(query))
    query._forget()
  }

  #enter(phase: Keeper['_phase']): void {
    this.#clock()
    this._phase = phase
  }

  /** The milliseconds for which the client has been connected. */
  #clock(): number {
    const now = Date.now()
    if (this._phase !== 'disconnected') this.#connectedMs += Math.max(0, now - this.#countedAt)
    this.#countedAt = now
    return this.#connectedMs
  }

  #trim(): void {
    if (this._phase === 'disconnected') return
    const now = this.#clock()
    for (const [query, { _until }] of this.#kept) if (_until <= now) this.#release(query)
    // The newest stays even if it was brief: a preload on hover is.
    const queries = [...this.#kept.keys()]
    const brief = queries.slice(0, -1).filter((query) => this.#kept.get(query)?._isBrief)
    for (const query of new Set([...brief, ...queries])) if (this.#kept.size > this.#keep) this.#release(query)
    const [oldest] = this.#kept.values()
    if (oldest) this.#timer._set(oldest._until - now, () => this.#trim())
  }
}
