import type { TransportName } from '../protocol/frames.js'
import { Receiver } from './receiver.js'
import { Requests } from './requests.js'
import { Sender } from './sender.js'
import { type Closed, LOST, type Socket } from './types.js'

/** What the server responds to a request that opens a connection, or rejects it. */
interface Opened {
  readonly id?: string
  readonly code?: string
  readonly detail?: string
  readonly fix?: string
}

/**
 * A socket over HTTP streaming or long polling. Beside the server's frames it delivers one of its
 * own, of the type `transport`: before the first frame, and whenever the transport changes.
 */
export class HttpSocket implements Socket {
  onopen: Socket['onopen'] = null
  onmessage: Socket['onmessage'] = null
  onclose: Socket['onclose'] = null
  onerror: Socket['onerror'] = null
  readonly #requests: Requests
  readonly #sender: Sender
  readonly #receiver: Receiver
  readonly #over = new AbortController()
  /** Why the server has rejected the credential. */
  #rejection: Opened | undefined
  #transport: TransportName | undefined
  #announced: TransportName | undefined

  constructor(
    url: string,
    protocols: readonly string[],
    transports: readonly TransportName[],
    cookies: boolean | undefined,
  ) {
    const lost = (error: unknown) => this.#lose(error)
    this.#requests = new Requests(url, cookies)
    this.#sender = new Sender(this.#requests, { _sent: () => this.#receiver._expectReply(), _failed: lost })
    this.#receiver = new Receiver(this.#requests, transports, {
      _carriedBy: (transport) => {
        this.#transport = transport
        if (this.#announced) this.#announce()
      },
      _frame: (text) => {
        this.#announce()
        this.#deliver(text)
      },
      _closed: (closed) => this.#end(closed),
      _failed: lost,
    })
    this.#open(protocols).catch(lost)
  }

  get bufferedAmount(): number {
    return this.#sender._buffered
  }

  send(text: string): void {
    if (this.#over.signal.aborted) return
    if (this.#rejection) queueMicrotask(() => this.#refuseHello())
    else this.#sender._send(text)
  }

  /** Unlike a WebSocket, it reports no close event for this. */
  close(code = 1000, reason = ''): void {
    if (this.#over.signal.aborted) return
    this.#stopReceiving()
    if (this.#requests._id) this.#sender._close({ code, reason })
  }

  async #open(protocols: readonly string[]): Promise<void> {
    const { signal } = this.#over
    const response = await this.#requests._open(protocols, signal)
    const opened = (await response.json()) as Opened
    if (signal.aborted) return
    if (opened.code === 'SOCKET_UNAUTHENTICATED') this.#rejection = opened
    else if (!opened.id) throw new Error(opened.detail ?? `opening got status ${response.status}`)
    else {
      this.#requests._id = opened.id
      globalThis.document?.addEventListener('visibilitychange', () => this.#receiver._visibilityChanged(), { signal })
      if (globalThis.document) addEventListener('pagehide', () => this.#leave(), { signal })
      void this.#receiver._run()
    }
    this.onopen?.()
  }

  /** Reports a wrong credential as the server does on a WebSocket. */
  #refuseHello(): void {
    const { code, detail, fix } = this.#rejection as Opened
    this.#deliver(JSON.stringify({ type: 'refused', re: 'hello', code, cause: detail, fix }))
    this.#end({ code: 1008, reason: code as string })
  }

  /** Says goodbye, as a browser does for its WebSockets. */
  #leave(): void {
    const closed = { code: 1001, reason: 'the page was hidden' }
    this.#stopReceiving()
    this.#sender._leave(closed)
    // The client hears of it when the page is back. Earlier, it would dial before the page freezes.
    addEventListener('pageshow', () => this.onclose?.(closed), { once: true })
  }

  #announce(): void {
    if (this.#announced === this.#transport) return
    this.#announced = this.#transport
    this.#deliver(JSON.stringify({ type: 'transport', transport: this.#transport }))
  }

  #deliver(data: string): void {
    if (!this.#over.signal.aborted) this.onmessage?.({ data })
  }

  #lose(error: unknown): void {
    this.#end({ code: LOST, reason: (error as Error).message })
  }

  #end(closed: Closed): void {
    if (this.#over.signal.aborted) return
    this.#stopReceiving()
    this.#sender._stop()
    this.onclose?.(closed)
  }

  #stopReceiving(): void {
    this.#over.abort()
    this.#receiver._stop()
  }
}
