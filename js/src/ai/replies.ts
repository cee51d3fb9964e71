import type { TidewireError } from '../error.js'
import type { Endpoint } from '../server/request.js'
import { createStream, iteratorOf, type StreamWriter } from '../server/stream.js'
import { closeStream, closingOf, readStream } from '../server/stream-requests.js'
import type { ClosedBy } from '../stream/types.js'
import { Draft } from './draft.js'
import { createdAtOf, inOrder } from './order.js'
import { endingOf, readRow } from './rows.js'
import type { ChatMessage, ChatRow, ChatStorage, Part } from './types.js'

/** The chunks of the AI SDK's UI message stream. */
export type Chunks = ReadableStream<{ readonly type: string }> | AsyncIterable<{ readonly type: string }>

/** What {@link Replies} needs of the application. */
export interface Host {
  readonly _endpoint: Endpoint
  readonly _storage: ChatStorage
  readonly _streamName: () => string
  readonly _waitUntil: (work: Promise<unknown>) => void
  readonly _report: (error: unknown) => void
}

/** What a stream had when it was closed. */
interface Recording {
  readonly values: readonly Part[]
  readonly closedBy: ClosedBy
}

/** With these codes, the stream of a row will never be readable again. */
const GONE = ['STREAM_UNKNOWN', 'HISTORY_GAP', 'TOPIC_FORBIDDEN']

/** A reply whose row says `streaming`, and whose model has not been called yet. */
export interface Run {
  readonly _row: ChatRow
  readonly _writer: StreamWriter<Part>
}

/**
 * Keeps the rows of one chat and their streams in step.
 *
 * A stream is created before a row names it, and closed before the row gets its text. So whoever
 * finds a streaming row with a closed stream can finish it: the writer, a page, a webhook or the
 * next request. They all save the same, and the row's version lets only one of them do it.
 */
export class Replies {
  readonly #host: Host
  readonly #chat: string

  constructor(host: Host, chat: string) {
    this.#host = host
    this.#chat = chat
  }

  /** Returns the rows in order, after finishing the replies whose streams have ended. */
  async _load(): Promise<ChatRow[]> {
    const rows = await this.#read()
    const ended = await Promise.all(rows.filter(({ status }) => status === 'streaming').map((row) => this.#settle(row)))
    return ended.includes(true) ? this.#read() : rows
  }

  async #read(): Promise<ChatRow[]> {
    const stored = await this.#host._storage.load(this.#chat)
    const unplaced = stored.find((row) => row.message == null && (!('body' in row) || createdAtOf(row) === undefined))
    if (unplaced)
      throw new Error(`the row "${unplaced.id}" has no message, so storage.load must return its body and created_at`)
    return inOrder(stored).map(readRow)
  }

  /** Returns the row with changes, or undefined if somebody else has changed it first. */
  async _update(row: ChatRow, changes: Partial<ChatRow>): Promise<ChatRow | undefined> {
    const next = { ...row, ...changes, version: row.version + 1 }
    return (await this.#host._storage.update(next, row.version)) ? next : undefined
  }

  /**
   * Gives a reply a new stream, and returns its run. The row is inserted if its version is 0.
   * Returns undefined if another request was first.
   */
  async _begin(row: ChatRow, message: ChatMessage): Promise<Run | undefined> {
    const { _endpoint: endpoint, _storage: storage } = this.#host
    const writer = await createStream<Part>(endpoint, this.#host._streamName(), { lease: true })
    const next: ChatRow = {
      ...row,
      message,
      status: 'streaming',
      stream: writer.name,
      claim: null,
      version: row.version + 1,
    }
    let won = false
    try {
      won = await (row.version ? storage.update(next, row.version) : storage.insert(next))
    } finally {
      if (!won) await writer.fail()
    }
    return won ? { _row: next, _writer: writer } : undefined
  }

  /** Calls the model and saves its reply, beyond the end of the request. */
  _write(run: Run, callModel: (signal: AbortSignal) => Chunks | PromiseLike<Chunks>): void {
    this.#host._waitUntil(this.#write(run, callModel).catch(this.#host._report))
  }

  async #write({ _row: row, _writer: writer }: Run, callModel: (signal: AbortSignal) => Chunks | PromiseLike<Chunks>) {
    const values: Part[] = []
    let closedBy: ClosedBy = 'error'
    try {
      closedBy = await writer.pipe(recorded(() => callModel(writer.signal), values))
    } catch (error) {
      this.#host._report(error)
    }
    // Unless the reply is whole, the stream may have less than was written. Readers have seen that.
    const stored = closedBy === 'writer' ? undefined : await this.#recording(writer.name).catch(() => undefined)
    await this.#save(row, stored ?? { values, closedBy })
  }

  /** Stops the stream of a row, which aborts its model. */
  async _stop({ status, stream }: ChatRow): Promise<void> {
    if (status !== 'streaming' || !stream) return
    await closeStream(this.#host._endpoint, stream, 'client').catch(throwUnlessGone)
  }

  /** Finishes a streaming row if its stream has ended, and returns whether it has. */
  async #settle(row: ChatRow): Promise<boolean> {
    const recording = await this.#recording(row.stream ?? '').catch((error: unknown): Recording => {
      throwUnlessGone(error)
      return { values: [], closedBy: 'idle' }
    })
    if (recording) await this.#save(row, recording)
    return !!recording
  }

  /** Returns undefined while the stream is open. */
  async #recording(stream: string): Promise<Recording | undefined> {
    const { _endpoint: endpoint } = this.#host
    const closedBy = await closingOf(endpoint, stream)
    return closedBy && { closedBy, values: (await readStream<Part>(endpoint, stream)).values }
  }

  async #save(row: ChatRow, { values, closedBy }: Recording): Promise<void> {
    const draft = new Draft(row.message)
    for (const chunk of values) draft._apply(chunk)
    await this._update(row, endingOf(draft, closedBy))
  }
}

function throwUnlessGone(error: unknown): void {
  if (!GONE.includes((error as TidewireError).code)) throw error
}

/** Passes on the chunks of a model call, and adds each to `values` as readers will get it. */
function recorded(call: () => Chunks | PromiseLike<Chunks>, values: Part[]): ReadableStream<Part> {
  let source: Promise<AsyncIterator<unknown>>
  return new ReadableStream<Part>(
    {
      start() {
        source = Promise.resolve()
          .then(call)
          .then(iteratorOf<unknown>)
      },
      async pull(controller) {
        const { done, value } = await (await source).next()
        if (done) return controller.close()
        const chunk = JSON.parse(JSON.stringify(value))
        values.push(chunk)
        controller.enqueue(chunk)
      },
      cancel: async () => void (await (await source).return?.()),
    },
    { highWaterMark: 0 },
  )
}
