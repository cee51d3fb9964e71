import type { LinkedClient } from '../../client/client.js'
import type { Backoff } from '../../util/backoff.js'
import { onWake } from '../../util/platform.js'
import { createTimer } from '../../util/timer.js'
import { DISCONNECTED, encode, type Part, RESEND, Reader, UNAUTHORIZED } from './messages.js'

/** Why a document is not connected. */
export interface Outage {
  readonly status: 'connecting' | 'offline' | 'denied'
  readonly reason?: string | undefined
  /** The server has the document, but cannot read it. */
  readonly unreadable?: boolean
  /** The document needs a newer editor. */
  readonly outdated?: boolean
  /** The server was reached, and could not open the document. */
  readonly answered?: boolean
}

/** A document as its socket sees it. */
export interface Member {
  /** Where its messages arrive, while it is open or being opened. */
  readonly address: string | undefined
  connected(): void
  lost(outage: Outage): void
  take(message: Reader): void
  /** The server has sent a message to this member or another. */
  heard?(): void
}

const DIAL_TIMEOUT_MS = 10_000
/** The server sends something at least every 10 s. */
const SILENCE_MS = 30_000
const LONGEST_SILENCE_MS = 240_000

const BLOCKED = 'WebSocket is blocked on this network, and documents need it'

/**
 * The one socket of a client's documents. Unlike the socket of the provider's own package it queues
 * nothing: after a reconnect, each document sends exactly what the server lacks.
 */
export class DocumentSocket {
  /** Whether the client has had to connect without WebSocket. */
  blocked = false
  readonly #client: LinkedClient
  readonly #members = new Set<Member>()
  readonly #backoff: Backoff
  /** The timer of the next dial, of the dial's timeout, or of the server's silence. */
  readonly #timer = createTimer()
  #socket: WebSocket | undefined
  #openedAt: number | undefined
  #allowed = false
  #outage: Outage = { status: 'connecting' }
  #silenceMs = SILENCE_MS
  #stopWake: (() => void) | undefined
  #lastToken: string | undefined
  #staleToken: string | undefined

  constructor(client: LinkedClient) {
    this.#client = client
    this.#backoff = client._context.connection.newBackoff()
  }

  get isOpen(): boolean {
    return this.#openedAt !== undefined
  }

  /** Lets the socket connect, because the server has named the user. */
  allow(): void {
    this.#allowed = true
    if (!this.#socket) this.#dial()
  }

  /** Dials now if it is waiting to reconnect. */
  hurry(): void {
    if (!this.#socket) this.#dial()
  }

  /** Closes the socket until {@link allow}. */
  suspend(outage: Outage): void {
    this.#allowed = false
    this.#drop(outage)
  }

  join(member: Member): void {
    this.#members.add(member)
    // The socket's state says little after the network has changed, and a new one is cheap.
    this.#stopWake ??= onWake((wake) => {
      if (wake === 'offline') this.#fail('the device is offline')
      else if (!this.#socket) this.#dial()
    })
    if (this.isOpen) member.connected()
    else member.lost(this.#outage)
    if (!this.#socket && !this.#timer._on) this.#dial()
  }

  leave(member: Member): void {
    this.#members.delete(member)
    if (this.#members.size > 0) return
    this.#stopWake?.()
    this.#stopWake = undefined
    this.#drop(this.#allowed ? { status: 'connecting' } : this.#outage)
  }

  send(...parts: readonly Part[]): void {
    if (this.isOpen) this.#socket?.send(encode(parts))
  }

  /** Returns the client's token, or a new one if that is stale. It is empty without a token. */
  async token(): Promise<string> {
    const tokens = this.#client._context.connection.tokens
    const token = await tokens._take()
    this.#lastToken = tokens._renewable && token === this.#staleToken ? await tokens._next() : token
    this.#staleToken = undefined
    return this.#lastToken ?? ''
  }

  /** Notes that the server wants another token than the last. */
  expireToken(token = this.#lastToken): void {
    this.#staleToken = token
  }

  #dial(): void {
    if (!this.#allowed || this.#members.size === 0) return
    const { url, WebSocket = globalThis.WebSocket } = this.#client._options
    const base = new URL(String(url).replace(/^ws/, 'http'), globalThis.location?.href)
    // React Native's URL would append a relative path, and not replace the last segment.
    const address = base.href.replace(/[^/?#]*([?#].*)?$/, 'hocuspocus?notices&lineage')
    let socket: WebSocket
    try {
      socket = new WebSocket(address.replace(/^http/, 'ws'), [])
    } catch (error) {
      this.#fail(String(error))
      return
    }
    this.#socket = socket
    socket.binaryType = 'arraybuffer'
    socket.onopen = () => this.#opened()
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => this.#take(new Uint8Array(data))
    socket.onclose = (event) => this.#closed(event)
    // Outside browsers, a dial may fail without a close.
    socket.onerror = () => this.isOpen || this.#fail('the server cannot be reached')
    this.#timer._set(DIAL_TIMEOUT_MS, () => this.#fail('the server does not answer'))
  }

  #opened(): void {
    this.#openedAt = Date.now()
    this.#watchSilence()
    for (const member of [...this.#members]) member.connected()
  }

  #watchSilence(): void {
    this.#timer._set(this.#silenceMs, () => {
      // A large document on a slow link is silence too, and must arrive in the end.
      this.#silenceMs = Math.min(2 * this.#silenceMs, LONGEST_SILENCE_MS)
      this.#fail('the server does not answer')
    })
  }

  /** Notes that a document has arrived in time. */
  synced(): void {
    this.#silenceMs = SILENCE_MS
  }

  #take(message: Uint8Array): void {
    this.#watchSilence()
    const reader = new Reader(message)
    const address = reader.text()
    const member = [...this.#members].find((one) => one.address === address)
    member?.take(reader)
    for (const one of this.#members) one.heard?.()
  }

  #closed({ code, reason }: CloseEvent): void {
    if (code === UNAUTHORIZED || code === DISCONNECTED) this.expireToken()
    if (code === RESEND) this.#redial({ status: 'connecting' })
    else this.#fail(reason || (this.isOpen ? 'the connection was lost' : 'the server cannot be reached'))
  }

  #fail(reason: string): void {
    if (!this.#allowed) return
    this.#redial({ status: 'offline', reason: this.blocked && !this.isOpen ? BLOCKED : reason })
  }

  #redial(outage: Outage): void {
    // Only a connection that has lasted ends a series of failures.
    if (Date.now() - (this.#openedAt ?? Number.POSITIVE_INFINITY) >= this.#backoff._maxMs) this.#backoff._failures = 0
    this.#drop(outage)
    // A listener may have suspended the socket, or have had it dial.
    if (this.#allowed && !this.#socket && this.#members.size > 0)
      this.#timer._set(this.#backoff._next(), () => this.#dial())
  }

  #drop(outage: Outage): void {
    const socket = this.#socket
    this.#socket = undefined
    this.#openedAt = undefined
    this.#outage = outage
    this.#timer._clear()
    if (socket) {
      Object.assign(socket, { onopen: null, onmessage: null, onclose: null, onerror: () => {} })
      socket.close(1000)
    }
    for (const member of [...this.#members]) member.lost(outage)
  }
}
