import type { Endpoint } from '../../server/request.js'
import { createFlushingWriter, type FlushingWriter } from '../../server/stream.js'
import { closeStream, closingOf, readStream } from '../../server/stream-requests.js'
import type { ClosedBy } from '../../stream/types.js'
import type { TidewireError } from '../../util/error.js'
import { Draft } from './draft.js'
import type { Files } from './files.js'
import { createdAtOf, inOrder } from './order.js'
import { type Chunks, Recorder, type RecorderHost } from './recorder.js'
import { type Ending, outcomeOf, readRow } from './rows.js'
import type { ChatMessage, ChatRow, ChatStorage, Part, ReplyMessage } from './types.js'
import { fallbacksOf } from './unsaved.js'

type CallModel = (recorder: Recorder) => Chunks | PromiseLike<Chunks>

/** What {@link Replies} needs of the application. */
export interface Host {
  readonly _endpoint: Endpoint
  readonly _storage: ChatStorage
  readonly _files: Files
  readonly _intervalMs: number | undefined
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
  readonly _writer: FlushingWriter<Part>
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

  /**
   * Returns the rows in order, after finishing the replies whose streams have ended. If one cannot
   * be finished, that fails only a caller who `needs` it.
   */
  async _load(needs: (reply: ChatRow) => boolean): Promise<ChatRow[]> {
    const rows = await this.#read()
    const settle = (row: ChatRow) => (needs(row) ? this.#settle(row) : this.#settle(row).catch(this.#host._report))
    const ended = await Promise.all(rows.filter(({ status }) => status === 'streaming').map(settle))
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
    const { _files: files, _storage: storage, _report: report } = this.#host
    const message = changes.message ? await files.put(changes.message) : row.message
    const next = { ...row, ...changes, message, version: row.version + 1 }
    if (!(await storage.update(next, row.version))) return undefined
    await files.discard([row.message], message).catch(report)
    return next
  }

  /** Returns a new row as it is stored, or undefined if its id is taken. */
  async _insert(row: ChatRow): Promise<ChatRow | undefined> {
    const next = { ...row, message: await this.#host._files.put(row.message), version: 1 }
    return (await this.#host._storage.insert(next)) ? next : undefined
  }

  /** Deletes rows with their files, and stops their models. */
  async _remove(rows: readonly ChatRow[]): Promise<void> {
    if (!rows.length) return
    await this.#host._storage.remove(rows.map(({ id }) => id))
    await this.#host._files.discard(rows.map(({ message }) => message)).catch(this.#host._report)
    await Promise.all(rows.map((row) => this._stop(row)))
  }

  async #removeObsolete(ids: readonly string[], author: string): Promise<void> {
    if (!ids.length) return
    const rows = await this.#read()
    await this._remove(rows.filter((row) => row.author === author && ids.includes(row.id)))
  }

  /**
   * Gives a reply a new stream, and returns its run. The row is inserted if its version is 0.
   * Returns undefined if another request was first.
   */
  async _begin(row: ChatRow, message: ChatMessage): Promise<Run | undefined> {
    const { _endpoint: endpoint, _intervalMs: intervalMs } = this.#host
    const writer = await createFlushingWriter<Part>(endpoint, this.#host._streamName(), { lease: true, intervalMs })
    const changes = { message, status: 'streaming', stream: writer.name, claim: null } as const
    let next: ChatRow | undefined
    try {
      next = await (row.version ? this._update(row, changes) : this._insert({ ...row, ...changes }))
    } finally {
      if (!next) await writer.fail()
    }
    return next && { _row: next, _writer: writer }
  }

  /** Calls the model and saves its reply, beyond the end of the request. */
  _write(run: Run, callModel: CallModel): void {
    this.#host._waitUntil(this.#write(run, callModel).catch(this.#host._report))
  }

  async #write({ _row: row, _writer: writer }: Run, callModel: CallModel): Promise<void> {
    const later = (row.message as ReplyMessage).replaces?.later ?? []
    const host: RecorderHost = {
      stop: () => this._stop(row),
      report: this.#host._report,
      firstOutput: async () => {
        if (later.length && (await writer.flush())) await this.#removeObsolete(later, row.author)
      },
    }
    const recorder = new Recorder(host, writer, row.message)
    const closedBy = await recorder.record(() => callModel(recorder))
    const { values } = recorder
    // Unless the reply is whole, the stream may have less than was written. Readers have seen that.
    const stored = closedBy === 'writer' ? undefined : await this.#recording(writer.name).catch(() => undefined)
    await this.#save(row, stored ?? { values, closedBy })
    if (stored) await this.#addLateCalls(row, stored, values)
  }

  /** Saves a reply again if tools were called or have returned after its stream was closed. */
  async #addLateCalls(row: ChatRow, stored: Recording, values: readonly Part[]): Promise<void> {
    const count = values.map(({ type }) => /^tool-(input|output)-available$/.test(type)).lastIndexOf(true) + 1
    if (count <= stored.values.length) return
    const saved = (await this.#read()).find(({ id, stream }) => id === row.id && stream === row.stream)
    if (!saved) return
    // A late call alone does not displace the old reply that a stopped regeneration has kept.
    const { replaces } = row.message as ReplyMessage
    const { ending } = outcomeOf(draftOf(row, values.slice(0, count)), stored.closedBy)
    const ranTool = values.some(({ type }) => type === 'tool-output-available')
    if (ranTool || !replaces?.reply) await this._update(saved, ending)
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
    const { ending, obsolete } = outcomeOf(draftOf(row, values), closedBy)
    await this.#removeObsolete(obsolete, row.author)
    try {
      await this._update(row, ending)
    } catch (error) {
      this.#host._report(error)
      await this.#saveRejected(row, ending)
    }
  }

  /**
   * Saves as much of a reply as the storage takes. An outage must not cost the reply, so each
   * attempt follows a write of the unchanged row, which shows that the storage works.
   */
  async #saveRejected(row: ChatRow, ending: Ending): Promise<void> {
    let current: ChatRow | undefined = row
    let failure: unknown
    for (const fallback of fallbacksOf(ending, row.message)) {
      current = await this._update(current, {})
      if (!current) return
      try {
        await this._update(current, fallback)
        return
      } catch (error) {
        failure = error
      }
    }
    throw failure
  }
}

function draftOf(row: ChatRow, values: readonly Part[]): Draft {
  const draft = new Draft(row.message)
  for (const chunk of values) draft._apply(chunk)
  return draft
}

function throwUnlessGone(error: unknown): void {
  if (!GONE.includes((error as TidewireError).code)) throw error
}
