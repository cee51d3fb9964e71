import type { RowsFrame, Shape } from '../protocol/frames.js'
import { CORRECTED } from '../query/list.js'
import type { SharedQuery } from '../query/shared-query.js'
import type { Arrivals } from './arrivals.js'
import { entitiesOf } from './conditions.js'
import { localOf } from './local-query.js'
import type { Lookups } from './lookups.js'
import { isEmptied } from './results.js'

/** The frames behind a snapshot take about this many bytes at most. */
const MAX_DEFERRED_BYTES = 1 << 20
const FRAME_OVERHEAD_BYTES = 1024

/**
 * Makes whole results wait for a lookup while an insert into one of their entities has no key. Any
 * row of such a result may be that of the insert. Until the lookup or the response arrives, the
 * query is not `live`, and shows the following:
 *
 * - One without rows defers its frames, as if they had not arrived. It has nothing to remove.
 * - One that resumes takes them, so that removals show. {@link Arrivals} hides the new rows.
 * - One that a server has rendered keeps those rows, without the optimistic one.
 */
export class FirstResults {
  readonly #lookups: Lookups
  readonly #arrivals: Arrivals
  /** The number of the question that each query waits for. */
  readonly #waiting = new Map<SharedQuery, number>()
  readonly #bytes = new WeakMap<RowsFrame[], number>()
  #releasing: RowsFrame | undefined

  constructor(lookups: Lookups, arrivals: Arrivals) {
    this.#lookups = lookups
    this.#arrivals = arrivals
  }

  /** A query is about to get a shape, with which optimistic updates reach its rows. */
  _shaping(query: SharedQuery, shape: Shape): void {
    if (query._shape || !query._list) return
    this.#lookups._rowsAt = Date.now()
    if (!this.#isInDoubt(shape)) return
    this.#lookups._doubt()
    localOf(query)._unvetted = true
    this.#wait(query)
  }

  /** Whether a query must not take a frame now. It then gets the frame again. */
  _defers(query: SharedQuery, frame: RowsFrame): boolean {
    if (frame === this.#releasing) return false
    this.#lookups._rowsAt = Date.now()
    // Several frames may share a replay, and the rows of this one must count as new.
    this.#arrivals._note()
    const local = localOf(query)
    const isEmpty = frame.type === 'snapshot' && !('items' in frame) && !frame.rows.length
    if (!isEmpty && local._deferred?.[0]?.qid === frame.qid) {
      this.#append(query, local._deferred, frame)
      return true
    }
    local._deferred = undefined
    const isFirst = frame.type === 'snapshot' && (query._waiting || isEmptied(local))
    if (isEmpty || !isFirst || !this.#isInDoubt(query._shape)) return false
    this.#wait(query)
    if (!query._list?._rows.length) local._deferred = [frame]
    return !!local._deferred
  }

  /** Shows the results that need wait no longer, and calls `released`. A replay must follow. */
  _release(released: () => void): void {
    for (const [query, question] of this.#waiting) {
      const local = localOf(query)
      const frames = local._deferred ?? []
      // Without a subscription there may be no lookup for long, and inserts must show.
      if (!query._qid && query._waiting) local._unvetted = false
      if (this.#isInDoubt(query._shape) && this.#lookups._awaits(question)) continue
      this.#waiting.delete(query)
      local._deferred = undefined
      local._inDoubt = false
      local._unvetted = false
      const [snapshot, ...later] = frames
      if (snapshot) {
        this.#give(query, snapshot)
        this.#arrivals._restart(local)
      }
      for (const frame of later) query._subscriber.onFrame(frame)
      query._show()
      released()
    }
  }

  /** The user is leaving. The end of their writes must not bring their deferred rows to light. */
  _discard(): void {
    for (const query of this.#waiting.keys()) localOf(query)._deferred = undefined
  }

  /** With too many frames, a query goes on as one that resumes from no rows. */
  #append(query: SharedQuery, frames: RowsFrame[], frame: RowsFrame): void {
    const bytes = (this.#bytes.get(frames) ?? 0) + FRAME_OVERHEAD_BYTES + JSON.stringify(frame).length
    this.#bytes.set(frames, bytes)
    frames.push(frame)
    if (bytes < MAX_DEFERRED_BYTES) return
    localOf(query)._deferred = undefined
    query._replace({ version: 0, epoch: CORRECTED, key: [], rows: [], sum: '' })
    this.#arrivals._note()
    this.#wait(query)
    for (const one of frames) this.#give(query, one)
  }

  #give(query: SharedQuery, frame: RowsFrame): void {
    this.#releasing = frame
    query._subscriber.onFrame(frame)
    this.#releasing = undefined
  }

  #wait(query: SharedQuery): void {
    localOf(query)._inDoubt = true
    this.#waiting.set(query, this.#lookups._next)
  }

  #isInDoubt(shape: Shape | undefined): boolean {
    return !!shape && this.#lookups._hasOpen(entitiesOf(shape))
  }
}
