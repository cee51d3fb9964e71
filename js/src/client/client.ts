import type { ClientPlugin } from './plugin.js'
import type { Channel } from '../channel/channel.js'
import { type Core, createCore } from './core.js'
import { copiesOf, deleteCopies, unsavedCopies } from './document-copies.js'
import type { TidewireError } from '../util/error.js'
import type { AnyRow, ChannelRef, ChannelTypes, InitialRows, QueryRef } from '../definitions/definitions.js'
import { type Disposes, disposable, type Unsubscribe } from '../util/dispose.js'
import { freeze } from '../util/freeze.js'
import { belongsTo } from '../definitions/initial.js'
import { disposer, type ListenOptions, type Observable } from '../util/observable.js'
import { pageWide } from '../util/page.js'
import type { Writing } from '../mutation/define.js'
import type { MutationRef } from '../mutation/types.js'
import { abortReason, hasOneUser } from '../util/platform.js'
import { canonical } from '../util/checksum.js'
import { createHub, type Hub } from '../query/hub.js'
import { createSharedQuery } from '../query/query.js'
import type { SharedQuery } from '../query/shared-query.js'
import type { QueryState } from '../query/state.js'
import { spellInput } from '../query/spelling.js'
import type { BackoffOptions } from '../util/backoff.js'
import type { WebSocketLike } from '../transport/types.js'
import { encodeInput } from '../util/json.js'
import type { ConnectionState } from '../connection/state.js'
import type { TransportName } from '../protocol/frames.js'
import type { Token } from '../connection/token.js'
import { type DurableStream, sharedStream } from '../stream/stream.js'
import type { StreamName } from '../definitions/names.js'
import type { InitialStream } from '../stream/types.js'
import { shareSockets, sharing } from './tabs.js'

/** Options of {@link createClient}. Only `url` is needed. */
export interface ClientOptions {
  /**
   * The server's socket: `wss://example.com/v1/socket`, or `/v1/socket` for the page's own host.
   * http becomes ws. One that the browser does not take stops the client with CONNECTION_FAILED.
   */
  readonly url: string | URL
  /** The credential. Absent: an anonymous client. See {@link Token}. */
  readonly token?: Token | undefined
  /** Sends cookies to another origin: a session's instead of a token, or a load balancer's. */
  readonly cookies?: boolean | undefined
  /**
   * This page's build, 1 to 64 bytes. When the server's differs, the connection state has
   * `updateAvailable`.
   */
  readonly build?: string | undefined
  /**
   * Bounds of the delay between two dials: full jitter from 250 ms to 4000 ms. The server's own
   * slot comes first.
   */
  readonly backoff?: BackoffOptions | undefined
  /** Milliseconds between heartbeats. Default: what the server announces, 15,000. */
  readonly heartbeatMs?: number | undefined
  /**
   * How many messages wait for a connection or for the server's rate before publish fails with
   * QUEUE_FULL. Default 256.
   */
  readonly queueSize?: number | undefined
  /** Milliseconds between two states of a channel that are sent. Default 33. */
  readonly stateIntervalMs?: number | undefined
  /**
   * `share`: the pages of a user have one connection together, in a SharedWorker. Where that is not
   * to be had, and by default, each page has its own.
   */
  readonly tabs?: 'share' | 'alone' | undefined
  /**
   * What `local` of `tidewire/local` gives: writes show at once, and wait for a connection.
   * Default: writes wait in memory and are sent in order.
   */
  readonly local?: LocalOption | undefined
  /**
   * Without `local`, lets four or more waiting writes share a request. They are then all in flight,
   * and can no longer be cancelled. Default: each write has a request of its own.
   */
  readonly batchWrites?: boolean | undefined
  /**
   * What may carry the connection. The client prefers WebSocket, then HTTP streaming, then long
   * polling, whatever the order here. Default: all three, or with the option `WebSocket` only that.
   */
  readonly transports?: readonly TransportName[] | undefined
  /** Default: the global WebSocket. */
  readonly WebSocket?: WebSocketLike | undefined
  /** Numbers from 0 up to 1, for jitter. Default Math.random. */
  readonly random?: (() => number) | undefined
}

/** A live query with an input: the same object for an equal input. */
export interface LiveQuery<Row> extends Observable<QueryState<Row>> {
  readonly name: string
  subscribe(run: (state: QueryState<Row>) => void): Unsubscribe
  /** How many times the rows did not have the server's checksum. That is a bug. */
  readonly drifts: number
}

export interface QueryOptions {
  /**
   * What `read` of `tidewire/server` gave: the list begins with these rows, and the server sends
   * what has changed since.
   */
  readonly initial?: InitialRows | undefined
}

/** Options of `client.read`. */
export interface ReadQueryOptions extends ListenOptions {
  /**
   * While the server cannot be reached, resolves with the result that `tidewire/local` holds, if
   * there is one. Default: only with its option `instant`.
   */
  readonly offline?: boolean | undefined
}

/** A connection to a Tidewire server, and everything that a page follows on it. */
export interface Client {
  /** Where the connection is, and who the user is. */
  readonly connection: Observable<ConnectionState>
  /**
   * The channel of a definition, or with a name. One that no channel can have is refused with
   * CHANNEL_INVALID, and nothing is thrown.
   */
  channel<T extends ChannelTypes = ChannelTypes>(channel: ChannelRef<T> | string): Channel<T>
  /**
   * The rows of a live query, which follow the database while somebody is subscribed to them, and a
   * tenth of a second longer.
   */
  query<Row = AnyRow>(query: QueryRef<Row> | string, options?: QueryOptions): LiveQuery<Row>
  /** Reads the rows of a live query once, with the rights of this client. */
  read<Row = AnyRow>(query: QueryRef<Row> | string, options?: ReadQueryOptions): Promise<readonly Row[]>
  /**
   * Writes: `client.mutate(addCard({ list: 7, title: 'x' }))`. The write is under way when this
   * returns, and is sent again until it is applied, rejected or stalled. Writes keep their order.
   */
  mutate<Result = unknown>(write: MutationRef<Result>): Writing<Result>
  /**
   * Somebody may have signed in: asks for a new token, and connects anew. For the same user nothing
   * is lost; for another one, everything of the first is gone before anything new shows. Other tabs
   * of the user ask too.
   */
  signIn(): void
  /**
   * Forgets the user, here and in the user's other tabs: rows, messages, rosters and the token are
   * gone when it returns. Returns how many messages, and writes of `tidewire/local`, were not sent,
   * or not confirmed. Those writes wait for the same user, unless they are discarded. A write
   * without `tidewire/local` that is not confirmed rejects, or is done. The documents that
   * `tidewire/yjs` keeps on the device are deleted. Those with unsaved edits are counted too, and
   * stay unless `documents` is `delete`. `signOut` of `tidewire/yjs` first tries to send them.
   */
  signOut(options?: {
    readonly unsent?: 'keep' | 'discard' | undefined
    readonly documents?: 'delete' | 'keep-unsaved' | undefined
  }): number
  /**
   * Dials now. Subscribing and publishing do so by themselves; after {@link close} only this does.
   */
  connect(): void
  /**
   * Closes and stays closed: messages not yet answered fail, channels become idle and come back
   * with the next connect.
   */
  close(): void
  /**
   * Looks whether the connection still works. In a browser and in React Native, the client does
   * that by itself when the application comes to the foreground.
   */
  wake(): void
}

/** What {@link createClient} makes. A test's own {@link Client} need not have these members. */
export interface ClientWithStreams extends Client {
  /** The durable stream with a name. With `initial`, only what follows it is read. */
  stream<Value = unknown>(name: StreamName<Value> | string, options?: { readonly initial?: InitialStream<Value> | undefined }): DurableStream<Value>
}

/** A client as the other entries of this package see it. */
export interface LinkedClient extends ClientWithStreams, Omit<Core, keyof Client> {
  readonly _hub: Hub
  readonly _options: ClientOptions
}

const page = /* @__PURE__ */ pageWide('clients', () => ({
  _newest: undefined as Client | undefined,
  _byUrl: new Map<string, ClientWithStreams>(),
}))

/** The client that hooks use: the one given, or the newest that the page has made. */
export function theClient(client: Client | undefined = page._newest): LinkedClient {
  if (!client) throw new Error('tidewire: createClient has not been called')
  return client as LinkedClient
}

/** Defined where there is no worker that pages could share: in one file, and in React Native. */
declare const TIDEWIRE_ALONE: true | undefined

/**
 * Makes a client. It opens nothing until it is used, so that it may be made where there is no
 * WebSocket, as when rendering on a server. Writes that wait on the device are a use.
 */
export function createClient(options: ClientOptions): ClientWithStreams & Disposes {
  const { cookies, transports = options.WebSocket && (['websocket'] as const) } = options
  const core = createCore(options, freeze, {
    _shared: typeof TIDEWIRE_ALONE === 'undefined' && options.tabs === 'share' ? shareSockets({ transports, cookies }) : undefined,
    _fallback: `${transports}` === 'websocket' ? undefined : () => import('../transport/race.js'),
  })
  const { _context: context } = core
  const { connection, publisher } = context
  const hub = createHub(context)
  context.queries = hub
  const tabs = sharing(options.url, connection)

  const self: LinkedClient = {
    ...core,
    _hub: hub,
    // Other entries take a client without a token for anonymous.
    _options: cookies ? { ...options, token: options.token ?? '' } : options,
    // The types of what a channel carries, and of rows, are the caller's word.
    channel(ref) {
      return core._channel(typeof ref === 'string' ? ref : ref.channel) as never
    },
    query(ref, { initial } = {}) {
      const definition: QueryRef<unknown> = typeof ref === 'string' ? { query: ref } : ref
      const { query, input = {}, reserved, _names } = definition
      let text = '{}'
      let invalid: TidewireError | undefined
      try {
        text = encodeInput(input)
      } catch (error) {
        invalid = error as TidewireError
      }
      // Equal inputs are sent as one text: pages that share a connection have one subscription.
      const spelled = spellInput(JSON.parse(text), reserved)
      const key = canonical([query, spelled, !invalid])
      const preloaded = invalid ? undefined : context.findPreloaded?.(query, spelled)
      const one = preloaded ?? core._shared('query', key, () => createSharedQuery(context, hub, query, JSON.parse(key)[1], invalid))
      one._define(definition)
      if (initial && belongsTo(initial, connection.person)) one._begin(_names?.initial(initial) ?? initial)
      context.plugin?.onQueryRequested(one)
      return (_names?.view(one) ?? one) as never
    },
    read: (query, { signal, offline = context.plugin?.instant } = {}) =>
      new Promise((resolve, reject) => {
        const stops: (() => void)[] = []
        const end = disposer(() => {
          reject(abortReason(signal)) // if it is not settled
          queueMicrotask(() => stops.forEach((stop) => stop())) // subscribe may not have returned yet
        }, signal)
        const shared = self.query(query) as unknown as SharedQuery
        function finish(): void {
          // The user may have changed while rows were hidden.
          if (shared._lacksRows || shared._status === 'refused') return
          resolve(shared.getSnapshot().rows as never)
          end()
        }
        function check(state: QueryState<AnyRow>): void {
          const { status, error, retryAt } = state
          if (shared._arrived(state) || (offline && context.plugin?.canReadOffline(shared, state))) return shared._whenWhole(finish)
          if (status === 'refused' && !retryAt) reject(error)
          else if (status === 'idle') reject(connection.stopped)
          else return
          end()
        }
        stops.push(shared.subscribe(check, true))
        stops.push(self.connection.subscribe(({ status }) => status === 'waiting' && check(shared.getSnapshot())))
      }),
    stream: (name, { initial } = {}) => sharedStream(self, name, initial) as never,
    signIn() {
      tabs._tell(false)
      connection.signIn()
    },
    signOut({ unsent, documents } = {}) {
      const count = publisher._waiting() + (context.plugin?.signOut(unsent === 'discard') ?? 0)
      const copies = copiesOf(options.url, connection.me?.actor)
      const unsaved = new Set([...unsavedCopies(copies), ...(context.unsavedDocuments?.() ?? [])])
      void deleteCopies(copies, documents !== 'delete')
      tabs._tell(true)
      connection.signOut()
      return count + unsaved.size
    },
    mutate(write) {
      const writing = context.plugin?.mutate(write) ?? write._write(self, write)
      return (write._options._names?.writing(writing) ?? writing) as never
    },
    wake: () => connection.wake('visible'),
  }
  context.plugin = options.local?.(self)
  page._newest = self
  return disposable(self, self.close)
}

/**
 * The page's client for a URL, shared by separately built bundles that use the same version of this
 * package. The first call creates it; the options of later calls are ignored. In React Native it
 * is the application's. On a server, each call creates a client, so that users never share one.
 */
export function sharedClient(options: ClientOptions): ClientWithStreams {
  if (!hasOneUser()) return createClient(options)
  const url = new URL(options.url, globalThis.location?.href).href.replace(/^http/, 'ws')
  const client = page._byUrl.get(url) ?? createClient(options)
  page._byUrl.set(url, client)
  return client
}

/** What gives a client its predictions and its outbox: see `tidewire/local`. */
export type LocalOption = (client: LinkedClient) => ClientPlugin
