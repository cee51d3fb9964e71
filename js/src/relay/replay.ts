// Answers the `subscribe` frames of pages, and replays the frames that each page is missing.
//
// A replay comes from the feed's cache if possible. Otherwise the relay makes a fetch: it repeats
// its own `subscribe` with an earlier position, and the server sends the frames again. The head is
// the newest offset or version that the relay has received.
//
// Suppose that the cache holds the offsets 7 to 9. A page that resumes after 7 gets 8 and 9 at
// once. A page that resumes after 3 needs a fetch, which ends when the server has repeated 4 to 9.
// For a live query, a fetch asks for a snapshot and ends with it.
//
// A fetch moves the subscription's position at the server, so only one runs at a time.
import type { SubscribedFrame } from '../protocol/frames.js'
import type { Feed } from './feed.js'
import type { Since } from './frames.js'
import type { Page } from './page.js'
import type { Numbered } from './ring.js'
import type { ServerSubscription, Subscriber } from './server-subscription.js'

interface Fetch {
  /** The pages for which the fetch was made. */
  readonly pages: Set<Page>
  readonly since: Since
  /** The offset with which a channel's fetch ends. It is infinite until the server responds. */
  lastOffset: number
}

/** The cached frames that answer a request. */
interface CacheHit {
  readonly frames: readonly Numbered[]
  /** The frames continue from the page's own position. */
  readonly recovered?: true
}

/** The position that asks the server for a live query's snapshot. */
const SNAPSHOT: Since = { offset: 0, epoch: '' }

export class Replay {
  readonly #server: ServerSubscription
  readonly #feed: Feed
  #fetch: Fetch | undefined

  constructor(server: ServerSubscription, feed: Feed) {
    this.#server = server
    this.#feed = feed
  }

  get isFetching(): boolean {
    return this.#fetch !== undefined
  }

  removePage(page: Page): void {
    this.#fetch?.pages.delete(page)
  }

  /** Answers a page's requests in order, and stops at the first one that needs a fetch. */
  answerRequests(subscriber: Subscriber): void {
    const { requests } = subscriber
    while (requests.length) {
      const [since] = requests
      if (since) {
        const replayed = this.#replayFromCache(subscriber, since)
        subscriber.needsFetch = !replayed
        if (!replayed) return
      } else {
        this.#confirm(subscriber)
      }
      requests.shift()
    }
  }

  /** Starts a fetch if a page needs one and none is running. */
  fetchIfNeeded(): void {
    // A fetch would make the server restart a frame that is arriving in parts.
    if (this.#fetch || this.#feed.isReceivingParts || !this.#server.confirmed) return
    const waiting = [...this.#server.subscribers.values()].filter(({ needsFetch }) => needsFetch)
    // Pages that resume from a position go before pages that want the last few messages.
    const resuming = waiting.filter(({ requests }) => requests[0]?.last === undefined)
    const served = resuming.length ? resuming : waiting
    if (!served.length) return
    const since = this.#server.isQuery ? SNAPSHOT : earliest(served.map(({ requests }) => requests[0] as Since))
    this.#fetch = { pages: new Set(served.map(({ page }) => page)), since, lastOffset: Infinity }
    this.#server.request('fetch', { since })
  }

  /** Tells the pages of the fetch where their frames start. The feed then delivers the frames. */
  handleFetchResponse(response: SubscribedFrame): void {
    const { offset = 0, epoch = '', recovered } = response
    const { cache } = this.#feed
    const { isQuery, subscribers } = this.#server
    if (!isQuery && (cache._epoch !== epoch || cache._head === undefined)) cache._move(epoch, offset)
    const fetch = this.#fetch
    if (!fetch) return
    fetch.lastOffset = cache._head ?? 0
    for (const page of fetch.pages) {
      const subscriber = subscribers.get(page)
      const since = subscriber?.requests[0]
      if (!subscriber || !since) continue
      // The server has lost the earliest position, but the next fetch may recover a later one.
      const mayRecoverLater = !isQuery && recovered === false && since !== fetch.since && since.epoch === epoch
      if (mayRecoverLater) continue
      subscriber.requests.shift()
      subscriber.needsFetch = false
      if (isQuery) this.#startAtSnapshot(subscriber, response)
      else this.#startInHistory(subscriber, since, response)
    }
  }

  /** Finishes a channel's fetch if the server's response shows that no messages will follow. */
  finishFetchIfEmpty({ offset = 0 }: SubscribedFrame): void {
    if (!this.#server.isQuery && offset >= (this.#feed.cache._head ?? 0)) this.finishFetch()
  }

  /** Finishes a channel's fetch if the message with this offset was its last. */
  finishFetchAt(offset: number): void {
    if (this.#fetch && offset >= this.#fetch.lastOffset) this.finishFetch()
  }

  /** Ends the fetch, if there is one, and serves the requests that have been waiting. */
  finishFetch(): void {
    this.#fetch = undefined
    for (const subscriber of [...this.#server.subscribers.values()]) this.answerRequests(subscriber)
    this.fetchIfNeeded()
  }

  /** Ends a fetch that the server has rejected. The next request of a page starts another. */
  abandonFetch(): void {
    this.#fetch = undefined
  }

  /** Returns the members that are common to the relay's own `subscribed` frames. */
  #responseFor({ sid }: Subscriber) {
    const { channel, qid, shape, fingerprint, origin, stale } = this.#server
    return { type: 'subscribed', sid, channel, qid, shape, fingerprint, origin, stale }
  }

  /** Tells a page that it is still subscribed, and at which position. */
  #confirm(subscriber: Subscriber): void {
    const { page, position } = subscriber
    const location = position === undefined ? {} : { offset: position, epoch: this.#feed.cache._epoch }
    page._tell({ ...this.#responseFor(subscriber), ...location })
  }

  /** Answers a request from the cache, and reports whether that was possible. */
  #replayFromCache(subscriber: Subscriber, since: Since): boolean {
    const { page } = subscriber
    const { isQuery, harmless, initialData } = this.#server
    const { _head: head, _epoch: epoch } = this.#feed.cache
    const response = { ...this.#responseFor(subscriber), harmless, data: subscriber.started ? undefined : initialData }
    if (!isQuery && head === undefined) {
      // The channel has no history, so there is nothing to replay.
      subscriber.started = true
      page._tell(response)
      return true
    }
    const hit = this.#findInCache(since)
    if (!hit || this.#hasOutgrownHarmless(since)) return false
    const { frames, recovered } = hit
    subscriber.started = true
    subscriber.position = head
    const offset = frames[0] ? frames[0]._at - 1 : head
    const startsWithSnapshot = isQuery && !recovered
    page._tell(startsWithSnapshot ? response : { ...response, offset, epoch, recovered })
    for (const frame of frames) page._post(withoutCommit(frame._text))
    return true
  }

  #findInCache({ last, offset, epoch }: Since): CacheHit | undefined {
    const { cache } = this.#feed
    const { isQuery } = this.#server
    if (last !== undefined) {
      const frames = cache._last(last)
      return frames && { frames }
    }
    if (offset !== undefined) {
      // A live query sends an empty epoch when it distrusts its rows and needs a new snapshot.
      if (isQuery && !epoch) return undefined
      const frames = cache._since(epoch || cache._epoch, offset)
      if (frames) return { frames, recovered: true }
      if (!isQuery) return undefined
    }
    const frames = isQuery ? cache._all : []
    return frames && { frames }
  }

  /**
   * Reports whether a page resumes within the harmless versions, in which no access was revoked,
   * and later versions have followed. Only the server knows whether those are harmless too. The
   * page needs to know, so that it can show a row's move between two queries in one step.
   */
  #hasOutgrownHarmless({ epoch, offset = -1 }: Since): boolean {
    const { harmless } = this.#server
    if (!epoch || harmless?.epoch !== epoch) return false
    const head = this.#feed.cache._head ?? 0
    return harmless.from <= offset && offset <= harmless.to && harmless.to < head
  }

  #startAtSnapshot(subscriber: Subscriber, response: SubscribedFrame): void {
    subscriber.started = true
    subscriber.position = undefined
    subscriber.page._tell({ ...response, sid: subscriber.sid })
  }

  /** Starts a page at the position that it asked for, or the nearest that the server has. */
  #startInHistory(subscriber: Subscriber, since: Since, response: SubscribedFrame): void {
    const { offset = 0, epoch = '', recovered } = response
    const { channel, initialData } = this.#server
    const head = this.#feed.cache._head ?? 0
    const data = response.data ?? (subscriber.started || recovered ? undefined : initialData)
    let position = offset
    if (since.last !== undefined) position = Math.max(offset, head - since.last)
    else if (recovered) position = Math.max(offset, since.offset as number)
    subscriber.started = true
    subscriber.position = position
    const outcome = since.last === undefined ? { recovered } : {}
    subscriber.page._tell({
      type: 'subscribed',
      sid: subscriber.sid,
      channel,
      offset: position,
      epoch,
      data,
      ...outcome,
    })
  }
}

/** Returns the start that covers all the given ones. Either all have `last`, or none has. */
function earliest(starts: readonly Since[]): Since {
  const counts = starts.flatMap(({ last }) => (last === undefined ? [] : [last]))
  if (counts.length) return { last: Math.max(...counts) }
  return starts.reduce((a, b) => ((b.offset as number) < (a.offset as number) ? b : a))
}

/**
 * Removes the commit number from a cached frame. A page would otherwise wait for that commit's
 * `settled` frame, which has already passed.
 */
function withoutCommit(text: string): string {
  if (!text.includes('"commit":')) return text
  const { commit: _, ...frame } = JSON.parse(text) as Record<string, unknown>
  return JSON.stringify(frame)
}
