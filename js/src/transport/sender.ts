import { pause, type Requests, Retries } from './requests.js'
import type { Closed } from './types.js'

// A request takes frames up to this length, or one that is longer.
const BATCH_CHARACTERS = 64_000
// A request is repeated after this time, plus that of its body on a slow link.
const TIMEOUT_MS = 5000
const CHARACTERS_PER_MS = 10
// After close, nothing notices a dead network, so the failures are bounded.
const FAILURES_WHILE_CLOSING = 3

export interface SenderListener {
  /** The server has taken a request. */
  _sent(): void
  _failed(error: unknown): void
}

/**
 * Sends frames in order, with one request in flight. Each request says how many frames came before
 * it, so the server ignores those that it gets twice.
 */
export class Sender {
  /** The characters that the server has not confirmed. */
  _buffered = 0
  readonly #requests: Requests
  readonly #listener: SenderListener
  readonly #frames: string[] = []
  #seq = 0
  #state: 'idle' | 'sending' | 'stopped' = 'idle'
  #close: Closed | undefined
  #attempt: AbortController | undefined

  constructor(requests: Requests, listener: SenderListener) {
    this.#requests = requests
    this.#listener = listener
  }

  _send(text: string): void {
    this.#frames.push(text)
    this._buffered += text.length
    void this.#run()
  }

  /** Sends the close code after the frames that wait. */
  _close(close: Closed): void {
    this.#close ??= close
    void this.#run()
  }

  /** Sends the close code at once, beside any request in flight, because the page is going away. */
  _leave(close: Closed): void {
    if (this.#state === 'stopped') return
    this._stop()
    const message = { seq: this.#seq, frames: this.#batch(), close: this.#close ?? close }
    this.#requests._post('send', message, null, true).catch(() => {}) // The server's timeout remains.
  }

  _stop(): void {
    this.#state = 'stopped'
    this.#attempt?.abort()
  }

  async #run(): Promise<void> {
    if (this.#state !== 'idle') return
    this.#state = 'sending'
    // Frames that are sent in the same task share a request. A close cannot wait, since the page
    // may be unloading.
    if (!this.#close) await Promise.resolve()
    try {
      await this.#drain()
    } catch (error) {
      this._stop()
      this.#listener._failed(error)
    }
  }

  async #drain(): Promise<void> {
    const retries = new Retries()
    let failuresWhileClosing = 0
    while (this.#state === 'sending') {
      const startedAt = Date.now()
      try {
        await this.#post()
        retries._succeeded()
      } catch (error) {
        if (this.#close) failuresWhileClosing++
        if (failuresWhileClosing >= FAILURES_WHILE_CLOSING) throw error
        await pause(retries._failed(error, startedAt))
      }
    }
  }

  async #post(): Promise<void> {
    const frames = this.#batch()
    const close = frames.length === this.#frames.length ? this.#close : undefined
    const length = frames.reduce((sum, frame) => sum + frame.length, 0)
    const attempt = new AbortController()
    this.#attempt = attempt
    const timer = setTimeout(() => attempt.abort(), TIMEOUT_MS + length / CHARACTERS_PER_MS)
    try {
      await this.#requests._post('send', { seq: this.#seq, frames, close }, attempt.signal, !!close)
    } finally {
      clearTimeout(timer)
    }
    this.#seq += frames.length
    this.#frames.splice(0, frames.length)
    this._buffered -= length
    if (close) this.#state = 'stopped'
    else if (this.#state === 'sending' && !this.#frames.length && !this.#close) this.#state = 'idle'
    this.#listener._sent()
  }

  #batch(): string[] {
    let length = 0
    const end = this.#frames.findIndex((frame) => {
      length += frame.length
      return length > BATCH_CHARACTERS
    })
    return this.#frames.slice(0, end < 0 ? undefined : Math.max(end, 1))
  }
}
