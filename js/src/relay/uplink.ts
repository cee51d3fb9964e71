// One connection to the server, shared by the pages of one user.
//
// A page is a browser tab or frame whose client talks to the relay as if the relay were the server.
// The Uplink owns the socket and its heartbeat, and routes each frame to the part that handles it:
//
//   Pages          the pages, and the routing of a response to the page that asked
//   Session        `hello`, `welcome` and token renewal
//   Publisher      the messages that pages publish
//   Subscriptions  channels and live queries, with their replay, presence and acknowledgements
//   Tickets        the subscriptions of live endpoints
//
// A page's frame of an unknown type goes to the server, and the server's goes to all pages. An
// Uplink never reconnects: when it ends, each page reconnects by itself with its own positions.

import { createHeartbeat } from '../connection/heartbeat.js'
import { createQueue } from '../connection/queue.js'
import { decode, type Welcome } from '../protocol/frames.js'
import type { Authenticated, PageFrame, Publication, Refusal, ServerFrame } from './frames.js'
import { Page, type Port } from './page.js'
import { Pages, withTab, withTabInId } from './pages.js'
import { Publisher } from './publisher.js'
import { Session } from './session.js'
import { type Connection, Subscriptions } from './subscriptions.js'
import { Tickets } from './tickets.js'

/** How many published messages may wait for the server's rate limit. More are refused. */
const QUEUE_CAPACITY = 1024
const DEFAULT_HEARTBEAT_MS = 15_000
/** After this long without a heartbeat, the server may have removed the pages from its rosters. */
const ROSTER_TIMEOUT_MS = 45_000

const SOCKET_OPEN = 1
const CLOSE_NORMAL = 1000
const CLOSE_ABNORMAL = 1006
const FIRST_APPLICATION_CLOSE_CODE = 4000
const CLOSE_SERVER_SILENT = 4000
const CLOSE_RECONNECT = 4004

export class Uplink {
  /** Identifies the server and the user. */
  readonly key: string
  /** The `client` of the relay's `hello`, from which the server derives the session id. */
  readonly secret: string
  /** Whether the relay may add pages. The current pages stay when this becomes false. */
  acceptsPages = true
  /** The server has asked its clients to reconnect elsewhere. */
  draining = false

  readonly #socket: WebSocket
  readonly #onEnd: () => void
  readonly #queue = createQueue(QUEUE_CAPACITY)
  readonly #heartbeat = createHeartbeat(
    () => this.#sendHeartbeat(),
    () => this.#close(CLOSE_SERVER_SILENT, 'server silent'),
  )
  readonly #pages = new Pages()
  readonly #session = new Session(this.#pages)
  readonly #publisher = new Publisher(this.#queue, this.#session)
  readonly #subscriptions: Subscriptions
  readonly #tickets: Tickets
  /** The latest `transport` frame, for pages that join later. */
  #transportFrame: string | undefined
  #lastHeartbeatAt = Date.now()

  /** `cachedFrames` limits the cache of each subscription. `onEnd` may be called more than once. */
  constructor(key: string, socket: WebSocket, secret: string, cachedFrames: number | undefined, onEnd: () => void) {
    this.key = key
    this.secret = secret
    this.#socket = socket
    this.#onEnd = onEnd
    const connection: Connection = {
      send: (frame) => this.#send(frame),
      supportsStandby: () => this.#session.welcome?.standby,
      // A single page gains nothing from another connection, so the server refuses it instead.
      isFull: (subscriptions) => subscriptions >= this.#queue._limits.channels && this.#pages.size > 1,
      movePage: (page, reason) => this.#movePage(page, reason),
    }
    this.#subscriptions = new Subscriptions(connection, cachedFrames)
    this.#tickets = new Tickets(connection)

    socket.onopen = () => {
      this.#sendHello()
      for (const page of this.#pages) page._say({ opened: secret })
    }
    socket.onmessage = ({ data }: MessageEvent<string>) => {
      this.#heartbeat._heard()
      const frame = decode(data)
      if (frame) this.#handleServerFrame(frame, data)
    }
    socket.onclose = ({ code, reason }) => this.#end(code, reason)
    socket.onerror = () => {
      if (!this.#session.welcome) this.#end(CLOSE_ABNORMAL, '')
    }
  }

  /** The user whose cookie opened the connection. It is undefined if the server uses no cookies. */
  get cookieIdentity(): string | undefined {
    const { welcome } = this.#session
    return welcome?.cookies ? (welcome.claims ?? welcome.identity) : undefined
  }

  addPage(port: Port, tab: string): Page {
    const page = new Page(port, this, tab)
    this.#pages.add(page)
    if (this.#transportFrame) page._post(this.#transportFrame)
    if (this.#socket.readyState === SOCKET_OPEN) page._say({ opened: this.secret })
    return page
  }

  /** Removes a page that has closed with the given code. The last page closes the connection. */
  removePage(page: Page, code: number): void {
    this.#pages.delete(page)
    this.#subscriptions.removePage(page)
    this.#tickets.unsubscribe(page)
    // The page has found the connection dead, and must not be given the same one again.
    if (code === CLOSE_SERVER_SILENT) this.acceptsPages = false
    if (!this.#pages.size) this.#close(code >= FIRST_APPLICATION_CLOSE_CODE ? code : CLOSE_NORMAL, '')
  }

  handlePageFrame(page: Page, text: string): void {
    const frame = decode(text) as PageFrame | undefined
    switch (frame?.type) {
      case 'hello':
        this.#session.addWaitingPage(page, frame.build)
        // The first welcome answers all early pages. After that, a page's hello is a check that
        // the server still responds, so the relay has to ask.
        if (this.#session.welcome) this.#sendHello()
        break
      case 'auth':
        this.#session.beginRenewal(page)
        this.#send(text)
        break
      case 'subscribe':
        if ('ticket' in frame) this.#tickets.subscribe(page, frame)
        else this.#subscriptions.subscribe(page, frame)
        break
      case 'unsubscribe':
        this.#tickets.unsubscribe(page, frame.sid)
        this.#subscriptions.unsubscribe(page, frame.sid)
        break
      case 'spare':
        this.#subscriptions.setSpare(page, frame.sid, !!frame.spare)
        break
      case 'presence':
        this.#subscriptions.byChannel(frame.channel)?.presence.update(page, frame.data)
        break
      case 'ack':
        this.#subscriptions.byChannel(frame.channel)?.acks.acknowledge(page, frame.offset)
        break
      case 'publish':
        this.#publisher.publish(page, frame, text)
        break
      case 'state':
        this.#send(withTab(text, page))
        break
      case 'reach':
      case 'lookup':
        this.#send(withTabInId(frame, page))
        break
      default:
        this.#send(text)
    }
  }

  #handleServerFrame(frame: ServerFrame, text: string): void {
    const subscriptions = this.#subscriptions
    const handled = this.#tickets.handle(frame) || subscriptions.handleIfOnStandby(frame)
    if (handled) return
    switch (frame.type) {
      case 'welcome':
        this.#handleWelcome(frame)
        break
      case 'authenticated':
        this.#handleAuthenticated(frame, text)
        break
      case 'refused':
        this.#handleRefusal(frame, text)
        break
      case 'message':
      case 'published':
        this.#handlePublication(frame, text)
        break
      case 'subscribed':
        subscriptions.bySid(frame.sid)?.handleSubscribed(frame)
        break
      case 'unsubscribed':
        subscriptions.handleUnsubscribed(frame)
        break
      case 'skipped':
        subscriptions.byChannel(frame.channel)?.handleSkipped(text)
        break
      case 'presence':
        subscriptions.byChannel(frame.channel)?.presence.handleRoster(frame, text)
        break
      case 'state':
        subscriptions.byChannel(frame.channel)?.presence.handleState(frame, text)
        break
      case 'snapshot':
      case 'patch':
        subscriptions.handleRows(frame, text)
        break
      case 'part':
        subscriptions.handlePart(frame)
        break
      case 'status':
        subscriptions.recordStatus(frame)
        this.#pages.broadcast(text)
        break
      case 'reached':
      case 'found':
        this.#pages.respondById(frame)
        break
      case 'reconnect':
        this.draining = true
        this.acceptsPages = false
        this.#pages.broadcast(text)
        break
      case 'transport':
        this.#transportFrame = text
        this.#pages.broadcast(text)
        break
      case 'update-available':
        // Pages may have different builds, so Session compares each page's build itself.
        break
      default:
        this.#pages.broadcast(text)
    }
  }

  #handleWelcome(welcome: Welcome): void {
    const isFirst = !this.#session.welcome
    this.#session.recordWelcome(welcome)
    if (isFirst) {
      this.#heartbeat._begin(welcome.heartbeatMs ?? DEFAULT_HEARTBEAT_MS)
      this.#queue._open(this.#socket, welcome.limits)
    }
    this.#session.welcomeWaitingPages()
  }

  #handleAuthenticated(frame: Authenticated, text: string): void {
    const { welcome } = this.#session
    const identityChanged = frame.identity !== welcome?.identity
    if (identityChanged && this.#pages.size > 1) {
      // One page has switched, for example to another tenant. Each reconnects with its own token.
      this.#close(CLOSE_RECONNECT, 'identity changed')
      return
    }
    if (identityChanged || frame.claims !== welcome?.claims) this.acceptsPages = false
    this.#session.completeRenewals(frame.expiresInMs)
    this.#pages.broadcast(text)
  }

  #handlePublication(frame: Publication, text: string): void {
    if (frame.tab !== undefined) {
      this.#pages.respondByTab(frame)
      return
    }
    const subscription = this.#subscriptions.byChannel(frame.channel)
    subscription?.handleMessage(frame, text, this.#publisher.tabWithoutEcho(frame))
  }

  /** Routes a refusal by `re`, which is the type of the frame that the server has refused. */
  #handleRefusal(refusal: Refusal, text: string): void {
    const { re, sid, channel, code, tab } = refusal
    const subscription = sid === undefined ? this.#subscriptions.byChannel(channel) : this.#subscriptions.bySid(sid)
    if (re === 'auth') {
      this.#session.rejectRenewal(text)
    } else if (re === 'reach' || re === 'lookup') {
      this.#pages.respondById(refusal)
    } else if (re === 'hello') {
      // A refusal of the first hello ends the connection, which concerns all pages.
      if (!this.#session.welcome) this.#pages.broadcast(text)
    } else if (subscription && code === 'PRESENCE_NOT_JOINED') {
      subscription.presence.rejoinAll()
    } else if (tab !== undefined || !subscription) {
      this.#pages.respondByTab(refusal)
      // The server could not read the frame, so any page may have sent it.
      if (re === undefined) this.#pages.broadcast(text)
    } else if (re === 'subscribe') {
      this.#subscriptions.handleRefusal(subscription, refusal)
    }
  }

  /** Queues a frame ahead of published messages. Before the first welcome, it is dropped. */
  #send(frame: object | string): void {
    this.#queue._control(typeof frame === 'string' ? frame : JSON.stringify(frame))
  }

  #sendHello(): void {
    const hello = { type: 'hello', protocol: 1, client: this.secret, shared: true }
    if (this.#session.welcome) this.#send(hello)
    else this.#socket.send(JSON.stringify(hello))
  }

  /**
   * Keeps the connection and the pages' presence alive. The relay does this for the pages, because
   * browsers delay the timers of a hidden page, but not the timers of a worker.
   */
  #sendHeartbeat(): void {
    const rejoin = Date.now() - this.#lastHeartbeatAt > ROSTER_TIMEOUT_MS
    this.#lastHeartbeatAt = Date.now()
    this.#sendHello()
    this.#subscriptions.sendPresenceHeartbeats({ rejoin })
  }

  /** Disconnects a page, and makes sure that it reconnects on another connection. */
  #movePage(page: Page, reason: string): void {
    this.acceptsPages = false
    page._end(CLOSE_RECONNECT, reason)
  }

  #close(code: number, reason: string): void {
    this.#end(code, reason)
    this.#socket.close(code, reason)
  }

  /** Stops using the socket, and disconnects all pages. */
  #end(code: number, reason: string): void {
    this.acceptsPages = false
    this.#socket.onclose = null
    this.#socket.onmessage = null
    this.#socket.onerror = null
    this.#heartbeat._clear()
    this.#queue._lost()
    this.#onEnd()
    const pages = [...this.#pages]
    this.#pages.clear()
    for (const page of pages) page._end(code, reason)
  }
}
