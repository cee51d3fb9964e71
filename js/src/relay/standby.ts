import type { Frame } from './frames.js'
import type { Page } from './page.js'

/** A subscription that a row guard has rejected, and that the server keeps. */
interface Kept {
  readonly _rejection: Frame
  /** The pages that wait for access, each with its own sid. */
  readonly _pages: Map<Page, string>
}

/** The subscriptions of a shared connection that wait until a row guard grants access. */
export class Standby {
  /** By channel. */
  readonly #kept = new Map<unknown, Kept>()
  readonly #send: (frame: Frame) => void

  constructor(send: (frame: Frame) => void) {
    this.#send = send
  }

  get _size(): number {
    return this.#kept.size
  }

  /** Keeps a subscription for the pages that have been told its rejection. */
  _keep(rejection: Frame, pages: Map<Page, string>): void {
    const kept = { _rejection: rejection, _pages: pages }
    this.#kept.set(rejection.channel, kept)
    if (!pages.size) this.#end(kept)
  }

  /** Answers a page's subscribe if the channel is kept here, and reports whether it is. */
  _answer(page: Page, { sid, channel, standby }: Frame): boolean {
    const kept = this.#kept.get(channel)
    if (!kept) return false
    if (standby) kept._pages.set(page, sid as string)
    page._tell({ ...kept._rejection, type: 'refused', re: 'subscribe', sid, standby })
    // The channel's ordinary guard may have changed its answer, which the server learns by asking.
    this.#send({ type: 'subscribe', sid: kept._rejection.sid, channel, standby: true })
    return true
  }

  /** Forgets one subscription of a page, or all without a sid. */
  _drop(page: Page, sid?: unknown): void {
    for (const kept of [...this.#kept.values()]) {
      if (sid === undefined || kept._pages.get(page) === sid) kept._pages.delete(page)
      if (!kept._pages.size) this.#end(kept)
    }
  }

  /** Takes a frame of the server if it is about a kept subscription, and reports whether it is. */
  _take(frame: Frame): boolean {
    const channel = frame.channel
    const kept = this.#kept.get(channel)
    if (!kept || frame.sid !== kept._rejection.sid) return false
    if (frame.standby) return true
    this.#end(kept)
    // Without a code it is `granted`, or the answer to a heartbeat that was on its way.
    const news = frame.code ? frame : { type: 'granted', channel }
    for (const [page, sid] of kept._pages) page._tell({ ...news, sid })
    return true
  }

  #end({ _rejection: { channel, sid } }: Kept): void {
    this.#kept.delete(channel)
    this.#send({ type: 'unsubscribe', sid })
  }
}
