import type { ReachedFrame, ServerFrame } from '../socket/frames.js'
import { createTimer } from '../socket/timer.js'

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
 */
export class Resumption {
  readonly #frames: ServerFrame[] = []
  /** The version that the frames lead to, by query. Infinity after a snapshot. */
  readonly #versions = new Map<string | undefined, number>()
  readonly #timer = createTimer()
  readonly #show: (frames: readonly ServerFrame[]) => void
  #unanswered: number
  #targets: ReachedFrame['lists'] | undefined

  /** `show` is called once, with all frames in their order. */
  constructor(subscriptions: number, show: (frames: readonly ServerFrame[]) => void) {
    this.#unanswered = subscriptions
    this.#show = show
  }

  _take(frame: ServerFrame): void {
    if (!this.#frames.length) this.#timer._set(HOLD_MS, () => this.#end())
    this.#frames.push(frame)
    const isUrgent = this.#mayEndAccess(frame)
    if (frame.type === 'reached' && frame.id === RESUMPTION_ID) this.#targets = frame.lists
    else if (frame.type === 'subscribed') {
      this.#unanswered--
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

  /** Any change to a query that has caught up may be a revocation. */
  #mayEndAccess(frame: ServerFrame): boolean {
    return 'code' in frame || 'denied' in frame || ('sum' in frame && this.#hasCaughtUp(frame.qid))
  }

  #end(): void {
    this.#timer._clear()
    this.#show(this.#frames)
  }
}
