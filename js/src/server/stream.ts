import type { ClosedBy } from '../stream/types.js'
import { TidewireError } from '../util/error.js'
import { type Endpoint, type Outcome, retry, sleep } from './request.js'
import { submit, submitNow, TICK_MS, type Write, type Written } from './stream-batch.js'
import { awaitClosing, closeStream, createAlone, pathOf, postAlone } from './stream-requests.js'

/** Options of `createStream`. */
export interface StreamOptions {
  /**
   * Gives the writer a lease. It may then be silent for any time, but loses its stream if its
   * process stalls for `durable_streams.lease`. All such writers of a process share their
   * requests. By default, a stream ends after a silence of `durable_streams.idle`.
   */
  readonly lease?: boolean | undefined
  /**
   * The least time between two requests of this writer, for platforms that limit the requests of an
   * invocation. It is at most 5,000, and must be well below the stream's `lease`. Default 50.
   */
  readonly intervalMs?: number | undefined
}

/** The writer of one durable stream of JSON values. End it with `close`, `fail` or `pipe`. */
export interface StreamWriter<Value = unknown> {
  readonly name: string
  /** The stream's address, which `chatTransport` expects as `streamUrl`. */
  readonly url: string
  /**
   * Aborts when nothing more can be written: somebody has closed the stream, or an append has
   * failed for good. Pass it to the model.
   */
  readonly signal: AbortSignal
  /**
   * Queues a value. Values are sent in order, in one batch every 50 ms, and retried without
   * duplicates. The promise waits only while much is queued, and never rejects: see `signal`.
   */
  write(value: Value): Promise<void>
  /**
   * Sends what is queued, closes the stream, and says who has closed it: `writer`, or `client` if
   * somebody stopped it first. It rejects if the stream is incomplete for any other reason.
   */
  close(): Promise<ClosedBy>
  /** Like `close`, but readers learn that the stream is incomplete. It never rejects. */
  fail(): Promise<void>
  /**
   * Writes all values of a source and closes the stream. If the source throws, the stream fails.
   */
  pipe(source: ReadableStream<Value> | AsyncIterable<Value>): Promise<ClosedBy>
}

/** A writer for this package's own use. */
export interface FlushingWriter<Value> extends StreamWriter<Value> {
  /** Waits until all earlier values are stored. It returns false if the stream has ended. */
  flush(): Promise<boolean>
}

const MAX_INTERVAL_MS = 5000
// A write of several values has at most this length. A larger backlog is sent without a tick.
const BATCH_LENGTH = 128 << 10
// A restart of a node should not cost a reply.
const RETRY_MS = 60_000
// A silent writer renews its lease, and learns of a stop, at growing intervals between these.
const SHORTEST_RENEWAL_MS = 250
const LONGEST_RENEWAL_MS = 1000
// A writer with a lease sends no batches for this long after a node has taken none.
const BATCH_PAUSE_MS = 2000
// A writer without a lease waits this long after a long poll has failed.
const WATCH_PAUSE_MS = 1000
// After a stop, the source gets this long to end by itself, so that its own callbacks see the
// abort.
const DRAIN_MS = 1000

export function checkInterval(ms: number | undefined): void {
  if (ms !== undefined && !(ms >= 0 && ms <= MAX_INTERVAL_MS))
    throw new TidewireError('CONFIG_INVALID', { cause: `intervalMs is ${ms}, want 0 to ${MAX_INTERVAL_MS}` })
}

/** Creates a stream of JSON values. A second writer of one name gets `STREAM_CONFLICT`. */
export async function createStream<Value>(
  endpoint: Endpoint,
  name: string,
  options?: StreamOptions,
): Promise<StreamWriter<Value>> {
  const { flush: _, ...writer } = await createFlushingWriter<Value>(endpoint, name, options)
  return writer
}

export async function createFlushingWriter<Value>(
  given: Endpoint,
  name: string,
  options?: StreamOptions,
): Promise<FlushingWriter<Value>> {
  checkInterval(options?.intervalMs)
  const id = crypto.randomUUID()
  const wantsLease = !!options?.lease
  const leased = wantsLease && (await createLeased(given, name, id))
  if (!leased) await createAlone(given, name)
  const retryMs = given.retryMs ?? RETRY_MS
  const endpoint = { ...given, retryMs: wantsLease ? Math.max(retryMs, RETRY_MS) : retryMs }
  const writer = new Writer<Value>(endpoint, name, id, leased, options?.intervalMs ?? TICK_MS)
  return {
    name,
    url: `${String(endpoint.url).replace(/\/$/, '')}/v1/${pathOf(name)}`,
    signal: writer.signal,
    write: (value) => writer.write(value),
    flush: () => writer.flush(),
    close: () => writer.close('writer'),
    fail: () => writer.fail(),
    pipe: (source) => writer.pipe(source),
  }
}

/** Returns false, and creates nothing, if the server is too old for leases. */
function createLeased(endpoint: Endpoint, stream: string, writer: string): Promise<boolean> {
  return retry(endpoint, undefined, async (): Promise<Outcome<boolean>> => {
    const outcome = await submitNow(endpoint, { stream, writer, seq: 0, create: true })
    const answered = outcome.kind === 'done' || outcome.kind === 'unsupported'
    return answered ? { kind: 'done', value: outcome.kind === 'done' } : outcome
  })
}

type Ending = { readonly kind: 'closed'; readonly by: ClosedBy } | { readonly kind: 'failed'; readonly error: unknown }

class Writer<Value> {
  readonly #endpoint: Endpoint
  readonly #name: string
  readonly #id: string
  readonly #stopped = new AbortController()
  /** Ends the requests and waits in progress once there is an ending. */
  readonly #ended = new AbortController()
  readonly #leased: boolean
  readonly #intervalMs: number
  /** Settles when the writer has an ending, and has told the server. */
  readonly #running: Promise<void>
  /** Until then, each write is a request of its own. */
  #aloneUntil: number
  #postedAt = 0
  #queue: string[] = []
  #queuedLength = 0
  #seq = 0
  /** How the stream is to be closed behind the queue. */
  #closing: ClosedBy | undefined
  #ending: Ending | undefined
  /** Why a value could not be queued. */
  #invalid: TidewireError | undefined
  #wake = () => {}
  /** The calls of `write` that wait for room in the queue. */
  #blocked: (() => void)[] = []
  /** How many values have been queued so far, and how many of those the server has stored. */
  #written = 0
  #stored = 0
  /** The calls of `flush` that wait, each for a count of stored values. The counts ascend. */
  readonly #flushes: { readonly count: number; readonly resolve: () => void }[] = []

  constructor(endpoint: Endpoint, name: string, id: string, leased: boolean, intervalMs: number) {
    this.#intervalMs = intervalMs
    this.#endpoint = endpoint
    this.#name = name
    this.#id = id
    this.#leased = leased
    this.#aloneUntil = leased ? 0 : Number.POSITIVE_INFINITY
    this.#running = this.#run().catch((error: unknown) => this.#abandon(error))
    if (!leased) void this.#watch()
  }

  get signal(): AbortSignal {
    return this.#stopped.signal
  }

  async write(value: Value): Promise<void> {
    if (this.#ending || this.#closing) return
    try {
      const text = JSON.stringify(value) ?? 'null'
      this.#queue.push(text)
      this.#written++
      this.#queuedLength += text.length
    } catch (error) {
      this.#invalid = new TidewireError('DATA_INVALID', { cause: `a value has no JSON form: ${error}` })
      this.#stopped.abort(this.#invalid)
      await this.fail()
      return
    }
    this.#wake()
    if (this.#queuedLength > BATCH_LENGTH) await new Promise<void>((resolve) => this.#blocked.push(resolve))
  }

  async flush(): Promise<boolean> {
    if (!this.#ending && this.#stored < this.#written) {
      const stored = new Promise<void>((resolve) => this.#flushes.push({ count: this.#written, resolve }))
      this.#wake()
      await stored
    }
    return !this.#ending
  }

  async close(by: ClosedBy): Promise<ClosedBy> {
    this.#closing ??= by
    this.#wake()
    await this.#running
    const ending = this.#ending as Ending
    if (this.#invalid) throw this.#invalid
    if (ending.kind === 'failed') throw ending.error
    return ending.by
  }

  async fail(): Promise<void> {
    // If this does not reach the server, it closes the stream as idle.
    await this.close('error').catch(() => {})
  }

  async pipe(source: ReadableStream<Value> | AsyncIterable<Value>): Promise<ClosedBy> {
    const values = iteratorOf(source)
    let abandoned = false
    const overdue = this.#afterStop().then(() => {
      abandoned = true
    })
    const copy = async () => {
      for (let next = await values.next(); !next.done && !abandoned; next = await values.next())
        await this.write(next.value)
    }
    try {
      await Promise.race([copy(), overdue])
    } catch (error) {
      // A source that was given the signal may throw because of it.
      if (!this.signal.aborted) {
        await this.fail()
        throw error
      }
    }
    if (abandoned) Promise.resolve(values.return?.()).catch(() => {})
    return this.close('writer')
  }

  /** Resolves a while after the signal aborts. */
  #afterStop(): Promise<void> {
    return new Promise((resolve) => {
      const wait = () => setTimeout(resolve, DRAIN_MS)
      if (this.signal.aborted) wait()
      else this.signal.addEventListener('abort', wait)
    })
  }

  async #run(): Promise<void> {
    let renewalMs = SHORTEST_RENEWAL_MS
    while (!this.#ending) {
      if (!this.#queue.length && !this.#closing) await this.#idle(renewalMs)
      if (this.#ending) return
      const large = this.#queuedLength > BATCH_LENGTH
      let write: Write | undefined
      let taken = 0
      const take = () => {
        if (write) return write
        write = this.#takeWrite(large)
        taken = this.#written - this.#queue.length
        return write
      }
      const { stored, closedBy } = await retry(this.#endpoint, this.#ended.signal, () => this.#attempt(take, large))
      if (this.#ending) return
      const { data, close } = take()
      if (data || close) this.#seq++
      renewalMs = data ? SHORTEST_RENEWAL_MS : Math.min(2 * renewalMs, LONGEST_RENEWAL_MS)
      if (close && stored) this.#finish({ kind: 'closed', by: closedBy ?? close })
      else if (closedBy) this.#noteClosing(closedBy)
      else this.#noteStored(taken)
      if (this.#intervalMs > TICK_MS) await this.#rest()
    }
  }

  #noteStored(count: number): void {
    this.#stored = count
    while (this.#flushes[0] && this.#flushes[0].count <= count) this.#flushes.shift()?.resolve()
  }

  /** Waits for the interval, unless somebody waits for the next write. */
  async #rest(): Promise<void> {
    const isUrgent = () => this.#ending || this.#closing || this.#flushes.length || this.#queuedLength > BATCH_LENGTH
    if (isUrgent()) return
    const urgent = new AbortController()
    this.#wake = () => {
      if (isUrgent()) urgent.abort()
    }
    await sleep(this.#intervalMs, urgent.signal)
  }

  /** Waits for somebody else to close the stream, which a silent writer would not notice. */
  async #watch(): Promise<void> {
    const { signal } = this.#ended
    while (!this.#ending && !this.#closing) {
      try {
        const by = await awaitClosing(this.#endpoint, this.#name, signal)
        // Once this writer is closing, the answer to its own request decides.
        if (by && !this.#closing && !this.#ending) this.#noteClosing(by)
      } catch (error) {
        if ((error as TidewireError).code === 'STREAM_UNKNOWN') await this.#abandon(error)
        else await sleep(WATCH_PAUSE_MS, signal)
      }
    }
  }

  /** Waits until there is something to send, or a lease is to be renewed. */
  #idle(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#leased ? setTimeout(resolve, ms) : undefined
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  async #attempt(take: () => Write, large: boolean): Promise<Outcome<Written>> {
    if (!large && Date.now() >= this.#aloneUntil) {
      const outcome = await submit(this.#endpoint, take)
      if (outcome.kind !== 'unsupported') return outcome
      this.#aloneUntil = Date.now() + BATCH_PAUSE_MS
    }
    // Also without a delay this waits, so values that are written together are sent together.
    const delay = large ? 0 : Math.min(this.#postedAt + TICK_MS - Date.now(), TICK_MS)
    await sleep(Math.max(delay, 0), this.#ended.signal)
    this.#postedAt = Date.now()
    return postAlone(this.#endpoint, take(), this.#ended.signal)
  }

  /** Only a write that travels alone takes a value that is longer than a batch. */
  #takeWrite(alone: boolean): Write {
    let count = 0
    let length = 0
    for (const text of this.#queue) {
      if ((count || !alone) && length + text.length > BATCH_LENGTH) break
      length += text.length
      count++
    }
    const data = count ? `[${this.#queue.splice(0, count).join(',')}]` : undefined
    this.#queuedLength -= length
    if (this.#queuedLength <= BATCH_LENGTH) this.#unblock()
    const close = this.#queue.length ? undefined : this.#closing
    return { stream: this.#name, writer: this.#id, seq: this.#seq, data, close }
  }

  #unblock(): void {
    for (const resolve of this.#blocked.splice(0)) resolve()
  }

  /** Somebody else has closed the stream. */
  #noteClosing(by: ClosedBy): void {
    const error = new TidewireError('STREAM_CLOSED', { cause: `the stream was closed (by ${by})`, reason: by })
    this.#finish(by === 'client' ? { kind: 'closed', by } : { kind: 'failed', error })
    // Libraries recognize an abort by this name.
    this.#stopped.abort(by === 'client' ? new DOMException('a client stopped the stream', 'AbortError') : error)
  }

  /** Gives up, and tells the readers if the server can still be reached. */
  async #abandon(error: unknown): Promise<void> {
    if (this.#ending) return
    this.#finish({ kind: 'failed', error })
    this.#stopped.abort(error)
    // After a conflict, the stream is that of another writer.
    if ((error as TidewireError).code === 'STREAM_CONFLICT') return
    await closeStream({ ...this.#endpoint, retryMs: 0 }, this.#name, 'error').catch(() => {})
  }

  #finish(ending: Ending): void {
    this.#ending = ending
    this.#queue = []
    this.#queuedLength = 0
    this.#ended.abort()
    this.#wake()
    this.#unblock()
    for (const { resolve } of this.#flushes.splice(0)) resolve()
  }
}

/** Not every runtime can iterate over a ReadableStream. */
export function iteratorOf<Value>(source: ReadableStream<Value> | AsyncIterable<Value>): AsyncIterator<Value> {
  if (!('getReader' in source)) return source[Symbol.asyncIterator]()
  const reader = source.getReader()
  return {
    next: () => reader.read() as Promise<IteratorResult<Value>>,
    return: () => reader.cancel().then(() => ({ done: true, value: undefined })),
  }
}
