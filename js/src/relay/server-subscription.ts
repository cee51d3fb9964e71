// The relay's side of one subscription at the server: what the relay has requested, what the server
// has responded, and which pages share the result.
//
// A subscription id, or sid, is chosen by whoever subscribes. The server knows only the relay's sid
// (such as "r1"), and each page knows only its own, so frames for a page get the page's sid.
//
// The relay repeats `subscribe` with the same sid to change an option, to keep presence alive, or
// to fetch history. The server responds to these requests in order.
import type { SubscribedFrame } from '../protocol/frames.js'
import type { Frame, PageSubscribe, Since } from './frames.js'
import type { Page } from './page.js'

/** What a subscription needs of the connection to the server. */
export interface Link {
  send(frame: object): void
  /** Returns the `standby` of the server's `welcome`. */
  supportsStandby(): boolean | undefined
}

/** The channel or live query, as the members of a `subscribe` frame. */
export type Target = Pick<
  PageSubscribe,
  'channel' | 'query' | 'input' | 'shape' | 'parts' | 'edits' | 'orderSum' | 'together'
>

/** One page's share of a subscription. */
export interface Subscriber {
  readonly page: Page
  readonly sid: string
  /** The page waits for access if a row guard rejects the subscription. */
  readonly standby: boolean
  /** The page keeps the result without showing it. */
  spare: boolean
  /** The page has been told its starting position, and receives the frames that follow. */
  started: boolean
  /** The last offset or version that the page has. It is undefined if there is none. */
  position: number | undefined
  /**
   * The page's unanswered `subscribe` frames, oldest first, each as its starting position. An entry
   * that is undefined only asks for a confirmation.
   */
  readonly requests: (Since | undefined)[]
  /** The oldest request needs frames that the relay has to fetch from the server. */
  needsFetch: boolean
}

/** Why the relay sent a `subscribe`: to fetch frames that pages are missing, or another reason. */
export type Purpose = 'fetch' | 'update'

interface RequestOptions {
  readonly since?: Since | undefined
  readonly have?: string | undefined
  /** Asks for a new presence snapshot. */
  readonly resync?: true
}

export class ServerSubscription {
  readonly sid: string
  readonly subscribers = new Map<Page, Subscriber>()
  /** The first request was for a spare subscription, which the server rejects more readily. */
  readonly beganSpare: boolean

  // Options of the next request.
  target: Target
  wantsPresence = false
  wantsAcks = false
  #spare: boolean

  // What the server has responded. See SubscribedFrame for the members.
  confirmed = false
  qid: string | undefined
  stale: boolean | undefined
  shape: SubscribedFrame['shape']
  fingerprint: SubscribedFrame['fingerprint']
  origin: SubscribedFrame['origin']
  harmless: SubscribedFrame['harmless']
  /** The channel's state from the application, as of the start of the subscription. */
  initialData: unknown

  readonly #link: Link
  /** The purpose of each unanswered request, oldest first. */
  readonly #pending: Purpose[] = []

  constructor(link: Link, sid: string, target: Target, spare: boolean) {
    this.#link = link
    this.sid = sid
    this.target = target
    this.#spare = spare
    this.beganSpare = spare
  }

  /** The channel's name. It is undefined for a live query. */
  get channel(): string | undefined {
    return this.target.channel
  }

  get isQuery(): boolean {
    return this.channel === undefined
  }

  /** Whether the server was last told that it may end the subscription to make room. */
  get isSpare(): boolean {
    return this.#spare
  }

  get hasPendingRequest(): boolean {
    return this.#pending.length > 0
  }

  /** Sends `subscribe` with the current options. */
  request(purpose: Purpose, { since, have, resync }: RequestOptions = {}): void {
    this.#pending.push(purpose)
    this.#link.send({
      type: 'subscribe',
      sid: this.sid,
      ...this.target,
      since,
      have,
      presence: this.wantsPresence ? { observe: true, resync } : undefined,
      ack: this.wantsAcks || undefined,
      standby: this.isQuery ? undefined : this.#link.supportsStandby(),
      spare: this.#spare || undefined,
    })
  }

  /** Removes the request that the server has just answered, and returns its purpose. */
  takePendingRequest(): Purpose | undefined {
    return this.#pending.shift()
  }

  recordResponse(response: SubscribedFrame): void {
    this.confirmed = true
    this.qid = response.qid
    this.harmless = response.harmless
    this.stale = response.stale
    if ('data' in response) this.initialData = response.data
    this.shape = response.shape ?? this.shape
    this.fingerprint = response.fingerprint ?? this.fingerprint
    this.origin = response.origin ?? this.origin
  }

  /** Asks for a live query's shape, unless an earlier page has done so. */
  requestShape(): void {
    if (!this.isQuery || this.target.shape) return
    this.target = { ...this.target, shape: true }
    this.request('update')
  }

  /** Tells the server when the subscription becomes spare for all pages, or stops being so. */
  updateSpare(): void {
    const spare = [...this.subscribers.values()].every((subscriber) => subscriber.spare)
    if (spare !== this.#spare) this.#link.send({ type: 'spare', sid: this.sid, spare })
    this.#spare = spare
  }

  /** Passes a frame of the server to all pages, which then continue from the given position. */
  restartSubscribers(frame: Frame, position?: number): void {
    for (const subscriber of this.subscribers.values()) {
      subscriber.started = true
      subscriber.position = position
      subscriber.page._tell({ ...frame, sid: subscriber.sid })
    }
  }
}
