// The pages' subscriptions to the tickets of live endpoints.
//
// Each is a subscription of its own at the server, because it has its own `after` and ends with its
// first signal. The relay only replaces the sid, since each page numbers its own.
import type { TicketFrame } from '../protocol/frames.js'
import type { Frame } from './frames.js'
import type { Page } from './page.js'
import type { Connection } from './subscriptions.js'

export class Tickets {
  readonly #connection: Connection
  /** The page and its own sid, by the sid at the server. */
  readonly #owners = new Map<unknown, { readonly page: Page; readonly sid: string }>()
  #lastSid = 0

  constructor(connection: Connection) {
    this.#connection = connection
  }

  /** Subscribes, or repeats a subscription of the page. */
  subscribe(page: Page, frame: TicketFrame): void {
    this.#lastSid++
    const [known] = [...this.#owners].find(([, owner]) => owner.page === page && owner.sid === frame.sid) ?? []
    const sid = known ?? `t${this.#lastSid}`
    this.#owners.set(sid, { page, sid: frame.sid })
    this.#connection.send({ ...frame, sid })
  }

  /** Ends the subscription with a page's own sid, or without a sid all of that page. */
  unsubscribe(page: Page, pageSid?: string): void {
    for (const [sid, owner] of this.#owners) {
      if (owner.page !== page || (pageSid !== undefined && owner.sid !== pageSid)) continue
      this.#owners.delete(sid)
      this.#connection.send({ type: 'unsubscribe', sid })
    }
  }

  /** Handles a frame if it is about a subscription to a ticket, and reports whether it is. */
  handle(frame: Frame): boolean {
    if (frame.type === 'queued') {
      const owner = this.#owners.get(frame.for)
      owner?.page._tell({ ...frame, for: owner.sid })
      return true
    }
    const owner = this.#owners.get(frame.sid)
    if (!owner) return frame.type === 'changed'
    this.#owners.delete(frame.sid)
    const { page, sid } = owner
    const isCrowdedOut =
      frame.code === 'SUBSCRIPTION_LIMIT' && [...this.#owners.values()].some((other) => other.page !== page)
    if (isCrowdedOut) this.#connection.movePage(page, 'full')
    else page._tell({ ...frame, sid })
    return true
  }
}
