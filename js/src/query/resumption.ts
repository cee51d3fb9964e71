import type { ReachedFrame, ServerFrame, SubscribedFrame } from '../protocol/frames.js'
import { createTimer } from '../util/timer.js'
import { keepsRows, type List } from './list.js'

export const RESUMPTION_ID = 'resumed'
/** How long a frame waits for those that it is shown with, which may never come. */
export const HOLD_MS = 250
const MAX_FRAMES = 1024

/**
 * Collects the responses to the resubscriptions of a new connection, so that a row which has moved
 * meanwhile leaves one list and enters the other in the same notification.
 *
 * A recovered subscription does not say how many patches follow, so the client sends a `reach`
 * behind its subscriptions, whose response names the versions to wait for.
 *
 * A revocation waits for nothing. So a frame that removes or changes a row ends the wait, unless
 * the server has called its version harmless.
 */
export class Resumption {
  readonly #frames: ServerFrame[] = []
  /** The version that the frames lead to, by query. Infinity after a snapshot. */
  readonly #versions = new Map<string | undefined, number>()
  readonly #answers = new Map<string | undefined, SubscribedFrame>()
  readonly #listOf: (sid: string) => List | undefined
  readonly #timer = createTimer()
  readonly #show: (frames: readonly ServerFrame[]) => void
  #unanswered: number
  #targets: ReachedFrame['lists'] | undefined

  /** `show` is called once, with all frames in their order. */
  constructor(
    subscriptions: number,
    listOf: (sid: string) => List | undefined,
    show: (frames: readonly ServerFrame[]) => void,
  ) {
    this.#unanswered = subscriptions
    this.#listOf = listOf
    this.#show = show
  }

  _take(frame: ServerFrame): void {
    if (!this.#frames.length) this.#timer._set(HOLD_MS, () => this.#end())
    this.#frames.push(frame)
    const isUrgent = this.#mayEndAccess(frame)
    if (frame.type === 'reached' && frame.id === RESUMPTION_ID) this.#targets = frame.lists
    else if (frame.type === 'subscribed') {
      this.#unanswered--
      this.#answers.set(frame.qid, frame)
      this.#versions.set(frame.qid, frame.recovered ? (frame.offset ?? 0) : -1)
    } else if (frame.type === 'patch') this.#versions.set(frame.qid, frame.version)
    else if (frame.type === 'snapshot' || (frame.type === 'part' && frame.last)) this.#versions.set(frame.qid, Infinity)
    const isWhole = this.#unanswered <= 0 && [...this.#versions.keys()].every((qid) => this.#hasCaughtUp(qid))
    if (isUrgent || isWhole || this.#frames.length >= MAX_FRAMES) this.#end()
  }

  _abandon(): void {
    this.#timer._clear()
  }

  #hasCaughtUp(qid = ''): boolean {
    return (this.#versions.get(qid) ?? -1) >= (this.#targets?.[qid]?.offset ?? Infinity)
  }

  #mayEndAccess(frame: ServerFrame): boolean {
    if ('code' in frame || 'denied' in frame) return true
    if (!('sum' in frame || (frame.type === 'part' && frame.last))) return false
    if (this.#hasCaughtUp(frame.qid)) return true
    const { sid = '', harmless } = this.#answers.get(frame.qid) ?? {}
    const list = this.#listOf(sid)
    const hasNoRules = harmless && !harmless.epoch
    if (!list?._rows.length || hasNoRules) return false
    // The version of a frame in parts is not known here.
    if (frame.type === 'part') return true
    const isHarmless = harmless?.epoch === list._epoch && harmless.from <= list._version && frame.version <= harmless.to
    return !isHarmless && !keepsRows(list, frame)
  }

  #end(): void {
    this.#timer._clear()
    this.#show(this.#frames)
  }
}
