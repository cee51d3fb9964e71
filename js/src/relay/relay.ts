import { withFallback } from '../transport/race.js'
import type { WebSocketLike } from '../transport/types.js'
import { identify } from './identify.js'
import { type FromPage, Page, type Port } from './page.js'
import { trim } from './ring.js'
import { Uplink } from './uplink.js'

const SECRETS = 64

/** The part of `navigator.locks` that is needed. */
export interface Locks {
  request(name: string, options: { readonly mode?: 'shared' | 'exclusive'; readonly signal?: AbortSignal }, held: () => unknown): Promise<unknown>
}

export interface RelayOptions {
  readonly locks: Locks
  readonly WebSocket: WebSocketLike
  /** How many frames of each subscription are kept for pages that come later. Default 256. */
  readonly frames?: number | undefined
}

/**
 * Gives the pages of a browser one connection for each user and server. To each page it is the
 * server, and to the server it is one client: both sides speak the protocol.
 *
 * # What it promises
 * Nothing that a page does not check: pages follow offsets, versions and checksums, and ask again
 * for what they lack. When a connection ends, or the relay does, each page comes back by itself
 * with its positions. So nothing here has to survive.
 *
 * # When something is full
 * A page that reads too slowly is cut off, and delays no other. Pages that together have more
 * subscriptions than one connection may have get another connection.
 */
export class Relay {
  readonly #uplinks = new Set<Uplink>()
  readonly #options: RelayOptions
  // By user, for the next connection: the session goes on with it.
  readonly #secrets = new Map<string, string>()
  readonly #life = `tidewire:relay:${crypto.randomUUID()}`
  readonly #lives: Promise<void>

  constructor(options: RelayOptions) {
    this.#options = options
    // Held until the browser ends this: so pages learn of it.
    this.#lives = new Promise((held) => {
      void options.locks.request(this.#life, {}, () => {
        held()
        return new Promise(() => {})
      })
    })
  }

  /** How many connections there are. */
  get _connections(): number {
    return this.#uplinks.size
  }

  /** Serves a page on a port. */
  async connect(port: Port): Promise<void> {
    // A page that gets the lock itself takes this for gone.
    await this.#lives
    let page: Page | undefined
    port.onmessage = async ({ data }) => {
      const message = data as FromPage
      if (typeof message === 'string') page?._take(message)
      else if ('read' in message) page?._read(message.read)
      else if ('close' in message) page?._leave(message.close)
      else {
        const { open, protocols, tab, lock, secret, options } = message
        const { WebSocket } = this.#options
        const Socket = options ? withFallback({ ...options, WebSocket }) : WebSocket
        const dial = () => new Socket(open, protocols)
        // A worker cannot see cookies, and they may have changed since a connection was opened.
        const byCookie = () => [...this.#uplinks].filter((one) => one.key === `${open} ` && one.acceptsPages && one.cookieIdentity)
        if (!userOf(protocols) && byCookie().length) {
          const identity = await identify(dial())
          for (const uplink of byCookie()) uplink.acceptsPages = uplink.cookieIdentity === identity
        }
        const opened = (page = this.#uplink(`${open} ${userOf(protocols)}`, dial, secret).addPage(port, tab))
        // The browser gives the lock when the page is gone, however it went.
        void this.#options.locks.request(lock, { mode: 'shared', signal: opened._signal }, () => opened._leave(1001)).catch(() => {})
      }
    }
    port.postMessage({ life: this.#life })
  }

  /** The connection for a user, made if there is none that takes pages. */
  #uplink(key: string, dial: () => WebSocket, secret: string | undefined): Uplink {
    for (const uplink of this.#uplinks) if (uplink.key === key && uplink.acceptsPages) return uplink
    const { frames } = this.#options
    const known = this.#secrets.get(key) ?? secret
    // Unless another connection has it.
    const taken = [...this.#uplinks].some((one) => one.secret === known && !one.draining)
    const own = known === undefined || taken ? crypto.randomUUID() : known
    if (!taken) this.#secrets.set(key, own)
    trim(this.#secrets, SECRETS)
    const uplink = new Uplink(key, dial(), own, frames, () => this.#uplinks.delete(uplink))
    this.#uplinks.add(uplink)
    return uplink
  }
}

/**
 * Whom a credential is for. Claims that change with each token are left out, so that the tokens of
 * one user are the same. Whoever sees this page could ask for the connection anyway.
 */
function userOf(protocols: readonly string[]): string {
  const token = protocols.find((one) => one.startsWith('tidewire.token'))
  if (!token) return ''
  try {
    const payload = token.split('.')[3] as string
    // Its letters need not be right: equal claims are equal.
    const { exp, iat, nbf, jti, ...claims } = JSON.parse(atob(payload.replace(/-/g, '+').replace(/_/g, '/'))) as Record<string, unknown>
    return JSON.stringify(Object.entries(claims).sort())
  } catch {
    return token
  }
}
