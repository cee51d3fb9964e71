// The subscriptions of a shared connection: creates them, finds them, and ends them.
//
// Pages that ask for the same channel, or for the same live query with the same input, share one
// subscription at the server. It begins with the first page and ends when the last page leaves.
//
// A sid is a subscription's id, which differs between the relay and each page. A qid names a live
// query's result in the server's frames. A spare subscription is one that no page shows, which the
// server may end to make room. A subscription on standby waits until a row guard grants access.
import { decode, type PartFrame, type RowsFrame, type StatusFrame, type UnsubscribedFrame } from '../protocol/frames.js'
import { AckTimer } from './acknowledgements.js'
import type { Frame, PageSubscribe, Refusal } from './frames.js'
import type { Page } from './page.js'
import { type Link, ServerSubscription, type Target } from './server-subscription.js'
import { Standby } from './standby.js'
import { Subscription } from './subscription.js'

/** What the subscriptions need of their connection. */
export interface Connection extends Link {
  /** Reports whether a page needs another connection, when this one has so many subscriptions. */
  isFull(subscriptions: number): boolean
  /** Disconnects a page so that it reconnects on another connection. */
  movePage(page: Page, reason: string): void
}

export class Subscriptions {
  readonly #connection: Connection
  readonly #cachedFrames: number | undefined
  readonly #byKey = new Map<string, Subscription>()
  readonly #bySid = new Map<string, Subscription>()
  readonly #standby: Standby
  readonly #ackTimer = new AckTimer()
  #lastSid = 0

  constructor(connection: Connection, cachedFrames: number | undefined) {
    this.#connection = connection
    this.#cachedFrames = cachedFrames
    this.#standby = new Standby((frame) => connection.send(frame))
  }

  byChannel(channel: string | undefined): Subscription | undefined {
    return this.#byKey.get(channelKey(channel))
  }

  /** Returns the subscription with one of the relay's own sids. */
  bySid(sid: string): Subscription | undefined {
    return this.#bySid.get(sid)
  }

  /** Adds a page to the subscription that it asks for, which is created if necessary. */
  subscribe(page: Page, frame: PageSubscribe): void {
    const isOnStandby = this.#standby._answer(page, frame)
    if (isOnStandby) return
    const key = keyOf(frame)
    let subscription = this.#byKey.get(key)
    if (!subscription) {
      if (!frame.spare && this.#connection.isFull(this.#countRequired())) {
        this.#connection.movePage(page, 'full')
        return
      }
      subscription = this.#create(key, targetOf(frame), !!frame.spare)
      // A live query may resume from the first page's rows. A channel starts at the present, and
      // each page's history is fetched afterwards.
      const since = subscription.server.isQuery ? frame.since : undefined
      subscription.server.request('update', { since, have: frame.have })
    } else if (subscription.server.initialData !== undefined && !subscription.server.subscribers.has(page)) {
      // The server sends a channel's current state only to a new subscription.
      this.#connection.movePage(page, 'state')
      return
    } else if (subscription.server.target.edits && !frame.edits) {
      subscription = this.#replaceWithoutEdits(key, subscription)
    }
    subscription.subscribe(page, frame)
  }

  /** Handles a page's `unsubscribe`, which has the page's own sid. */
  unsubscribe(page: Page, sid: string): void {
    for (const subscription of [...this.#byKey.values()]) {
      if (subscription.server.subscribers.get(page)?.sid === sid) this.#leave(subscription, page)
    }
    this.#standby._drop(page, sid)
    page._tell({ type: 'unsubscribed', sid })
  }

  /** Handles a page's `spare`, which has the page's own sid. */
  setSpare(page: Page, sid: string, spare: boolean): void {
    for (const { server } of this.#byKey.values()) {
      const subscriber = server.subscribers.get(page)
      if (!subscriber || subscriber.sid !== sid) continue
      subscriber.spare = spare
      server.updateSpare()
    }
  }

  removePage(page: Page): void {
    for (const subscription of [...this.#byKey.values()]) this.#leave(subscription, page)
    this.#standby._drop(page)
  }

  /** Repeats each `subscribe` that has presence, which keeps the pages in the rosters. */
  sendPresenceHeartbeats({ rejoin }: { readonly rejoin: boolean }): void {
    for (const { server, presence } of this.#byKey.values()) {
      if (!server.wantsPresence) continue
      server.request('update')
      if (rejoin) presence.rejoinAll()
    }
  }

  /** Handles a frame if it concerns a subscription on standby, and reports whether it does. */
  handleIfOnStandby(frame: Frame): boolean {
    return this.#standby._take(frame)
  }

  handleRows(frame: RowsFrame, text: string): void {
    for (const subscription of this.#byQid(frame.qid)) subscription.handleRows(frame, text)
  }

  handlePart(part: PartFrame): void {
    for (const { feed } of this.#byQid(part.qid)) {
      const text = feed.addPart(part)
      if (!text) continue
      const frame = decode(text) as RowsFrame | undefined
      if (frame) this.handleRows(frame, text)
    }
  }

  /** Remembers whether a live query is stale, for the responses to pages that join later. */
  recordStatus({ qid, stale }: StatusFrame): void {
    for (const { server } of this.#byQid(qid)) server.stale = stale
  }

  handleUnsubscribed(frame: UnsubscribedFrame): void {
    const subscription = this.bySid(frame.sid)
    // Without a code, the frame only confirms the relay's own `unsubscribe`.
    if (subscription && frame.code) this.#endForAllPages(subscription, frame)
  }

  /** Handles the refusal of a `subscribe`. Refusing the first one ends the subscription. */
  handleRefusal(subscription: Subscription, refusal: Refusal): void {
    const { confirmed, beganSpare } = subscription.server
    if (confirmed) subscription.handleRefusal(refusal)
    else this.#endForAllPages(subscription, beganSpare ? { ...refusal, spare: true } : refusal)
  }

  *#byQid(qid: string): Iterable<Subscription> {
    for (const subscription of this.#byKey.values()) {
      if (subscription.server.qid === qid) yield subscription
    }
  }

  /** Counts the subscriptions that the server cannot end to make room. */
  #countRequired(): number {
    const shown = [...this.#byKey.values()].filter(({ server }) => !server.isSpare)
    return shown.length + this.#standby._size
  }

  #create(key: string, target: Target, spare: boolean): Subscription {
    this.#lastSid++
    const server = new ServerSubscription(this.#connection, `r${this.#lastSid}`, target, spare)
    const subscription = new Subscription(this.#connection, server, this.#ackTimer, this.#cachedFrames)
    this.#byKey.set(key, subscription)
    this.#bySid.set(server.sid, subscription)
    return subscription
  }

  /**
   * Replaces a live query by one that sends whole rows, for a page that does not accept edits.
   * Edits that are still in transit reach no page, and all pages continue from the new snapshot.
   */
  #replaceWithoutEdits(key: string, old: Subscription): Subscription {
    this.#unsubscribeAtServer(old)
    const replacement = this.#create(key, { ...old.server.target, edits: undefined }, false)
    for (const [page, subscriber] of old.server.subscribers) {
      replacement.server.subscribers.set(page, { ...subscriber, started: false, needsFetch: false, requests: [{}] })
    }
    replacement.server.request('update')
    return replacement
  }

  #leave(subscription: Subscription, page: Page): void {
    const { subscribers } = subscription.server
    if (!subscribers.has(page)) return
    subscription.removePage(page)
    if (!subscribers.size) this.#unsubscribeAtServer(subscription)
  }

  /** Tells all pages that the server has rejected or ended their subscription. */
  #endForAllPages(subscription: Subscription, frame: Refusal | UnsubscribedFrame): void {
    if (frame.type !== 'unsubscribed') subscription.server.takePendingRequest()
    // A request that is on its way would begin the subscription again, and block the next sid.
    if (subscription.server.hasPendingRequest && !frame.standby) this.#unsubscribeAtServer(subscription)
    else this.#remove(subscription)
    subscription.server.restartSubscribers(frame)
    if (!frame.standby) return
    const waiting = [...subscription.server.subscribers.values()].filter(({ standby }) => standby)
    this.#standby._keep(frame, new Map(waiting.map(({ page, sid }) => [page, sid])))
  }

  #unsubscribeAtServer(subscription: Subscription): void {
    this.#remove(subscription)
    this.#connection.send({ type: 'unsubscribe', sid: subscription.server.sid })
  }

  #remove(subscription: Subscription): void {
    this.#bySid.delete(subscription.server.sid)
    for (const [key, other] of this.#byKey) {
      if (other === subscription) this.#byKey.delete(key)
    }
  }
}

function channelKey(channel: string | undefined): string {
  return `c${channel}`
}

/** Returns a key that is equal for requests that can share a subscription. */
function keyOf({ channel, query, input = {} }: PageSubscribe): string {
  return query === undefined ? channelKey(channel) : `q${JSON.stringify([query, input])}`
}

function targetOf({ channel, query, input = {}, shape, edits }: PageSubscribe): Target {
  if (query === undefined) return { channel: channel as string }
  // A snapshot may refer to the rows that the first page has. All pages receive that snapshot, so
  // each needs `orderSum` to check that its own rows were in the same order.
  return { query, input, shape, parts: true, edits, orderSum: edits, together: edits }
}
