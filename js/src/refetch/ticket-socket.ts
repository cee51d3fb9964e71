import { createHeartbeat } from '../connection/heartbeat.js'
import { SUBPROTOCOL, type TicketFrame, type Welcome } from '../protocol/frames.js'
import { createBackoff } from '../util/backoff.js'
import { isHidden, onWake } from '../util/platform.js'
import { createTimer } from '../util/timer.js'
import type { Link, LinkFrame, Receiver } from './signals.js'

/** The interval of heartbeats until the server names its own. A dial may take three of them. */
const DIALLING_MS = 5000
const MAX_REDIAL_MS = 10_000
/** The socket outlives its last subscription by this time, since the next ticket is on its way. */
const LINGER_MS = 30_000
const HELLO = { type: 'hello', protocol: 1 }

/** Returns the address of the socket, given that or the address of the server. */
export function socketUrl(address: string | URL): string {
  const absolute = String(address).replace(/^\/(?!\/)/, `${globalThis.location?.origin}/`)
  return absolute.replace(/^http/, 'ws').replace(/(\/v1\/socket)?\/?(\?.*)?$/, '/v1/socket$2')
}

/**
 * A WebSocket that presents a ticket in place of a credential, and can only subscribe to tickets.
 * It dials while somebody waits for a ticket and the page is visible.
 */
export class TicketSocket implements Link {
  /** Whether the server has said welcome on the current socket. */
  isConnected = false
  spreadMs = 0

  readonly #url: string
  readonly #receiver: Receiver
  readonly #backoff = createBackoff(Math.random, { maxMs: MAX_REDIAL_MS })
  readonly #redial = createTimer()
  readonly #linger = createTimer()
  readonly #heartbeat = createHeartbeat(
    () => this.#send(HELLO),
    () => this.#close(this.#heardAt),
  )
  #socket: WebSocket | undefined
  #heardAt = 0
  #lastSid = 0

  constructor(url: string, receiver: Receiver) {
    this.#url = url
    this.#receiver = receiver
    onWake(() => {
      if (this.isConnected) this.#heartbeat._probe()
      else this.#dial()
    })
  }

  hold(): void {
    this.#linger._clear()
    if (!this.#redial._on) this.#dial()
  }

  release(): void {
    if (this.#socket) this.#linger._set(LINGER_MS, () => this.#close())
  }

  subscribe(ticket: Omit<TicketFrame, 'type' | 'sid'>, sid = this.#nextSid()): ReturnType<Link['subscribe']> {
    this.#send({ type: 'subscribe', sid, ...ticket })
    return { sid, cancel: () => this.#send({ type: 'unsubscribe', sid }) }
  }

  #nextSid(): string {
    this.#lastSid++
    return String(this.#lastSid)
  }

  #dial(): void {
    const ticket = this.#receiver.newest
    if (this.#socket || !ticket || isHidden()) return
    try {
      this.#socket = new WebSocket(this.#url, [SUBPROTOCOL, `tidewire.ticket.${ticket}`])
    } catch (error) {
      // The address is malformed, or a page on https has named one without TLS.
      console.warn(`tidewire: cannot connect to ${this.#url}, so the page polls`, error)
      this.#receiver.giveUp(ticket)
      return
    }
    this.#socket.onopen = () => this.#send(HELLO)
    this.#socket.onmessage = ({ data }) => this.#handle(JSON.parse(data), ticket)
    this.#socket.onclose = () => this.#close()
    this.#heartbeat._begin(DIALLING_MS)
  }

  /** `presented` is the ticket with which the socket was opened. */
  #handle(frame: LinkFrame, presented: string): void {
    this.#heardAt = performance.now()
    this.#heartbeat._heard()
    if (frame.type === 'welcome') this.#welcome(frame)
    // The server cannot read that ticket. The refetch will bring another for the next dial.
    else if (frame.type === 'refused' && !this.isConnected) this.#receiver.giveUp(presented)
    else this.#receiver.onFrame(frame)
  }

  #welcome({ heartbeatMs = DIALLING_MS, spreadMs = 0 }: Welcome): void {
    this.spreadMs = spreadMs
    if (this.isConnected) {
      // Only a connection that has lasted until a heartbeat ends the back-off.
      this.#backoff._failures = 0
      this.#heartbeat._answered()
      return
    }
    this.isConnected = true
    this.#heartbeat._begin(heartbeatMs)
    this.#receiver.onConnect()
  }

  #send(frame: object): void {
    if (this.#socket?.readyState === WebSocket.OPEN) this.#socket.send(JSON.stringify(frame))
  }

  #close(heardAt?: number): void {
    const socket = this.#socket
    if (!socket) return
    socket.onmessage = null
    socket.onclose = null
    socket.close()
    this.#socket = undefined
    this.isConnected = false
    this.#heartbeat._clear()
    this.#linger._clear()
    this.#redial._set(this.#backoff._next(), () => this.#dial())
    this.#receiver.onDisconnect(heardAt)
  }
}
