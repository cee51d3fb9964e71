import type { TransportOptions } from '../transport/types.js'

/** One end of a MessageChannel, or of anything that behaves the same. */
export interface Port {
  postMessage(message: unknown): void
  onmessage: ((event: { readonly data: unknown }) => void) | null
  close?(): void
}

/** What a page says on its port. A text is a frame of the protocol. */
export type FromPage =
  | string
  | {
      readonly open: string
      readonly protocols: string[]
      /** Names the page among those of its user. */
      readonly tab: string
      /** A lock that the page holds as long as it has this port. */
      readonly lock: string
      /** That of the connection before: the session goes on with it, also in another worker. */
      readonly secret?: string | undefined
      /** They apply if the relay opens a connection for this page. Earlier clients send none. */
      readonly options?: TransportOptions | undefined
    }
  | { readonly close: number }
  /** So many characters were taken. */
  | { readonly read: number }

/** What a page hears. */
export type ToPage =
  | string
  /** A worker is there. It holds this lock as long as it lives. */
  | { readonly life: string }
  | { readonly opened: string }
  | { readonly closed: number; readonly reason: string }

// A page that has not taken so many characters is cut off. It comes back with its positions.
const UNREAD = 1 << 20
// A large frame raises the bound by this many times its length, until the page has caught up.
const LARGE_FRAMES = 3

/** A page on a shared connection: what the other end of its socket is. */
export class Page {
  readonly _tab: string
  readonly #port: Port
  readonly #uplink: PageOwner
  #unread = 0
  #largest = 0
  readonly #over = new AbortController()
  _build: string | undefined
  /** It waits for the answer to a hello. */
  _greets = false

  constructor(port: Port, uplink: PageOwner, tab: string) {
    this.#port = port
    this.#uplink = uplink
    this._tab = tab
  }

  /** Aborted when the page's socket is over. */
  get _signal(): AbortSignal {
    return this.#over.signal
  }

  /** Hands the page a frame, which it parses for itself. */
  _post(text: string): void {
    if (this._signal.aborted) return
    this.#unread += text.length
    this.#port.postMessage(text)
    if (text.length > UNREAD / 2) this.#largest = Math.max(this.#largest, text.length)
    if (this.#unread > UNREAD + LARGE_FRAMES * this.#largest) this._end(1013, 'backpressure')
  }

  _tell(frame: object): void {
    this._post(JSON.stringify(frame))
  }

  _say(message: Exclude<ToPage, string>): void {
    if (!this._signal.aborted) this.#port.postMessage(message)
  }

  /** A frame of the page, which may not have heard yet that its socket is over. */
  _take(text: string): void {
    if (!this._signal.aborted) this.#uplink.handlePageFrame(this, text)
  }

  _read(characters: number): void {
    this.#unread -= characters
    this.#largest = Math.min(this.#largest, this.#unread)
  }

  /** Ends the page's socket. */
  _end(code: number, reason: string): void {
    this._say({ closed: code, reason })
    this._leave(code)
  }

  /** The page has ended its socket, or is gone. */
  _leave(code: number): void {
    if (this._signal.aborted) return
    this.#over.abort()
    this.#uplink.removePage(this, code)
  }
}

/** What a page reports to. */
interface PageOwner {
  handlePageFrame(page: Page, text: string): void
  removePage(page: Page, code: number): void
}
