import type { TransportOptions, WebSocketLike } from '../transport/types.js'
import type { FromPage, Port, ToPage } from './page.js'
import type { Locks } from './relay.js'

// This loads nothing of the client: what both had would be a file of its own.

// A worker that has not said anything for so long is none.
const WORKER_MS = 1000
// After so many characters the relay hears that they were taken.
const READ = 1 << 16

export interface SharedSocketOptions {
  /** Opens a port to the relay. Throws where there is no worker. */
  readonly connect: () => Port
  /** Hears whether the page shares a connection, or why it does not. */
  readonly told: (tabs: string) => void
  /** How the relay may connect for this page. */
  readonly options?: TransportOptions | undefined
  readonly locks?: Locks | undefined
  readonly WebSocket?: WebSocketLike | undefined
}

/**
 * A WebSocket whose other end is a relay, which shares one connection among the pages of a user.
 * Where no worker answers it is a plain WebSocket, and so are those after it.
 */
export function sharedSocket({ connect, told, options, locks = globalThis.navigator?.locks as unknown as Locks | undefined, WebSocket: Plain = globalThis.WebSocket }: SharedSocketOptions): WebSocketLike {
  const tab = String(Math.random()).slice(2, 14)
  let secret: string | undefined
  let alone = !locks && 'there is no navigator.locks'

  class Socket {
    onopen: (() => void) | null = null
    onmessage: ((event: { readonly data: unknown }) => void) | null = null
    onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null = null
    onerror: (() => void) | null = null
    #timer: ReturnType<typeof setTimeout> | undefined
    readonly #over = new AbortController()
    #port: Port | undefined
    #plain: WebSocket | undefined
    #taken = 0

    constructor(url: string, protocols: string[]) {
      const apart = (why: string) => {
        told((alone = why))
        this.#leave(1000)
        this.#open(new Plain(url, protocols))
      }
      if (alone) {
        apart(alone)
        return
      }
      try {
        this.#port = connect()
      } catch (error) {
        apart(String(error))
        return
      }
      this.#timer = setTimeout(() => apart('the worker does not answer'), WORKER_MS)
      this.#port.onmessage = ({ data }) => this.#hear(data as ToPage)
      const { signal } = this.#over
      // Held as long as the page has this port: a worker that gets the lock takes it for gone.
      const lock = `tidewire:page:${Math.random()}`
      void locks
        ?.request(lock, { signal }, () => {
          this.#say({ open: url, protocols, tab, lock, secret, options })
          return new Promise((free) => (signal.aborted ? free(0) : signal.addEventListener('abort', free)))
        })
        .catch(() => {})
      // A page leaves the back/forward cache when its port gets something, or when the worker waits
      // for a lock of it. The client hears of the end when the page is back: earlier, it would dial
      // again before the page is frozen.
      globalThis.addEventListener?.(
        'pagehide',
        () => {
          this.#leave(1001)
          addEventListener('pageshow', () => this.onclose?.({ code: 1001, reason: 'the page was hidden' }), { once: true })
        },
        { signal },
      )
    }

    get bufferedAmount(): number {
      return this.#plain?.bufferedAmount ?? 0
    }

    get readyState(): number {
      return this.#plain?.readyState ?? 1
    }

    /** The connection is this page's own. */
    #open(plain: WebSocket): void {
      this.#plain = plain
      plain.onopen = () => this.onopen?.()
      plain.onmessage = (event) => this.onmessage?.(event)
      plain.onclose = (event) => this.onclose?.(event)
      plain.onerror = () => this.onerror?.()
    }

    #say(message: FromPage): void {
      this.#port?.postMessage(message)
    }

    #hear(message: ToPage): void {
      if (typeof message === 'string') {
        this.#taken += message.length
        if (this.#taken > READ) {
          this.#say({ read: this.#taken })
          this.#taken = 0
        }
        this.onmessage?.({ data: message })
      } else if ('life' in message) {
        clearTimeout(this.#timer)
        told('shared')
        // Granted when the worker is gone, however it went.
        void locks?.request(message.life, { mode: 'shared', signal: this.#over.signal }, () => this.#end(1006, 'the worker is gone')).catch(() => {})
      } else if ('opened' in message) {
        secret = message.opened
        this.onopen?.()
      } else this.#end(message.closed, message.reason)
    }

    /** Lets go of the worker, which may hear it later. */
    #leave(code: number): void {
      const port = this.#port
      this.#say({ close: code })
      this.#port = undefined
      if (port) port.onmessage = null
      port?.close?.()
      clearTimeout(this.#timer)
      this.#over.abort()
    }

    #end(code: number, reason: string): void {
      if (!this.#port) return
      this.#leave(code)
      this.onclose?.({ code, reason })
    }

    send(text: string): void {
      if (this.#plain) this.#plain.send(text)
      else this.#say(text)
    }

    close(code = 1000, reason = ''): void {
      this.#plain?.close(code, reason)
      this.#end(code, reason)
    }
  }
  return Socket as unknown as WebSocketLike
}
