import type { Connection } from '../socket/connection.js'
import type { ServerFrame } from '../socket/frames.js'
import { randomId } from '../socket/id.js'
import { createTimer } from '../socket/timer.js'
import { MAX_BATCH } from '../write/batch.js'
import type { Answer } from '../write/request.js'
import { isUnnamed } from './lookalikes.js'
import { idempotencyKey } from './sender.js'
import type { Update } from './types.js'

/** A prompt response arrives within this time of its row, and makes the lookup unnecessary. */
const GRACE_MS = 100
/** The worker of an earlier version passes no refusal on, so a question can stay unanswered. */
const REPEAT_MS = 10_000
/** After this many refusals in a row, values have to decide. */
const MAX_REFUSALS = 3
/** A key and the name of its mutation take at most about this much of a frame. */
const KEY_BYTES = 128

interface Question {
  /** It is random, because the worker of an earlier version gives each answer to all tabs. */
  readonly _id: string
  readonly _number: number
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
  /** When the server last sent rows. */
  _rowsAt = 0
  readonly _startedAt = Date.now()
  readonly #connection: Connection
  readonly #updates: ReadonlyMap<string, Update>
  readonly #refresh: () => void
  readonly #timer = createTimer()
  #underway: Question | undefined
  #answered = 0
  #refusals = 0
  #isWanted = false

  constructor(connection: Connection, updates: ReadonlyMap<string, Update>, refresh: () => void) {
    this.#connection = connection
    this.#updates = updates
    this.#refresh = refresh
  }

  /** Whether the server has yet to name the rows of a write, and is expected to be able to. */
  _covers({ _write: write, _found, _question }: Update): boolean {
    // A page without lookups may have stored the row of a write that it has sent.
    const { _lookup: hasLookups } = this.#connection
    const isOffered = write.sentAt ? write.findable && hasLookups !== false : hasLookups
    return !!isOffered && !write.custom && _found === undefined && _question === undefined
  }

  /** The covered writes, with their keys, that have an unnamed record of some entities, or any. */
  _open(entities?: readonly string[]): [string, Update][] {
    const inserts = ({ _touched }: Update) =>
      [..._touched.values()].some((touch) => isUnnamed(touch) && (!entities || entities.includes(touch.of)))
    return [...this.#updates].filter(([, update]) => this._covers(update) && inserts(update))
  }

  /** Whether a question has no answer yet. It is then asked soon. */
  _awaits(question: number): boolean {
    const awaits = question > this.#answered
    this.#isWanted ||= awaits
    return awaits
  }

  /** Ends a replay, and plans a question if anything has waited in it. */
  _plan(): void {
    const isWanted = this.#isWanted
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
    if (!question || (frame.type !== 'found' && frame.type !== 'refused') || frame.id !== question._id) return
    this._abandon()
    if (frame.type === 'refused') {
      this.#refusals++
      if (frame.retryAfterMs && this.#refusals < MAX_REFUSALS) {
        this.#timer._set(frame.retryAfterMs, () => this.#ask())
        return
      }
    }
    for (const [key, update] of question._updates) {
      update._found = frame.type === 'found' ? (frame.data[key] as Answer | null | undefined) : null
    }
    this.#refusals = 0
    this.#answered = question._number
    this.#refresh()
  }

  #ask(): void {
    const { _connected: connected, _queue: queue } = this.#connection
    this.#underway = undefined
    const open = this._open()
    if (!connected || !open.length) return
    // Writes are sent in order. Another tab may just have sent those that seem unsent here.
    const asked = open.splice(0, Math.min(MAX_BATCH, queue._limits.frameBytes / KEY_BYTES))
    for (const [, update] of open) if (update._write.sentAt) update._found = null
    const updates = new Map(asked.map(([key, update]) => [idempotencyKey({ ...update._write, key }), update]))
    const data: Record<string, string[]> = Object.create(null)
    for (const [key, { _write }] of updates) data[_write.name] = [...(data[_write.name] ?? []), key]
    const id = randomId()
    this.#underway = { _id: id, _number: this._next, _updates: updates }
    this._next++
    this.#timer._set(REPEAT_MS, () => this.#ask())
    queue._control({ type: 'lookup', id, data })
  }
}
