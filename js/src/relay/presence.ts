// Presence in one channel, for all pages that share its subscription.
//
// The roster is the list of a channel's members. The server sends it as a snapshot followed by
// changes, which the relay caches for pages that join later. The relay's own subscription only
// observes the roster. Each page joins and leaves it separately, under its tab id:
//
//   {"type":"presence","channel":"room.1","tab":"42","data":{"name":"Ann"}}
//   {"type":"presence","channel":"room.1","tab":"42","gone":true}
import type { PresenceFrame, PresenceRequest, StateFrame } from '../protocol/frames.js'
import type { Refusal } from './frames.js'
import type { Page } from './page.js'
import { Ring } from './ring.js'
import type { Link, ServerSubscription } from './server-subscription.js'
import { SessionStates } from './session-states.js'

export class Presence {
  readonly #link: Link
  readonly #server: ServerSubscription
  readonly #roster: Ring
  readonly #states = new SessionStates()
  /**
   * The pages that want the roster. A page is `waiting` until it gets a snapshot, and then
   * `following` the changes. It is `waiting` again after it asks for a resync.
   */
  readonly #observers = new Map<Page, 'waiting' | 'following'>()
  /** The pages in the roster, each with its data as JSON, or '' if it has none. */
  readonly #joined = new Map<Page, string>()
  #awaitsSnapshot = false

  constructor(link: Link, server: ServerSubscription, cachedFrames: number | undefined) {
    this.#link = link
    this.#server = server
    this.#roster = new Ring(cachedFrames)
  }

  /** Applies the `presence` option of a page's `subscribe`. */
  subscribe(page: Page, { data, observe, resync }: PresenceRequest): void {
    if (resync || !this.#observers.has(page)) this.#observers.set(page, 'waiting')
    // The cache drops its snapshot after many changes. Pages that then join share one request.
    const needsSnapshot = this.#observers.get(page) === 'waiting' && !this.#roster._all
    if (needsSnapshot && (resync || !this.#awaitsSnapshot)) this.#requestSnapshot()

    // A page repeats `subscribe` as its heartbeat, which does not change its data.
    if (observe) this.#leave(page)
    else if (!this.#joined.has(page)) this.#announce(page, JSON.stringify(data) ?? '')
  }

  /** Replaces a page's data in the roster. */
  update(page: Page, data: unknown): void {
    const { subscribers } = this.#server
    const subscriber = subscribers.get(page)
    if (!subscriber) return
    // A user's pages are one member, whose latest data wins. The page moves to the end, so that
    // rejoinAll also sends its data last.
    subscribers.delete(page)
    subscribers.set(page, subscriber)
    this.#announce(page, JSON.stringify(data))
  }

  removePage(page: Page): void {
    this.#observers.delete(page)
    this.#leave(page)
  }

  /** Joins the pages again, after the server may have removed them for a missing heartbeat. */
  rejoinAll(): void {
    for (const page of this.#server.subscribers.keys()) {
      if (this.#joined.has(page)) this.#announce(page, this.#joined.get(page))
    }
  }

  /** Sends the cached roster and states to each waiting page whose subscription has started. */
  sendRosterToWaitingPages(): void {
    const frames = this.#roster._all
    if (!frames) return
    for (const { page, started } of this.#server.subscribers.values()) {
      if (!started || this.#observers.get(page) !== 'waiting') continue
      this.#observers.set(page, 'following')
      for (const frame of frames) page._post(frame._text)
      for (const text of this.#states.texts()) page._post(text)
    }
  }

  handleRoster(frame: PresenceFrame, text: string): void {
    this.#states.removeOutdated(frame)
    if (frame.snapshot) {
      this.#awaitsSnapshot = false
      this.#roster._snapshot('', frame.version, text)
    } else {
      this.#roster._push(frame.version, text)
    }
    this.#sendToFollowers(text)
    if (frame.snapshot) this.sendRosterToWaitingPages()
  }

  handleState({ session, member }: StateFrame, text: string): void {
    this.#states.set(session, member, text)
    this.#sendToFollowers(text)
  }

  /** Stops expecting a snapshot, so that the next page that needs one requests it. */
  abandonSnapshotRequest(): void {
    this.#awaitsSnapshot = false
  }

  /** Passes the server's refusal of a `subscribe` to the pages that wait for the roster. */
  rejectWaitingPages(refusal: Refusal): void {
    for (const { page, sid } of this.#server.subscribers.values()) {
      if (this.#observers.get(page) === 'waiting') page._tell({ ...refusal, sid })
    }
  }

  #requestSnapshot(): void {
    this.#awaitsSnapshot = true
    this.#server.wantsPresence = true
    this.#server.request('update', { resync: true })
  }

  #sendToFollowers(text: string): void {
    for (const page of this.#server.subscribers.keys()) {
      if (this.#observers.get(page) === 'following') page._post(text)
    }
  }

  #leave(page: Page): void {
    if (this.#joined.has(page)) this.#announce(page, undefined)
  }

  /** Records a page's data and sends it to the server. Undefined takes the page off the roster. */
  #announce(page: Page, json: string | undefined): void {
    const frame = { type: 'presence', channel: this.#server.channel, tab: page._tab }
    if (json === undefined) {
      this.#joined.delete(page)
      this.#link.send({ ...frame, gone: true })
    } else {
      this.#joined.set(page, json)
      this.#link.send({ ...frame, data: json ? JSON.parse(json) : undefined })
    }
  }
}
