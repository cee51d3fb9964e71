// Combines the acknowledgements of the pages that share a channel's subscription.
//
// A page that subscribes with `ack` reports the offset up to which it has processed messages. The
// server sees one subscriber, so the relay reports the page that is furthest behind: with pages at
// 40 and 35, it acknowledges 35. Pages that subscribed without `ack` do not count.
import { createTimer } from '../util/timer.js'
import type { Page } from './page.js'
import type { Link, ServerSubscription } from './server-subscription.js'

// An acknowledgement is sent after this delay, or at once when it covers this many messages.
const DELAY_MS = 100
const BATCH_SIZE = 32

/** The acknowledgements of one subscription. */
export class Acknowledgements {
  readonly #link: Link
  readonly #server: ServerSubscription
  readonly #timer: AckTimer
  /** The offset that each page has acknowledged. */
  readonly #offsets = new Map<Page, number>()
  /** The offset of the latest message. It goes back when the server repeats messages. */
  #received = 0
  /** The offset that the server knows to be acknowledged. */
  #reported = 0

  constructor(link: Link, server: ServerSubscription, timer: AckTimer) {
    this.#link = link
    this.#server = server
    this.#timer = timer
  }

  /** Counts a page from now on. The first page turns acknowledgements on at the server. */
  addPage(page: Page): void {
    if (this.#offsets.has(page)) return
    this.#offsets.set(page, 0)
    if (this.#server.wantsAcks) return
    this.#server.wantsAcks = true
    if (this.#server.confirmed) this.#server.request('update')
  }

  removePage(page: Page): void {
    this.#offsets.delete(page)
  }

  /** Records the offset after which the subscription starts. */
  startAt(offset: number): void {
    this.#reported = offset
    this.#received = offset
  }

  /** Records that the server will repeat the messages after an offset. */
  rewindTo(offset: number): void {
    this.startAt(Math.min(this.#reported, offset))
  }

  recordMessage(offset: number): void {
    this.#received = offset
  }

  /** Handles a page's `ack`. */
  acknowledge(page: Page, offset: number): void {
    const previous = this.#offsets.get(page)
    if (previous === undefined) return
    this.#offsets.set(page, Math.max(previous, offset))
    this.reportSoon()
  }

  /** Reports any progress to the server: at once for a full batch, and otherwise after a delay. */
  reportSoon(): void {
    const offset = this.#unreportedOffset()
    if (offset === undefined) return
    if (offset - this.#reported >= BATCH_SIZE) this.reportNow()
    else this.#timer.schedule(this)
  }

  reportNow(): void {
    const offset = this.#unreportedOffset()
    if (offset === undefined) return
    this.#reported = offset
    this.#link.send({ type: 'ack', channel: this.#server.channel, offset })
  }

  /** Returns the offset that all pages have acknowledged, if the server does not know it yet. */
  #unreportedOffset(): number | undefined {
    if (!this.#offsets.size) return undefined
    const offset = Math.min(this.#received, ...this.#offsets.values())
    return offset <= this.#reported ? undefined : offset
  }
}

/** Sends the delayed acknowledgements of all subscriptions of a connection together. */
export class AckTimer {
  readonly #timer = createTimer()
  readonly #scheduled = new Set<Acknowledgements>()

  schedule(acknowledgements: Acknowledgements): void {
    this.#scheduled.add(acknowledgements)
    if (!this.#timer._on) this.#timer._set(DELAY_MS, () => this.#flush())
  }

  #flush(): void {
    for (const acknowledgements of this.#scheduled) acknowledgements.reportNow()
    this.#scheduled.clear()
  }
}
