// Publishes the messages of pages over their shared connection.
//
// The echo of a message is the copy that its publisher receives as a subscriber. With
// `echo: false`, the server would omit the message for the whole connection, and so for all pages.
// The relay removes that option, remembers the message, and omits it only for its publisher.

import type { SendQueue } from '../connection/queue.js'
import type { TidewireError } from '../util/error.js'
import type { PagePublish, Publication } from './frames.js'
import type { Page } from './page.js'
import { withTab } from './pages.js'
import { trim } from './ring.js'
import type { Session } from './session.js'

/** How many messages with `echo: false` are remembered. A replay may bring one back at any time. */
const MAX_OMITTED_ECHOES = 1024

export class Publisher {
  readonly #queue: SendQueue
  readonly #session: Session
  /** The publisher's tab id for each message with `echo: false`, by "SESSION ID". */
  readonly #omittedEchoes = new Map<string, string>()

  constructor(queue: SendQueue, session: Session) {
    this.#queue = queue
    this.#session = session
  }

  /** Queues a message. The page gets a refusal if the queue is full or the frame is too large. */
  publish(page: Page, frame: PagePublish, text: string): void {
    const { id, channel, echo, ...rest } = frame
    let outgoing = text
    if (id !== undefined && echo === false) {
      outgoing = JSON.stringify({ ...rest, id, channel })
      this.#omittedEchoes.set(`${this.#session.idOf(page)} ${id}`, page._tab)
      trim(this.#omittedEchoes, MAX_OMITTED_ECHOES)
    }
    const refuse = (error: TidewireError) => page._tell({ ...error, type: 'refused', re: 'publish', id, channel })
    this.#queue._put({ _text: withTab(outgoing, page), _failed: refuse })
  }

  /** Returns the tab id of the page that published a message with `echo: false`, if one did. */
  tabWithoutEcho({ from, id }: Publication): string | undefined {
    return this.#omittedEchoes.get(`${from?.session} ${id}`)
  }
}
