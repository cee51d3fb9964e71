import type { LinkedClient } from '../../client/client.js'
import type { StreamState } from '../../stream/types.js'
import type { TidewireError } from '../../util/error.js'
import { Draft } from './draft.js'
import { inOrder } from './order.js'
import { endingOf, readRow } from './rows.js'
import type { ChatRow, Part, StoredChatRow } from './types.js'

/** A writer that lives saves its reply within this time after closing its stream. */
const SAVE_MS = 3000

/** A row for a page, which also shows the application's own columns and includes. */
export interface ShownRow extends ChatRow {
  readonly _stored: StoredChatRow
}

export const showRow = (stored: StoredChatRow): ShownRow => ({ ...readRow(stored), _stored: stored })

export interface TranscriptHost {
  readonly _client: LinkedClient
  /** A reply has changed. */
  _changed(): void
  /** The stream of a reply has a data part. */
  _data(chunk: Part, reply: ChatRow): void
  /** The stream of a reply has ended, and its row still does not say so. */
  _unsaved(reply: ChatRow): void
}

/** Joins the rows of a chat with the streams of those that are being written. */
export class Transcript {
  readonly #host: TranscriptHost
  readonly #read = new WeakMap<StoredChatRow, ShownRow>()
  readonly #followed = new Map<string, FollowedReply>()
  #saved: readonly ShownRow[] = []

  constructor(host: TranscriptHost) {
    this.#host = host
  }

  /** The rows in order, with all that their streams have. Each is the same until it changes. */
  get _rows(): ShownRow[] {
    return this.#saved.map((row) => this.#followed.get(row.stream ?? '')?._row ?? row)
  }

  /** Why a stream cannot be read. */
  get _error(): TidewireError | undefined {
    return [...this.#followed.values()].find((reply) => reply._error)?._error
  }

  /** Takes the rows of the live query. */
  _set(stored: readonly StoredChatRow[]): void {
    this.#saved = inOrder(stored).map((row) => this.#rowOf(row))
    const streaming = new Map(
      this.#saved.filter(({ status }) => status === 'streaming').map((row) => [row.stream, row]),
    )
    for (const [name, reply] of this.#followed) {
      if (streaming.has(name)) continue
      this.#followed.delete(name)
      reply._end()
    }
    for (const [name, row] of streaming) {
      if (name && !this.#followed.has(name)) this.#followed.set(name, new FollowedReply(this.#host, row, name))
    }
  }

  #rowOf(stored: StoredChatRow): ShownRow {
    const row = this.#read.get(stored) ?? showRow(stored)
    this.#read.set(stored, row)
    return row
  }
}

/** A reply while its row says `streaming`. The row does not change meanwhile. */
class FollowedReply {
  _row: ShownRow
  _error: TidewireError | undefined
  readonly #host: TranscriptHost
  readonly #saved: ShownRow
  readonly #unsubscribe: () => void
  #draft: Draft
  #applied = 0
  #unsavedTimer: ReturnType<typeof setTimeout> | undefined

  constructor(host: TranscriptHost, saved: ShownRow, stream: string) {
    this.#host = host
    this.#saved = saved
    this._row = saved
    this.#draft = new Draft(saved.message)
    let subscribed = false
    this.#unsubscribe = host._client.stream<Part>(stream).subscribe((state) => {
      if (this.#take(state) && subscribed) host._changed()
    })
    subscribed = true
  }

  _end(): void {
    clearTimeout(this.#unsavedTimer)
    this.#unsubscribe()
  }

  /** Returns whether there is something new to show. */
  #take({ status, values, closedBy, error }: StreamState<Part>): boolean {
    if (values.length < this.#applied) {
      this.#draft = new Draft(this.#saved.message)
      this.#applied = 0
    } else if (status === 'loading') return false // What was written before is shown at once.
    for (const chunk of values.slice(this.#applied)) {
      this.#draft._apply(chunk)
      if (chunk.type.startsWith('data-')) this.#host._data(chunk, this.#saved)
    }
    this.#applied = values.length
    const lost = error?.code === 'STREAM_UNKNOWN' || error?.code === 'HISTORY_GAP'
    const ended = lost ? 'idle' : closedBy
    this._error = lost ? undefined : error
    this._row = { ...this.#saved, ...(ended ? endingOf(this.#draft, ended) : { message: this.#draft._message() }) }
    if (ended) this.#unsavedTimer ??= setTimeout(() => this.#host._unsaved(this.#saved), ended === 'idle' ? 0 : SAVE_MS)
    return true
  }
}
