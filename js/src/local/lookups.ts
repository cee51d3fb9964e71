import type { Connection } from '../connection/types.js'
import { MAX_BATCH } from '../mutation/batch.js'
import type { Answer } from '../mutation/request.js'
import type { FoundFrame, ServerFrame } from '../protocol/frames.js'
import { randomId } from '../util/id.js'
import { createTimer } from '../util/timer.js'
import { isUnnamed } from './lookalikes.js'
import { idempotencyKey } from './sender.js'
import type { Update } from './types.js'

/** A prompt response arrives within this time of its row, and makes the lookup unnecessary. */
const GRACE_MS = 100
/** The worker of an earlier version passes no refusal on, so a question can stay unanswered. */
const TIMEOUT_MS = 10_000
/** A write that so many lookups have missed is stuck, and must not cost one for each new row. */
const MAX_MISSES = 40
const MAX_MISSES_UNSENT = 8
/** A key and the name of its mutation take at most about this much of a frame. */
const KEY_BYTES = 128

export const isStuck = ({ _write, _misses = 0 }: Update): boolean =>
  _misses >= (_write.sentAt ? MAX_MISSES : MAX_MISSES_UNSENT)

/** Whether a write has a record that waits for its key: of some entities, or of any. */
export function inserts({ _touched }: Update, entities?: readonly string[]): boolean {
  return [..._touched.values()].some((touch) => (!entities || entities.includes(touch.of)) && isUnnamed(touch))
}

interface Question {
  /** It is random, because the worker of an earlier version gives each answer to all tabs. */
  readonly _id: string
  /** By idempotency key. */
  readonly _updates: ReadonlyMap<string, Update>
}

/**
 * Asks the server which rows the pending inserts have made.
 *
 * An idempotency key commits with its rows. So the answer to a question accounts for every row that
 * arrived before it was asked: the answer names the row, or it comes from none of these writes.
 * Whatever waits for that notes `_next`, and calls `_awaits` with it in each replay. One question
 * is under way at a time, and none is asked unless something waits.
 */
export class Lookups {
  /** The number of the next question. */
  _next = 1
  /** The question that accounts for the rows which were shown without waiting for one. */
  _due = 0
  /** When the server last sent rows. */
  _rowsAt = 0
  readonly _connection: Connection
  readonly #updates: ReadonlyMap<string, Update>
  readonly #refresh: () => void
  readonly #timer = createTimer()
  #underway: Question | undefined
  #answered = 0
  #isWanted = false

  constructor(connection: Connection, updates: ReadonlyMap<string, Update>, refresh: () => void) {
    this._connection = connection
    this.#updates = updates
    this.#refresh = refresh
  }

  /** Whether the server has yet to name the rows of a write, and is expected to be able to. */
  _covers(update: Update): boolean {
    const { _write: write, _found, _question } = update
    const { supportsLookup: hasLookups, connected } = this._connection
    // A page without lookups may have stored the row of a write that it has sent.
    const isOffered = write.sentAt ? write.findable && hasLookups !== false : hasLookups && connected
    return !!isOffered && !write.custom && _found === undefined && _question === undefined && !isStuck(update)
  }

  /** Whether a covered write inserts into some entities, or into any. */
  _hasOpen(entities?: readonly string[]): boolean {
    return [...this.#updates.values()].some((update) => this._covers(update) && inserts(update, entities))
  }

  /** Whether a question has no answer yet. It is then asked soon. */
  _awaits(question = 0): boolean {
    const awaits = question > this.#answered
    this.#isWanted ||= awaits
    return awaits
  }

  /** Rows are shown that may be those of inserts. The next question corrects that. */
  _doubt(): void {
    this._due = this._next
  }

  /** Ends a replay, and plans a question if anything has waited in it. */
  _plan(): void {
    if (!this._hasOpen()) this._due = 0
    const isWanted = this.#isWanted || this._due > this.#answered
    this.#isWanted = false
    if (this.#underway) return
    if (!isWanted) this.#timer._clear()
    else if (!this.#timer._on) this.#timer._set(GRACE_MS, () => this.#ask())
  }

  /** Gives up the question that is under way. The next replay plans another. */
  _abandon(): void {
    this.#underway = undefined
    this.#timer._clear()
  }

  _heard(frame: ServerFrame): void {
    const question = this.#underway
    if (!question || !('id' in frame) || frame.id !== question._id) return
    // Any other frame with this id is a refusal.
    this.#end(question, frame.type === 'found' ? frame.data : undefined)
  }

  /** A failed question is not repeated, because rows wait for it. Values decide instead. */
  #end(question: Question, found?: FoundFrame['data']): void {
    this._abandon()
    for (const [key, update] of question._updates) {
      update._found = found ? (found[key] as Answer | null | undefined) : null
      if (update._found === undefined) update._misses = (update._misses ?? 0) + 1
    }
    this.#answered = this._next - 1
    this.#refresh()
  }

  #ask(): void {
    const { connected, queue } = this._connection
    const open = [...this.#updates].filter(([, update]) => this._covers(update) && inserts(update))
    if (!connected || !open.length) return
    // Writes are sent in order. Another tab may just have sent those that seem unsent here.
    const asked = open.splice(0, Math.min(MAX_BATCH, queue._limits.frameBytes / KEY_BYTES))
    for (const [, update] of open) if (update._write.sentAt) update._found = null
    const updates = new Map(asked.map(([key, update]) => [idempotencyKey({ ...update._write, key }), update]))
    const data: Record<string, string[]> = Object.create(null)
    for (const [key, { _write }] of updates) data[_write.name] = [...(data[_write.name] ?? []), key]
    const id = randomId()
    const question = { _id: id, _updates: updates }
    this.#underway = question
    this._next++
    this.#timer._set(TIMEOUT_MS, () => this.#end(question))
    queue._control({ type: 'lookup', id, data })
  }
}
