// Delivers the frames of one subscription to its pages, and caches them for pages that join later.
//
// A channel's messages are numbered by offset, if it has history, and a live query's snapshots and
// patches by version. The server repeats frames when the relay fetches history for a page, so each
// page gets only the frames after its own position. If page A is at 9 and the relay fetches 6 to 9
// for page B, only B receives them, and both receive 10.
import type { PartFrame, RowsFrame } from '../protocol/frames.js'
import { withPart } from '../protocol/parts.js'
import type { Publication } from './frames.js'
import { Ring } from './ring.js'
import type { ServerSubscription, Subscriber } from './server-subscription.js'

export class Feed {
  /** The newest frames. */
  readonly cache: Ring
  readonly #subscribers: ServerSubscription['subscribers']
  /** The beginning of a frame that is arriving in parts. Pages get only whole frames. */
  #partialText: string | undefined

  constructor(server: ServerSubscription, cachedFrames: number | undefined) {
    this.#subscribers = server.subscribers
    this.cache = new Ring(cachedFrames)
  }

  get isReceivingParts(): boolean {
    return !!this.#partialText
  }

  /** Appends a part, and returns the frame's text if that was its last part. */
  addPart(part: PartFrame): string | undefined {
    this.#partialText = withPart(this.#partialText, part)
    return part.last ? this.#partialText : undefined
  }

  /**
   * Delivers a channel's message. The page with the given tab id gets only a placeholder with the
   * offset, so that it sees no gap.
   */
  deliverMessage({ id, channel, offset }: Publication, text: string, tabWithoutEcho: string | undefined): void {
    if (offset !== undefined) this.cache._push(offset, text)
    for (const subscriber of this.#subscribers.values()) {
      if (!subscriber.started || hasReceived(subscriber, offset)) continue
      if (offset !== undefined) subscriber.position = offset
      const { page } = subscriber
      if (page._tab !== tabWithoutEcho) page._post(text)
      else if (offset !== undefined) page._tell({ type: 'published', id, channel, offset })
    }
  }

  /** Delivers a live query's snapshot or patch. A snapshot is never treated as a repeat. */
  deliverRows(frame: RowsFrame, text: string): void {
    this.#partialText = undefined
    this.#cacheRows(frame, text)
    for (const subscriber of this.#subscribers.values()) {
      if (!subscriber.started) continue
      if (frame.type === 'patch' && hasReceived(subscriber, frame.version)) continue
      subscriber.position = frame.version
      subscriber.page._post(text)
    }
  }

  /** Delivers the server's notice that it has skipped messages. */
  deliverSkipped(text: string): void {
    for (const { page, started } of this.#subscribers.values()) {
      if (started) page._post(text)
    }
  }

  #cacheRows(frame: RowsFrame, text: string): void {
    if (frame.type === 'patch') {
      this.cache._push(frame.version, text)
    } else if ('items' in frame && frame.items) {
      // Items refer to rows that only the current pages have, so a later page cannot start here.
      this.cache._move(frame.epoch, frame.version)
    } else {
      this.cache._snapshot(frame.epoch, frame.version, text)
    }
  }
}

function hasReceived({ position }: Subscriber, offset: number | undefined): boolean {
  return offset !== undefined && position !== undefined && offset <= position
}
