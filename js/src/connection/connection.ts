import type { Closed, WebSocketLike } from '../transport/types.js'
import { IS_NATIVE, onWake, type Wake } from '../util/platform.js'
import { createBackoff, type BackoffOptions } from '../util/backoff.js'
import { TidewireError } from '../util/error.js'
import type { withFallback } from '../transport/race.js'
import { warn } from '../util/warn.js'
import { defined } from '../util/defined.js'
import { createStore } from '../util/observable.js'
import { type ClientFrame, decode, PROTOCOL, type ServerFrame, type TransportName, type Welcome } from '../protocol/frames.js'
import { createHeartbeat } from './heartbeat.js'
import { randomId } from '../util/id.js'
import { createLogin } from './login.js'
import { createQueue } from './queue.js'
import type { ConnectionState } from './state.js'
import { createTimer } from '../util/timer.js'
import { subprotocols, type Token, createTokens } from './token.js'
import type { Connection, ConnectionHandler } from './types.js'
import type { Writable } from '../util/writable.js'

export interface ConnectionOptions {
  readonly url: string | URL
  readonly token?: Token | undefined
  readonly cookies?: boolean | undefined
  readonly build?: string | undefined
  readonly WebSocket?: WebSocketLike | undefined
  readonly transports?: readonly TransportName[] | undefined
  /** Loads the HTTP transports. Absent: only WebSocket is used. */
  readonly _fallback?: (() => Promise<{ readonly withFallback: typeof withFallback }>) | undefined
  /** Goes before WebSocket: the sockets of a connection that pages share, if there are any. */
  readonly _shared?: ((told: (tabs: string) => void) => Promise<WebSocketLike | undefined>) | undefined
  readonly random?: (() => number) | undefined
  readonly backoff?: BackoffOptions | undefined
  readonly heartbeatMs?: number | undefined
  readonly queueSize?: number | undefined
}

// A token may simply have been refused: a browser cannot tell that from an outage. Asking the
// application after each failed dial would move an outage to its token endpoint, so it is asked
// after a few.
const DIALS_PER_TOKEN = 3
const DIAL_TIMEOUT_MS = 10_000
// A WebSocket without a welcome after this time may be blocked, so HTTP is tried beside it.
const HEAD_START_MS = 3000
// An attempt older than this is replaced when the network comes back: it may have started on the
// old one.
const STALE_DIAL_MS = 2000

/**
 * One connection to the server after another: dials, says hello, keeps it alive, and dials again.
 */
export function createConnection(options: ConnectionOptions, handler: ConnectionHandler): Connection {
  const store = createStore<ConnectionState>({ status: 'idle' })
  const queue = createQueue(options.queueSize)
  let secret = randomId() // the server derives the public session id from it
  const tokens = createTokens(options.token)
  const login = createLogin(!!options.cookies)
  const { random = Math.random } = options
  const backoff = createBackoff(random, options.backoff)
  const refreshBackoff = createBackoff(random, options.backoff)
  const heartbeat = createHeartbeat(
    () => {
      queue._control(hello())
      handler.onHeartbeat()
    },
    () => {
      self.brokeAt = Date.now()
      drop(4000, new TidewireError('SERVER_SILENT'))
    },
    () => queue._control(hello()),
  )

  // Each attempt has its number. What an earlier one still says, a late close above all, is not
  // heard.
  let epoch = 0
  let current: WebSocket | undefined
  let dialledAt = 0
  let goodSince: number | undefined // when welcome arrived
  let slotAt: number | undefined // when the server wants us to come back
  let grantToken: string | undefined // that of the grant
  let nextToken: string | undefined // sent, and not yet taken
  const timer = createTimer() // of the redial, the dial's timeout, or the slot
  const refreshTimer = createTimer()
  const headStartTimer = createTimer()
  let fallback: typeof withFallback | undefined // once it is loaded
  let transport: TransportName | undefined // of the current socket, unless that is a WebSocket
  let more: Pick<ConnectionState, 'updateAvailable' | 'tabs'> = {}
  let stopWake: (() => void) | undefined

  let me: Connection['me'] // once a server has said it
  // The person before the page, as far as it knows: another object after signIn.
  let person = {}
  let welcomed: object | undefined // the one whom the server has named
  let cleared: object | undefined = person // nothing in the page is of one before
  let identity: string | undefined
  let asked = false // somebody has answered who is there
  let stopped: TidewireError | undefined
  let former: WebSocket | undefined // of before signIn, until the server says who came

  function set(state: ConnectionState): void {
    store._set(defined<ConnectionState>({ ...state, user: me?.actor, ...more }))
  }

  /** Everything that was the user's goes, before anything of the next one is there. */
  function forget(): void {
    if (person === welcomed) person = {}
    me = undefined
    cleared = person
    handler.onUserChanged()
  }

  function add(news: typeof more): void {
    more = { ...more, ...news }
    set(store.getSnapshot())
  }

  function leave(code: number): void {
    former?.close(code)
    former = undefined
  }

  function hello(): ClientFrame {
    return { type: 'hello', protocol: PROTOCOL, client: secret, build: options.build }
  }

  function open(token: string | undefined, Socket = fallback?.(options)): WebSocket {
    const { url, WebSocket = globalThis.WebSocket } = options
    // Not every browser resolves the address by itself, and not every URL leaves one as it is.
    const address = /^\w+:/.test(url as string) ? url : new URL(url, globalThis.location?.href)
    // The URL of React Native accepts a relative address without a base.
    if (IS_NATIVE && !/^\w+:/.test(String(address))) throw new TypeError(`Invalid URL: ${url} is not absolute`)
    return new (Socket ?? WebSocket)(String(address).replace(/^http/, 'ws'), [...subprotocols(token), ...login._protocols(token)])
  }

  /** Has the server replace its cached answer about the session. A handshake is enough. */
  function recheckSession(): void {
    const socket = open(grantToken)
    socket.onopen = () => socket.close(1000)
    socket.onerror = () => {} // a session that has ended is rejected
  }

  async function loadFallback(): Promise<void> {
    try {
      fallback = (await options._fallback?.())?.withFallback
    } catch {
      // The browser reports the file that it could not load, and WebSocket goes on alone.
    }
  }

  async function dial(): Promise<void> {
    release()
    const mine = epoch
    dialledAt = Date.now()
    set({ status: 'connecting', attempt: backoff._failures + 1 })
    let token: string | undefined
    try {
      token = await tokens._take()
    } catch (error) {
      if (mine === epoch) tokenFailed(error as TidewireError, wait)
      return
    }
    if (mine !== epoch) return
    asked = true

    const shared = await options._shared?.((tabs) => add({ tabs }))
    if (!shared && options.transports) await loadFallback()
    if (mine !== epoch) return

    // Sockets that are shared, or made once the fallback is loaded, choose their own transport.
    const mayFallBack = !shared && !fallback && options._fallback
    let opened = false
    let failure: Closed | undefined
    grantToken = token
    timer._set(DIAL_TIMEOUT_MS, () => drop(4000, new TidewireError('CONNECTION_FAILED', { cause: 'the server did not complete the handshake in time' })))
    if (mayFallBack) headStartTimer._set(HEAD_START_MS, fallBack)
    listen(shared, !!mayFallBack)

    function listen(Socket: WebSocketLike | undefined, isPlain?: boolean): void {
      let socket: WebSocket
      try {
        socket = open(token, Socket)
      } catch (error) {
        // The browser will not even try, and would not the next time: an address that is none, or
        // is forbidden.
        stop('stopped', new TidewireError('CONNECTION_FAILED', { cause: String(error) }))
        return
      }
      current = socket
      socket.onopen = () => {
        if (mine !== epoch) return
        opened = true
        socket.send(JSON.stringify(hello()))
      }
      socket.onmessage = ({ data }: MessageEvent<unknown>) => {
        if (mine !== epoch) return
        heartbeat._heard()
        const frame = decode(data)
        if (frame) take(frame)
      }
      socket.onclose = (event: Closed) => {
        if (mine !== epoch) return
        if (isPlain && !goodSince && (!opened || event.code === 1006)) {
          failure = event
          void fallBack()
        } else closed(event, opened)
      }
      socket.onerror = () => {
        // A close follows in browsers; outside, a dial may fail without one.
        if (!opened) socket.onclose?.({ code: 1006 } as CloseEvent)
      }
    }

    /** Hands a WebSocket that is late or has failed to a socket that also tries HTTP. */
    async function fallBack(): Promise<void> {
      const socket = current as WebSocket
      headStartTimer._clear()
      // A browser may remember for the life of the page that a module could not be loaded.
      if (globalThis.navigator?.onLine !== false) await loadFallback()
      if (socket !== current || goodSince) return
      if (fallback) listen(fallback(options, { _socket: socket, _hello: opened ? JSON.stringify(hello()) : undefined, _failure: failure }))
      else if (failure) closed(failure, opened)
    }
  }

  function take(frame: ServerFrame): void {
    switch (frame.type) {
      case 'welcome':
        welcome(frame)
        return
      case 'authenticated':
        // Without a token of this page another one has renewed the grant, or the server by itself:
        // the token is no better for that.
        if (nextToken) tokens._accepted((grantToken = nextToken), frame.expiresInMs)
        nextToken = undefined
        identity = frame.identity
        granted(frame.expiresInMs)
        handler.onReauthorize()
        return
      case 'reconnect':
        // Until its slot the connection serves on; a server that closes earlier does not bring it
        // forward.
        slotAt = Date.now() + frame.afterMs
        timer._set(frame.afterMs, () => drop(4004, new TidewireError('DRAINING')))
        return
      case 'transport':
        transport = frame.transport
        if (goodSince) set({ ...store.getSnapshot(), transport })
        return
      case 'update-available':
        add({ updateAvailable: frame.build })
        return
      case 'refused':
        if (frame.code === 'FRAME_RATE_LIMIT') queue._pause(frame.retryAfterMs ?? 1000)
        if (frame.re === 'hello' && !self.connected) {
          const error = new TidewireError(frame.code, frame)
          if (frame.code === 'SOCKET_UNAUTHENTICATED') unauthenticated(error)
          else if (frame.retryAfterMs === undefined) stop('stopped', error)
          else drop(1000, error)
          return
        }
        if (frame.re === 'auth' && frame.retryAfterMs !== undefined) {
          // The server could not judge the token: the same one goes again. Without a delay it takes
          // none, and the next dial uses it: asking for others until then would only load the
          // application.
          refreshLater(Math.max(frame.retryAfterMs, refreshBackoff._next()))
        }
    }
    handler.onFrame(frame)
  }

  function welcome(frame: Welcome): void {
    heartbeat._answered()
    self.spreadMs = frame.spreadMs
    if (goodSince) return // the answer to a heartbeat
    timer._clear()
    headStartTimer._clear()
    goodSince = Date.now()
    self.outage = undefined
    tokens._accepted(grantToken, frame.expiresInMs)
    heartbeat._begin(options.heartbeatMs ?? frame.heartbeatMs ?? 15_000)
    granted(frame.expiresInMs)
    const { actor, connection, session } = frame
    const same = me && actor === me.actor
    // What was written before signIn is of somebody who was never named.
    if (!same && (me || cleared !== person)) forget()
    // A member that comes back in time has never gone.
    leave(same ? 4004 : 1000)
    welcomed = person
    identity = frame.identity
    login._welcomed(frame.cookies)
    self.welcome = frame
    self.supportsSpare = !!frame.spare
    self.supportsLookup = !!frame.lookup
    self.conflicts = new Map(Object.entries(frame.conflicts ?? {}))
    me = defined<NonNullable<typeof me>>({ session, actor })
    queue._open(current as WebSocket, frame.limits, () => handler.onConnect(session))
    // A listener may have closed the client.
    if (!self.connected) return
    set({ status: 'connected', connection, session, transport: transport ?? 'websocket', limits: queue._limits, data: frame.data })
  }

  /**
   * The grant is good for so long: another token is fetched when 80 to 90 % have passed, spread so
   * that clients do not ask together.
   */
  function granted(expiresInMs: number | undefined): void {
    refreshBackoff._failures = 0
    refreshTimer._clear()
    if (expiresInMs !== undefined) refreshLater(expiresInMs * (0.8 + 0.1 * random()))
  }

  function refreshLater(ms = refreshBackoff._next()): void {
    if (tokens._renewable) refreshTimer._set(ms, refresh)
  }

  async function refresh(): Promise<void> {
    const mine = epoch
    try {
      const token = nextToken ?? (await tokens._next())
      if (mine !== epoch) return
      nextToken = token
      queue._control({ type: 'auth', token })
    } catch (error) {
      if (mine === epoch) tokenFailed(error as TidewireError, () => refreshLater())
    }
  }

  function tokenFailed(error: TidewireError, again: (error: TidewireError) => void): void {
    if (error.code === 'SOCKET_UNAUTHENTICATED') stop('signed-out', error)
    else {
      if (!backoff._failures && !refreshBackoff._failures) warn('the token function failed', error)
      again(error)
    }
  }

  /** The server refused the token, or withdrew it. */
  function unauthenticated(error: TidewireError): void {
    // Once in a row of failures.
    if (!backoff._failures) warn(grantToken === undefined ? 'the connection is refused' : 'the token is refused', error)
    if (tokens._refused(grantToken)) drop(1000, error)
    else stop('signed-out', error)
  }

  function closed(event: Closed, opened: boolean): void {
    const cause = opened ? `closed with ${event.code} ${event.reason}`.trim() : ''
    if (goodSince && event.code === 1006) self.brokeAt = Date.now()
    if (!opened && backoff._failures % DIALS_PER_TOKEN === 2) tokens._lost()
    if (event.code === 1008 && !tokens._refused(grantToken)) {
      stop('signed-out', new TidewireError('SOCKET_UNAUTHENTICATED', { cause }))
    } else if (event.code === 4001 && !handler.isBusy()) {
      release()
      set({ status: 'idle' })
      handler.onDisconnect()
    } else wait(new TidewireError(opened ? 'CONNECTION_LOST' : 'CONNECTION_FAILED', { cause }))
  }

  /** Closes the socket, without waiting for the answer, and dials again. */
  function drop(code: number, error: TidewireError): void {
    const socket = current
    wait(error)
    socket?.close(code, error.code)
  }

  function wait(error: TidewireError): void {
    // Only a connection that lasted ends a series of failures. A server that welcomes and then
    // closes would otherwise be dialled at the shortest delay for ever.
    if (goodSince && Date.now() - goodSince >= backoff._maxMs) backoff._failures = 0
    if (slotAt) error = new TidewireError('DRAINING', { retryAfterMs: Math.max(0, slotAt - Date.now()) })
    // A connection that ends may be back at once, so only a failed dial is an outage.
    if (!goodSince && error.code !== self.outage?.code) self.outage = error
    leave(4004)
    release()
    const mine = epoch
    const delay = backoff._next()
    const ms = error.retryAfterMs ?? delay // what the server said comes first
    timer._set(ms, dial)
    handler.onDisconnect()
    // A listener may have closed the client.
    if (mine !== epoch) return
    set({ status: 'waiting', retryAt: Date.now() + ms, attempt: backoff._failures, error })
  }

  function stop(status: 'signed-out' | 'stopped', error: TidewireError): void {
    const socket = current
    // Somebody may sign in while the page is in the back/forward cache.
    if (status === 'stopped') {
      stopWake?.()
      stopWake = undefined
    }
    release()
    socket?.close(1000)
    leave(1000)
    stopped = error
    self.outage = undefined
    for (const entry of queue._messages.splice(0)) entry._failed?.(error)
    if (status === 'signed-out') {
      person = {}
      asked = true
      tokens._forget()
      secret = randomId()
      forget()
    }
    handler.onDisconnect()
    // A listener may have gone on already.
    if (stopped === error) set({ status, error })
  }

  /** Ends the current attempt: from here on its socket is not heard. */
  function release(): void {
    epoch++
    current = nextToken = slotAt = goodSince = transport = undefined
    timer._clear()
    headStartTimer._clear()
    refreshTimer._clear()
    heartbeat._clear()
    queue._lost()
  }

  function woken(wake: Wake): void {
    const state = store.getSnapshot()
    const socket = current
    // Somebody else may have signed in while the page was kept.
    if (wake === 'restored' && (tokens._renewable || (options.cookies && !stopped))) self.signIn()
    else if (state.status === 'connected') heartbeat._ask(wake === 'visible')
    // Losing the network is no reason to dial sooner.
    else if (wake === 'offline') return
    // The server's slot spreads its clients: it stands.
    else if (state.status === 'waiting' ? state.error?.retryAfterMs === undefined : state.status === 'connecting' && socket && Date.now() - dialledAt > STALE_DIAL_MS) {
      void dial()
      socket?.close(1000)
    }
  }

  const self: Writable<Connection> = {
    state: store,
    queue,
    tokens,
    credentials: options.cookies ? 'include' : 'same-origin',
    welcome: undefined,
    supportsSpare: false,
    supportsLookup: undefined,
    conflicts: new Map(),
    outage: undefined,
    brokeAt: -Infinity,
    probe: heartbeat._probe,

    newBackoff: () => createBackoff(random, options.backoff),

    get identity(): string | undefined {
      return welcomed === person ? identity : undefined
    },

    get connected(): boolean {
      return !!goodSince
    },

    get stopped(): TidewireError | undefined {
      return stopped
    },

    get me() {
      return me
    },

    get person(): object {
      return person
    },

    get clearedPerson(): object | undefined {
      return cleared
    },

    connect(): void {
      const { status } = store.getSnapshot()
      if (status !== 'idle' && !stopped) return
      if (stopped) {
        stopped = undefined
        handler.onDisconnect() // what is held is on its way again
      }
      tokens._reset()
      backoff._failures = 0
      stopWake ??= onWake(woken)
      void dial()
    },

    signIn(): void {
      if (asked) person = {}
      login._renew()
      tokens._forget()
      if (store.getSnapshot().status === 'idle' || stopped) {
        self.connect()
        return
      }
      backoff._failures = 0
      const socket = current
      release()
      if (former) socket?.close(1000)
      else former = socket
      handler.onDisconnect()
      void dial()
    },

    signOut(): void {
      const running = !stopped
      login._renew()
      stop('signed-out', new TidewireError('SIGNED_OUT'))
      if (running && login._cached) recheckSession()
    },

    connectUnlessStopped(): void {
      if (!self.stopped) self.connect()
    },

    wake: woken,

    close(): void {
      stop('stopped', new TidewireError('CLOSED'))
    },
  }
  return self
}
