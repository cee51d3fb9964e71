// One channel or live query, shared by all pages that subscribe to it.
//
// A Subscription decides what each event means for its parts, which hold the state:
//
//   server    the requests to the server, its responses, and the pages that subscribe
//   feed      delivers frames to the pages, and caches them
//   replay    answers a page's `subscribe` from the cache, or by a fetch of earlier frames
//   presence  the channel's roster
//   acks      the channel's acknowledgements
import type { RowsFrame, SubscribedFrame } from '../protocol/frames.js'
import { Acknowledgements, type AckTimer } from './acknowledgements.js'
import { Feed } from './feed.js'
import type { PageSubscribe, Publication, Refusal } from './frames.js'
import type { Page } from './page.js'
import { Presence } from './presence.js'
import { Replay } from './replay.js'
import type { Link, ServerSubscription } from './server-subscription.js'

export class Subscription {
  readonly server: ServerSubscription
  readonly feed: Feed
  readonly presence: Presence
  readonly acks: Acknowledgements
  readonly #replay: Replay

  constructor(link: Link, server: ServerSubscription, ackTimer: AckTimer, cachedFrames: number | undefined) {
    this.server = server
    this.feed = new Feed(server, cachedFrames)
    this.presence = new Presence(link, server, cachedFrames)
    this.acks = new Acknowledgements(link, server, ackTimer)
    this.#replay = new Replay(server, this.feed)
  }

  /** Handles a page's first or repeated `subscribe`. */
  subscribe(page: Page, frame: PageSubscribe): void {
    const existing = this.server.subscribers.get(page)
    const subscriber = existing ?? {
      page,
      sid: frame.sid,
      standby: !!frame.standby,
      spare: false,
      started: false,
      position: undefined,
      requests: [],
      needsFetch: false,
    }
    this.server.subscribers.set(page, subscriber)
    subscriber.spare = !!frame.spare
    this.server.updateSpare()
    // Without a position, a first request starts at the present, and a repeated one is a heartbeat.
    subscriber.requests.push(frame.since ?? (existing ? undefined : {}))
    if (frame.ack) this.acks.addPage(page)
    if (frame.shape) this.server.requestShape()
    if (frame.presence) this.presence.subscribe(page, frame.presence)
    if (!this.server.confirmed) return
    this.#replay.answerRequests(subscriber)
    this.#replay.fetchIfNeeded()
    this.presence.sendRosterToWaitingPages()
  }

  removePage(page: Page): void {
    this.server.subscribers.delete(page)
    this.#replay.removePage(page)
    this.presence.removePage(page)
    this.acks.removePage(page)
    if (!this.server.subscribers.size) return
    // The page may have been the only one that showed the result, or the one furthest behind.
    this.server.updateSpare()
    this.acks.reportSoon()
  }

  /** Handles the server's response to any of the relay's requests. */
  handleSubscribed(response: SubscribedFrame): void {
    const purpose = this.server.takePendingRequest()
    const isFirst = !this.server.confirmed
    // A query gets another qid when the user's permissions, and so its rows, have changed.
    const hasNewQid = response.qid !== undefined && response.qid !== this.server.qid
    const hasNewShape = !this.server.shape && !!response.shape
    this.server.recordResponse(response)
    if (purpose === 'fetch') this.#handleFetchResponse(response)
    else if (isFirst) this.#start(response)
    else if (hasNewQid || response.recovered === false) this.#restart(response)
    else if (hasNewShape) this.#deliverShape(response)
  }

  /** Handles the refusal of a repeated request, after which the subscription continues. */
  handleRefusal(refusal: Refusal): void {
    const purpose = this.server.takePendingRequest()
    this.presence.abandonSnapshotRequest()
    if (purpose === 'fetch') this.#replay.abandonFetch()
    else this.presence.rejectWaitingPages(refusal)
  }

  handleMessage(message: Publication, text: string, tabWithoutEcho: string | undefined): void {
    const { offset } = message
    if (offset !== undefined) this.acks.recordMessage(offset)
    this.feed.deliverMessage(message, text, tabWithoutEcho)
    this.acks.reportSoon()
    if (offset !== undefined) this.#replay.finishFetchAt(offset)
  }

  handleRows(frame: RowsFrame, text: string): void {
    // No fetch starts while a frame arrives in parts, so pages may have waited for this frame.
    const delayedFetch = this.feed.isReceivingParts && !this.#replay.isFetching
    const completesFetch = frame.type === 'snapshot' && this.#replay.isFetching
    this.feed.deliverRows(frame, text)
    if (delayedFetch || completesFetch) this.#replay.finishFetch()
  }

  handleSkipped(text: string): void {
    this.feed.deliverSkipped(text)
    // The message that would end the fetch may be among the skipped ones.
    if (this.#replay.isFetching) this.#replay.finishFetch()
  }

  #handleFetchResponse(response: SubscribedFrame): void {
    this.acks.rewindTo(response.offset ?? 0)
    this.#replay.handleFetchResponse(response)
    // The roster may have arrived before these pages had started.
    this.presence.sendRosterToWaitingPages()
    this.#replay.finishFetchIfEmpty(response)
  }

  /** Answers the pages that have waited for the server's first response. */
  #start(response: SubscribedFrame): void {
    const { offset, epoch = '', recovered } = response
    const { isQuery, subscribers } = this.server
    if (!isQuery) this.acks.startAt(offset ?? 0)
    if (isQuery && !recovered) {
      // A snapshot follows, which satisfies the first request of every page.
      for (const { requests } of subscribers.values()) requests.shift()
      this.server.restartSubscribers(response)
    } else {
      this.feed.cache._move(epoch, offset)
      for (const subscriber of subscribers.values()) this.#replay.answerRequests(subscriber)
    }
    this.#replay.fetchIfNeeded()
    this.presence.sendRosterToWaitingPages()
  }

  /** Moves all pages to the new position at which the server has restarted the subscription. */
  #restart(response: SubscribedFrame): void {
    if (this.server.isQuery) {
      this.server.restartSubscribers(response)
    } else {
      this.feed.cache._move(response.epoch ?? '', response.offset)
      this.server.restartSubscribers(response, response.offset)
    }
    if (this.#replay.isFetching) this.#replay.finishFetch()
  }

  /** Delivers a shape that a later page asked for. Each page keeps its position. */
  #deliverShape(response: SubscribedFrame): void {
    const epoch = this.feed.cache._epoch
    for (const { page, sid, started, position } of this.server.subscribers.values()) {
      if (started && position !== undefined) page._tell({ ...response, sid, offset: position, epoch, recovered: true })
    }
  }
}
