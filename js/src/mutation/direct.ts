import type { Connection } from '../connection/types.js'
import type { Columns } from '../definitions/tx.js'
import { claimsOf, type Fingerprint, sameIdentity } from '../protocol/identity.js'
import { createBackoff } from '../util/backoff.js'
import { inDevelopment, reportMistake } from '../util/development.js'
import { TidewireError } from '../util/error.js'
import { randomId } from '../util/id.js'
import { pageWide } from '../util/page.js'
import { encodeBatch, MAX_BATCH } from './batch.js'
import { mergeConflict, pick } from './conflict.js'
import { requireValid } from './input.js'
import { callOnce } from './once.js'
import { type Answer, type Attempt, classify, isClosed, post } from './request.js'
import { faultDelay, giveUp, MAX_DELAY_MS, stalled } from './retry.js'
import { type Changes, Seen } from './seen.js'
import { callSend, isOnce } from './send.js'
import type { AnyOptions, MutationHost, Progress, Writing } from './types.js'
import { copyInput, Deferred, resultOf, underway } from './writing.js'

const MAX_WRITES = 10_000
/** Fewer waiting writes are sent one by one, so that each can be cancelled until its turn. */
const MIN_BATCH = 4

interface Entry {
  readonly name: string
  readonly options: AnyOptions
  key: string
  input: unknown
  before: Columns | undefined
  merges?: number
  readonly _changes: Changes
  readonly _result: Deferred
  readonly _cancelled: AbortController
  /** The values of the connection's `clearedPerson` under which its user is still signed in. */
  readonly _people: readonly unknown[]
  _identity: Fingerprint
  /** Stands in for the identity when no connection has named one. */
  _claims?: string | undefined
  _progress: Progress
  _sentAt?: number | undefined
  _failingSince?: number | undefined
  _started?: boolean
  /** Its outcome in the request of an earlier write. */
  _outcome?: Attempt
  /** Ends the delay before a retry. */
  _wake?: () => void
}

/**
 * The writes of a client without `tidewire/local`: in memory, sent in order, one request at a time.
 *
 * A `send` function makes inner writes with the `mutate` of its context, which bypasses this queue.
 * One that awaits `client.mutate` instead waits for itself, so its attempts time out and it stalls.
 */
class DirectQueue {
  readonly #connection: Connection
  readonly #url: string | URL
  readonly #seen: Seen
  readonly #batchesWrites: boolean
  readonly #entries = new Set<Entry>()
  /** It shrinks when a request ends early, because the rest was sent in vain. */
  #batchLimit = MAX_BATCH

  constructor(client: MutationHost) {
    this.#connection = client._context.connection
    this.#url = client._options.url
    this.#seen = new Seen(client)
    this.#batchesWrites = !!client._options.batchWrites
    client.connection.subscribe(({ status, error }) => {
      if (error?.code === 'CLOSED') for (const entry of this.#entries) this.#cancel(entry, error)
      if (status === 'connected') for (const entry of this.#entries) this.#bindIdentity(entry)
      if (status === 'connected' || status === 'signed-out') for (const entry of this.#entries) entry._wake?.()
    })
  }

  _add(name: string, input: unknown, options: AnyOptions): Writing {
    if (this.#entries.size >= MAX_WRITES) throw new TidewireError('OUTBOX_FULL')
    const { person, clearedPerson } = this.#connection
    const entry: Entry = {
      name,
      options,
      key: randomId(),
      // A `send` function may take what is not JSON, such as a file.
      input: options.send ? input : copyInput(input),
      ...this.#seen._inspect(name, options, input),
      _result: new Deferred(),
      _cancelled: new AbortController(),
      _people: [person, clearedPerson],
      _identity: undefined,
      _progress: {},
    }
    this.#bindIdentity(entry)
    this.#entries.add(entry)
    this.#advance()
    return underway(
      name,
      entry._result._promise,
      undefined,
      async () => this.#cancel(entry),
      () => entry._progress,
    )
  }

  #cancel(entry: Entry, reason = new TidewireError('CANCELLED')): boolean {
    const { lastError } = entry._progress
    if ((entry._sentAt && !lastError) || !this.#entries.delete(entry)) return false
    entry._result._reject(entry._sentAt && lastError ? stalled(lastError.message) : reason)
    entry._cancelled.abort()
    if (lastError) entry._wake?.()
    return !entry._sentAt
  }

  /** Starts the write whose turn it is. */
  #advance(): void {
    const [entry] = this.#entries
    if (!entry || entry._started) return
    entry._started = true
    void this.#deliver(entry)
      .then(entry._result._resolve, (error: TidewireError) =>
        // An earlier attempt may have been applied, and only a retry could find out.
        entry._result._reject(endsRetries(error) && entry._sentAt ? stalled(error.message) : error),
      )
      .then(() => {
        this.#entries.delete(entry)
        this.#advance()
      })
  }

  async #deliver(entry: Entry): Promise<unknown> {
    const backoff = createBackoff(Math.random, { maxMs: MAX_DELAY_MS })
    let faults = 0
    for (let isFirst = true; this.#entries.has(entry); isFirst = false) {
      const attempt = (isFirst && entry._outcome) || (await this.#attempt(entry, isFirst))
      const { done, no, later, fault } = attempt
      if (done) return this.#applied(entry, done)
      if (!this.#entries.has(entry)) break
      if (later) {
        noteFailure(entry, later)
        if (fault) this.#checkStall(entry, later, ++faults)
        await this.#sleep(entry, fault ? faultDelay(faults, Math.random) : (later.retryAfterMs ?? backoff._next()))
      } else {
        const merged = mergeConflict(entry.options, entry, attempt, [...entry._changes.keys()][0])
        if (!merged) throw no
        Object.assign(entry, merged, { key: randomId(), _sentAt: undefined })
      }
    }
    return undefined
  }

  #checkStall(entry: Entry, error: TidewireError, faults: number): void {
    entry._failingSince ??= Date.now()
    const final = giveUp(error, faults, entry._failingSince)
    if (!final) return
    // Queued writes of the same mutation do not each block the queue for the whole time again.
    for (const other of this.#entries) if (other.name === entry.name) other._failingSince = entry._failingSince
    throw final
  }

  async #attempt(entry: Entry, mayBatch: boolean): Promise<Attempt> {
    const connection = this.#connection
    if (isClosed(connection)) throw connection.stopped
    if (!entry._people.includes(connection.clearedPerson) || connection.state.getSnapshot().status === 'signed-out')
      throw new TidewireError('SIGNED_OUT')
    if (!sameIdentity(entry._identity, connection.identity)) throw new TidewireError('IDENTITY_CHANGED')
    const run = mayBatch && this.#batchesWrites && connection.supportsSpare ? this.#runFrom(entry) : []
    const mutations = encodeBatch(run)
    if (mutations.length >= MIN_BATCH) return this.#attemptBatch(entry, run.slice(0, mutations.length), mutations)
    const { name, key, input, before, _sentAt: sentAt } = entry
    const { signal } = entry._cancelled
    const sentAgoMs = sentAt ? Date.now() - sentAt : 0
    const age = sentAgoMs > 0 && { sentAgoMs }
    entry._sentAt ??= Date.now()
    if (entry.options.send) {
      return callSend({
        _connection: connection,
        _name: name,
        _options: entry.options,
        _input: input,
        _key: key,
        _signal: signal,
        _post: (name, input, key, signal) => this.#post(entry, name, { input, ...age }, key, signal),
      })
    }

    const attempt = await this.#post(entry, name, { input, before, ...age }, key, signal)
    if (attempt.unsent) entry._sentAt = sentAt
    return attempt
  }

  /** The write at the head of the queue, and those of the same author that wait behind it. */
  #runFrom(first: Entry): Entry[] {
    const run: Entry[] = []
    for (const entry of this.#entries) {
      const hasSameAuthor =
        entry._identity === first._identity &&
        entry._claims === first._claims &&
        entry._people.includes(this.#connection.clearedPerson)
      const isNext = run.length ? !entry._started : entry === first
      if (!isNext || !hasSameAuthor || run.length === this.#batchLimit) break
      run.push(entry)
    }
    return run
  }

  /** Sends several writes, and returns the outcome of the first. The others keep theirs. */
  async #attemptBatch(first: Entry, batch: readonly Entry[], mutations: readonly object[]): Promise<Attempt> {
    const sentAt = batch.map(({ _sentAt }) => _sentAt)
    for (const entry of batch) entry._sentAt ??= Date.now()
    const attempt = await this.#post(first, '', { mutations }, '', first._cancelled.signal)
    const { done: { results = [] } = {}, later, unsent } = attempt
    this.#batchLimit = results.length === batch.length ? MAX_BATCH : Math.min(MAX_BATCH, MIN_BATCH + 2 * results.length)
    for (const [i, entry] of batch.entries()) {
      const answer = results[i]
      if (answer) entry._outcome = answer.error ? classify(answer.error) : { done: answer }
      else if (!later || unsent) entry._sentAt = sentAt[i]
      else if (entry !== first) noteFailure(entry, later)
    }
    // Any write may have caused the rejection of the whole request, so the first then goes alone.
    return first._outcome ?? (later ? attempt : this.#attempt(first, false))
  }

  /**
   * Posts a write, or without a name a batch, as the author of an entry. It is rejected if no retry
   * could be theirs.
   */
  async #post(entry: Entry, name: string, body: object, key: string, signal: AbortSignal): Promise<Attempt> {
    let hasToken = false
    const check = (token: string | undefined) => {
      hasToken = true
      if (isClosed(this.#connection)) throw this.#connection.stopped
      this.#bindClaims(entry, token)
    }
    const attempt = await post(this.#connection, this.#url, {
      path: name && `/${encodeURIComponent(name)}`,
      body,
      key,
      identity: entry._identity,
      signal,
      check,
    })
    const { later, unsent = false } = attempt
    const renewable = hasToken && this.#connection.tokens._renewable
    const final = later && (endsRetries(later) || (later.code === 'SOCKET_UNAUTHENTICATED' && !renewable))
    return final ? { no: later, unsent } : attempt
  }

  /** Binds a write to the identity that the server has named, unless it is bound already. */
  #bindIdentity(entry: Entry): void {
    entry._identity ||= this.#connection.identity
  }

  /** Without a connection, writes are bound to the claims of the first token used after them. */
  #bindClaims(entry: Entry, token: string | undefined): void {
    const claims = claimsOf(token)
    if (claims && !this.#connection.me) for (const other of this.#entries) other._claims ??= claims
    if (entry._claims && entry._claims !== claims) throw new TidewireError('IDENTITY_CHANGED')
  }

  #applied(entry: Entry, answer: Answer): unknown {
    // The user has not seen a merged value, so later writes must be merged with it too.
    if (!entry.merges) {
      const stored = this.#seen._applied(entry._changes, answer, entry._identity)
      for (const other of this.#entries) {
        if (!other.before || !sameIdentity(other._identity, entry._identity)) continue
        const [record = ''] = other._changes.keys()
        const values = stored.get(record)
        if (values) other.before = { ...other.before, ...pick(values, Object.keys(other.before)) }
      }
    }
    return resultOf(entry.options, answer)
  }

  #sleep(entry: Entry, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms)
      entry._wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }
}

const endsRetries = ({ code }: TidewireError) => code === 'IDENTITY_CHANGED' || code === 'CLOSED'

function noteFailure(entry: Entry, { code, cause }: TidewireError): void {
  entry._progress = { attempts: (entry._progress.attempts ?? 0) + 1, lastError: { code, message: cause } }
}

const queues = /* @__PURE__ */ pageWide('queues', () => new WeakMap<MutationHost, DirectQueue>())

/** Queues a write of a client that has no outbox. */
export function writeDirectly(client: MutationHost, name: string, input: unknown, options: AnyOptions): Writing {
  inDevelopment(() => {
    // Conflict detection runs the function too, to learn which columns it changes.
    if (!options.local || options.conflict) return
    reportMistake(`the optimistic update of ${name} needs a client with local: local()`)
  })
  if (isOnce(options)) return underway(name, callOnce(client, name, options, input))
  const queue = queues.get(client) ?? new DirectQueue(client)
  queues.set(client, queue)
  try {
    requireValid(name, input, options)
    return queue._add(name, input, options)
  } catch (error) {
    return underway(name, Promise.reject(error))
  }
}
