import type { TransportName } from '../protocol/frames.js'
import { parseEvents, readText } from './events.js'
import { pause, type Requests, Retries } from './requests.js'
import { isHidden, Slot } from './slot.js'
import type { Closed } from './types.js'

// A stream without its first event after this time is being buffered.
const FIRST_EVENT_MS = 3000
// The server ends each response within 25 s, so one that is silent for longer is lost.
const SILENCE_MS = 35_000
// A tab without a slot polls at these intervals, and does not wait for frames.
const HIDDEN_INTERVAL_MS = 5000
const VISIBLE_INTERVAL_MS = 1000
// After a send, such a tab does wait this long, because a reply is likely.
const REPLY_WAIT_MS = 2000
// After a response of this length, the server probably has more.
const LARGE_CHARACTERS = 32_000

export interface ReceiverListener {
  /** A response has begun. */
  _carriedBy(transport: TransportName): void
  _frame(text: string): void
  _closed(closed: Closed): void
  _failed(error: unknown): void
}

/** The body of a request, without its position. */
interface Mode {
  readonly stream: boolean
  readonly waitMs?: number
}

/**
 * Receives frames with one request after another. Each says how many frames have arrived, and the
 * server continues from there, so a response may be cut anywhere.
 */
export class Receiver {
  readonly #requests: Requests
  readonly #listener: ReceiverListener
  readonly #slot: Slot
  readonly #mayPoll: boolean
  #streams: boolean
  #after = 0
  #stopped = false
  #expectsReply = false
  /** What the loop waits for, and the means to end it early. */
  #step: { readonly _kind: 'request' | 'interval' | 'retry'; readonly _end: AbortController } | undefined

  constructor(requests: Requests, transports: readonly TransportName[], listener: ReceiverListener) {
    this.#requests = requests
    this.#listener = listener
    this.#slot = new Slot(requests._url)
    this.#streams = transports.includes('stream')
    this.#mayPoll = transports.includes('poll')
  }

  async _run(): Promise<void> {
    try {
      await this.#loop()
    } catch (error) {
      this.#listener._failed(error)
    }
    this.#slot._close() // It may have been granted after the stop.
  }

  _stop(): void {
    this.#stopped = true
    this.#step?._end.abort()
    this.#slot._close()
  }

  /** Something was sent, to which the server may reply. */
  _expectReply(): void {
    this.#expectsReply = true
    if (this.#step?._kind === 'interval') this.#step._end.abort()
  }

  _visibilityChanged(): void {
    const endsEarly = this.#slot._yields ? 'request' : 'interval'
    if (this.#mayPoll && this.#step?._kind === endsEarly) this.#step._end.abort()
  }

  async #loop(): Promise<void> {
    const retries = new Retries()
    while (!this.#stopped) {
      const hasSlot = !this.#mayPoll || (await this.#slot._take())
      const mode = hasSlot
        ? { stream: this.#streams }
        : { stream: false, waitMs: this.#expectsReply ? REPLY_WAIT_MS : 0 }
      this.#expectsReply = false
      const startedAt = Date.now()
      const request = this.#begin('request')
      try {
        const length = await this.#receive(mode, request, retries)
        const rests = !hasSlot && !this.#expectsReply && length < LARGE_CHARACTERS
        if (rests) await pause(isHidden() ? HIDDEN_INTERVAL_MS : VISIBLE_INTERVAL_MS, this.#begin('interval').signal)
      } catch (error) {
        // A request that was aborted here has not failed.
        if (!request.signal.aborted) await pause(retries._failed(error, startedAt), this.#begin('retry').signal)
      }
    }
  }

  #begin(kind: 'request' | 'interval' | 'retry'): AbortController {
    const end = new AbortController()
    this.#step = { _kind: kind, _end: end }
    if (this.#stopped) end.abort()
    return end
  }

  /** Makes one request, and returns the length of the response. */
  async #receive(mode: Mode, request: AbortController, retries: Retries): Promise<number> {
    const abort = () => request.abort()
    const giveUpStreams = () => {
      this.#streams = false
      abort()
    }
    let timer = mode.stream && this.#mayPoll ? setTimeout(giveUpStreams, FIRST_EVENT_MS) : setTimeout(abort, SILENCE_MS)
    let began = false
    let length = 0
    const parse = parseEvents((type, data) => {
      if (request.signal.aborted) return
      if (type === 'open' && data === String(this.#after)) {
        began = true
        retries._succeeded()
        this.#listener._carriedBy(mode.stream ? 'stream' : 'poll')
      } else if (began) this.#take(type, data)
    })
    try {
      const response = await this.#requests._post('receive', { after: this.#after, ...mode }, request.signal)
      await readText(response, (text) => {
        length += text.length
        parse(text)
        if (!began) return
        clearTimeout(timer)
        timer = setTimeout(abort, SILENCE_MS)
      })
    } finally {
      clearTimeout(timer)
    }
    if (!began) throw new Error('the response is not from a Tidewire server')
    return length
  }

  #take(type: string, data: string): void {
    if (type === 'close') this.#listener._closed(JSON.parse(data) as Closed)
    if (type) return
    this.#after++
    this.#listener._frame(data)
  }
}
