import type { InitialMessages } from '../channel/messages.js'
import type { ChannelRef, ChannelTypes, InitialRows, QueryRef, TypeOf } from '../definitions/definitions.js'
import type { StreamName } from '../definitions/names.js'
import type { RecordRef } from '../definitions/tx.js'
import type { AnyCommitted } from '../mutation/committed.js'
import type { MutationRef } from '../mutation/types.js'
import type { InitialStream } from '../stream/types.js'
import { TidewireError } from '../util/error.js'
import type { HandlerOptions } from './callbacks.js'
import { type CanOptions, can } from './can.js'
import {
  type BackendPublished,
  type BackendPublishOptions,
  type HistoryOptions,
  type HistoryPage,
  history,
  nameOf,
  type PresenceList,
  presence,
  publish,
} from './channels.js'
import { type BackendDocument, createDocument, type Yjs } from './documents.js'
import { createHandler, type Handler } from './handler.js'
import { type BackendMutateOptions, mutate } from './mutate.js'
import { type ReadOptions, read } from './read.js'
import { type Call, type Endpoint, request } from './request.js'
import { createStream, type StreamOptions, type StreamWriter } from './stream.js'
import { readStream } from './stream-requests.js'

/**
 * Options of {@link createBackend}. A missing setting is reported by the first call that needs it,
 * so a framework can build the application without its secrets.
 */
export interface BackendOptions {
  /** The address of the Tidewire server, such as `https://example.com`. The handler needs none. */
  readonly url?: string | URL | undefined
  /** One of the server's `backend_keys`. The handler needs none. It must not reach a page. */
  readonly key?: string | undefined
  /** The server's `app.secret`, for the handler. With several, a signature by any is accepted. */
  readonly secret?: string | readonly string[] | undefined
  /** Milliseconds until one attempt fails with ANSWER_TIMEOUT. Default 5,000. */
  readonly timeoutMs?: number | undefined
  /** Milliseconds for which temporary failures are retried, 0 to 90,000. Default 10,000. */
  readonly retryMs?: number | undefined
}

/**
 * A backend's access to Tidewire. Guards apply only to `mutate`. Requests fail with a
 * `TidewireError`.
 */
export interface Backend {
  /**
   * Publishes a message. Retries keep its id, so a channel with history stores it once. Without
   * history, subscribers may get it twice with the same id.
   */
  publish<T extends ChannelTypes = ChannelTypes>(
    channel: ChannelRef<T> | string,
    data: TypeOf<T, 'message'>,
    options?: BackendPublishOptions,
  ): Promise<BackendPublished>
  /** Returns who is present in a channel, on all nodes. */
  presence<T extends ChannelTypes = ChannelTypes>(
    channel: ChannelRef<T> | string,
  ): Promise<PresenceList<TypeOf<T, 'presence'>, TypeOf<T, 'state'>>>
  /** Returns a page of a channel's history. It fails with HISTORY_GAP if `after` has expired. */
  history<T extends ChannelTypes = ChannelTypes>(
    channel: ChannelRef<T> | string,
    options?: HistoryOptions,
  ): Promise<HistoryPage<TypeOf<T, 'message'>>>
  /** Reads a hook's `initial` option, like the function `read`. It is not retried. */
  read<Row>(query: QueryRef<Row>, options?: Pick<ReadOptions, 'actor'>): Promise<InitialRows<Row>>
  read(channel: ChannelRef | string, options?: Pick<ReadOptions, 'actor' | 'last'>): Promise<InitialMessages>
  /**
   * Runs a declared mutation as a user, under its guard and its rules. It resolves with the result
   * that `client.mutate` gives. Retries keep the idempotency key, so the write is applied once.
   */
  mutate<Result>(write: MutationRef<Result>, options: BackendMutateOptions): Promise<Result>
  /**
   * Asks whether the rules of an entity, and PostgreSQL's policies, let a user read, update or
   * delete a record. A missing record gives false, like a hidden one.
   */
  can(record: RecordRef<unknown>, operation: 'read' | 'update' | 'delete', options: CanOptions): Promise<boolean>
  /** Creates a durable stream of JSON values, and returns its writer. */
  createStream<Value = unknown>(name: StreamName<Value> | string, options?: StreamOptions): Promise<StreamWriter<Value>>
  /** Reads what a durable stream has now, for the option `initial`. It is not retried. */
  readStream<Value = unknown>(name: StreamName<Value> | string): Promise<InitialStream<Value>>
  /** Checks a user's session and guards again on all nodes, and ends what they now deny. */
  reauthorize(actor: string | number): Promise<void>
  /** Closes a user's connections on all nodes. The client may reconnect. */
  disconnect(actor: string | number): Promise<void>
  /** Ends a user's subscriptions to a channel on all nodes. The guard decides about new ones. */
  unsubscribe(actor: string | number, channel: ChannelRef | string): Promise<void>
  /**
   * Returns the endpoint for `app.url`: authorization, `call` mutations and webhooks. Pass the
   * generated type `Calls` to have the names, inputs and results of `mutations` checked, and
   * `Committed` for the events of that webhook.
   */
  handler<Context = unknown, Calls = undefined, Committed = AnyCommitted>(
    options: HandlerOptions<Context, Calls, Committed>,
  ): Handler<Context>
}

/** {@link BackendOptions} for a backend that uses collaborative documents. */
export interface DocumentBackendOptions<Doc> extends BackendOptions {
  /** The module `yjs`, from `import * as Y from 'yjs'`. Other backends need not install it. */
  readonly yjs?: Yjs<Doc> | undefined
}

/** What {@link createBackend} makes. A test's own {@link Backend} need not have these members. */
export interface BackendWithDocuments<Doc> extends Backend {
  /** The collaborative document with a name. It needs the option `yjs`. */
  document(name: string): BackendDocument<Doc>
}

/** Creates a backend. It opens no connection, and needs no closing. */
export function createBackend<Doc = unknown>(options: DocumentBackendOptions<Doc>): BackendWithDocuments<Doc> {
  const endpoint = () => endpointOf(options)
  async function order(actor: string | number, verb: string, more?: Partial<Call>): Promise<void> {
    await request(endpoint(), { method: 'POST', path: `actors/${escapeActor(actor)}/${verb}`, ...more })
  }
  return {
    publish: async (channel, data, more) => publish(endpoint(), channel, data, more),
    presence: async (channel) => presence(endpoint(), channel),
    history: async (channel, more) => history(endpoint(), channel, more),
    read: (async (of: ChannelRef, more?: ReadOptions) => read(of, { ...more, ...endpoint() })) as Backend['read'],
    mutate: async (write, more) => mutate(endpoint(), write, more),
    can: async (record, operation, more) => can(endpoint(), record, operation, more),
    createStream: async (name, more) => createStream(endpoint(), name, more),
    readStream: async (name) => readStream(endpoint(), name),
    document: (name) => createDocument(endpoint, options.yjs, name),
    reauthorize: (actor) => order(actor, 'reauthorize'),
    disconnect: (actor) => order(actor, 'disconnect', { expects: 'closed' }),
    unsubscribe: async (actor, channel) =>
      order(actor, 'unsubscribe', { query: { channel: nameOf(channel) }, expects: 'ended' }),
    handler: (callbacks) => createHandler(options.secret, callbacks as never),
  }
}

/** Checks the options that requests need. */
export function endpointOf({ url = '', key, timeoutMs, retryMs }: BackendOptions): Endpoint {
  if (!/^https?:\/\/./i.test(String(url))) {
    throw new TidewireError('CONFIG_INVALID', {
      cause: 'the backend needs a url that starts with http:// or https://',
    })
  }
  if (!key) throw new TidewireError('CONFIG_INVALID', { cause: 'the backend needs a key, one of backend_keys' })
  return { url, key, timeoutMs, retryMs }
}

/** Rejects a missing id, because revoking the user "undefined" would look like success. */
function escapeActor(actor: string | number): string {
  const id = typeof actor === 'string' || Number.isFinite(actor) ? String(actor) : ''
  // URLs cannot have a segment of one or two dots.
  if (/^\.{0,2}$/.test(id)) throw new TidewireError('DATA_INVALID', { cause: `"${actor}" is not an actor's id` })
  return encodeURIComponent(id)
}
