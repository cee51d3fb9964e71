/**
 * The choice between WebSocket and HTTP. A client loads this folder when a WebSocket first fails.
 * It imports no code of the client, since what both had would be a file of its own.
 */

import type { TransportName } from '../protocol/frames.js'
import { HttpSocket } from './http-socket.js'
import { type Closed, LOST, MOVING, type Socket, type TransportOptions, type WebSocketLike } from './types.js'

const TRANSPORTS: readonly TransportName[] = ['websocket', 'stream', 'poll']
// A WebSocket has this long before HTTP competes with it. connection/connection.ts has that figure.
const HEAD_START_MS = 3000
// WebSocket is tried one last time within this range, when a crowd of reconnects has passed.
const LAST_TRY_MIN_MS = 30_000
const LAST_TRY_SPREAD_MS = 60_000

export interface RaceOptions extends TransportOptions {
  readonly WebSocket?: WebSocketLike | undefined
}

/** A WebSocket that has had its head start before this code was loaded. */
export interface Begun {
  readonly _socket: WebSocket
  /** What was sent on it, if it has opened. */
  readonly _hello: string | undefined
  readonly _failure: Closed | undefined
}

export const areValid = (transports = TRANSPORTS) =>
  transports.length > 0 && transports.every((name) => TRANSPORTS.includes(name))

/** Returns a constructor of sockets that use the best of the allowed transports. */
export function withFallback(options: RaceOptions, begun?: Begun): WebSocketLike {
  const { transports = TRANSPORTS, WebSocket = globalThis.WebSocket } = options
  if (transports.length === 1 && transports[0] === 'websocket') return WebSocket
  return class extends Race {
    constructor(url: string, protocols: string[]) {
      if (!areValid(transports)) {
        throw new TypeError(`transports is [${transports}], but must list some of ${TRANSPORTS.join(', ')}`)
      }
      const openWebSocket = () => new WebSocket(url, protocols) as unknown as Socket
      const openHttp = () => new HttpSocket(url, protocols, transports, options.cookies)
      super(openHttp, transports.includes('websocket') ? openWebSocket : undefined, begun)
    }
  } as unknown as WebSocketLike
}

/**
 * A socket that stands for whichever transport first gets a frame from the server.
 *
 * 1. A WebSocket begins. If it fails, or has no frame after its head start, HTTP begins too.
 * 2. If HTTP opens after the WebSocket has failed, the server may just have restarted. So a second
 *    WebSocket gets a head start, before anything is sent over HTTP.
 * 3. The first frame decides, and the other transport is closed. If all fail, this socket closes.
 * 4. If HTTP has won, a later WebSocket checks whether it is still blocked. If not, this socket
 *    closes, and the client reconnects.
 */
class Race implements Socket {
  onopen: Socket['onopen'] = null
  onmessage: Socket['onmessage'] = null
  onclose: Socket['onclose'] = null
  onerror: Socket['onerror'] = null
  /** 0 while connecting, 1 while open and 3 when closed, as on a WebSocket. */
  readyState = 0
  readonly #openHttp: () => Socket
  readonly #openWebSocket: (() => Socket) | undefined
  /** The sockets that have neither failed nor lost, and those among them that get what is sent. */
  readonly #running = new Set<Socket>()
  readonly #sending = new Set<Socket>()
  /** What was sent before there was a winner. */
  readonly #greeting: string[] = []
  #http: Socket | undefined
  #winner: Socket | undefined
  #firstFailure: Closed | undefined
  /** What happens when the present head start ends, or its WebSocket fails. */
  #afterHeadStart: (() => void) | undefined
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(openHttp: () => Socket, openWebSocket: (() => Socket) | undefined, begun: Begun | undefined) {
    this.#openHttp = openHttp
    this.#openWebSocket = openWebSocket
    if (begun) this.#adopt(begun)
    if (openWebSocket && !begun) this.#giveHeadStart(openWebSocket(), () => this.#beginHttp())
    else this.#beginHttp()
  }

  get bufferedAmount(): number {
    return this.#winner?.bufferedAmount ?? 0
  }

  send(text: string): void {
    if (!this.#winner) this.#greeting.push(text)
    for (const socket of this.#sending) socket.send(text)
  }

  close(code = 1000, reason = ''): void {
    this.readyState = 3
    this.#cancelTimer()
    for (const socket of this.#running) this.#drop(socket).close(code, reason)
  }

  #adopt({ _socket, _hello, _failure }: Begun): void {
    const socket = _socket as unknown as Socket
    this.#firstFailure = _failure
    this.#enter(socket)
    if (_hello) {
      this.readyState = 1
      this.#greeting.push(_hello)
      this.#sending.add(socket)
    }
    if (_failure) this.#drop(socket)
  }

  #enter(socket: Socket): void {
    this.#running.add(socket)
    socket.onopen = () => this.#greet(socket)
    socket.onmessage = (event) => {
      if (!this.#winner) this.#win(socket)
      this.onmessage?.(event)
    }
    socket.onclose = (event) => this.#closed(socket, event)
    socket.onerror = () => {
      // Outside browsers, a dial may fail without a close.
      if (!this.#sending.has(socket)) this.#closed(socket, { code: LOST, reason: '' })
    }
  }

  /** From here on the socket is not heard. */
  #drop(socket: Socket): Socket {
    this.#running.delete(socket)
    this.#sending.delete(socket)
    socket.onopen = socket.onmessage = socket.onclose = null
    socket.onerror = () => {} // In Node, an error without a listener is thrown.
    return socket
  }

  #giveHeadStart(socket: Socket, then: () => void): void {
    this.#enter(socket)
    this.#afterHeadStart = then
    this.#timer = setTimeout(() => this.#endHeadStart(), HEAD_START_MS)
  }

  #endHeadStart(): void {
    const then = this.#afterHeadStart
    this.#cancelTimer()
    then?.()
  }

  #cancelTimer(): void {
    clearTimeout(this.#timer)
    this.#afterHeadStart = undefined
  }

  #beginHttp(): void {
    const http = this.#openHttp()
    this.#http = http
    this.#enter(http)
    http.onopen = () => {
      const runsAlone = this.#running.size === 1
      if (runsAlone && this.#openWebSocket) this.#giveHeadStart(this.#openWebSocket(), () => this.#greet(http))
      else this.#greet(http)
    }
  }

  #greet(socket: Socket): void {
    if (!this.#running.has(socket)) return
    this.#sending.add(socket)
    for (const text of this.#greeting) socket.send(text)
    if (this.readyState) return
    this.readyState = 1
    this.onopen?.()
  }

  #win(winner: Socket): void {
    this.#winner = winner
    this.#cancelTimer()
    for (const socket of this.#running) if (socket !== winner) this.#drop(socket).close(MOVING)
    const openWebSocket = this.#openWebSocket
    if (winner !== this.#http || !openWebSocket) return
    const delay = LAST_TRY_MIN_MS + Math.random() * LAST_TRY_SPREAD_MS
    this.#timer = setTimeout(() => this.#probe(openWebSocket()), delay)
  }

  #closed(socket: Socket, event: Closed): void {
    this.#drop(socket)
    // Any other code is the server's own decision, which another transport would not change.
    const isFinal = socket === this.#winner || (socket !== this.#http && isFromServer(event))
    if (isFinal) {
      this.#end(event)
      return
    }
    this.#firstFailure ??= event
    this.#endHeadStart()
    if (!this.#running.size) this.#end(this.#firstFailure)
  }

  #end(event: Closed): void {
    this.close(MOVING)
    this.onclose?.(event)
  }

  /** Any frame shows that WebSocket works, even the rejection of a token that has expired since. */
  #probe(socket: Socket): void {
    const giveUp = () => {
      this.#cancelTimer()
      this.#drop(socket).close(MOVING)
    }
    this.#running.add(socket)
    this.#timer = setTimeout(giveUp, HEAD_START_MS)
    socket.onopen = () => socket.send('{"type":"hello","protocol":1}')
    socket.onmessage = () => this.#end({ code: MOVING, reason: 'WebSocket works again' })
    socket.onclose = socket.onerror = giveUp
  }
}

/** Runtimes report a failed handshake with 1006 or a lower code, and TLS failures with 1015. */
const isFromServer = ({ code }: Closed) => code > LOST && code !== 1015
