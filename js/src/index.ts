/**
 * The browser client of the Tidewire realtime server.
 *
 * # Delivery
 * Messages of a channel arrive in one order, the same for all, and none twice. On a channel with
 * history, what was published while the connection was gone arrives when it is back. What this
 * connection was too slow for is counted (`skipped`), and what cannot be had any more is told
 * (`lost`, or `gap` in a list).
 *
 * # Live queries
 * The rows are always those of one commit, never a part of it. What one commit changed in several
 * queries of a client is in all of them before the first listener is called: patches wait for each
 * other, up to a quarter of a second; not so for rows that are read or sent again. The rows are
 * held against the server's checksum after each change; rows that have drifted are not shown, and
 * are read anew.
 *
 * # Who is signed in
 * The user is the one whom the server names. When another one comes, or none, everything of the
 * first is gone before anything else shows.
 *
 * # What is shared
 * Everything that arrives is frozen, since all parts of a page share it. One client is for one
 * page.
 */
export type { Channel, ChannelEvents, ChannelState, Lost, MessageOptions, Skipped } from './channel/channel.js'
export type { Message } from './channel/messages.js'
export type { InitialMessages, ListedMessage, Messages, MessagesOptions, MessagesState } from './channel/messages.js'
export type { Presence, RosterHandle, RosterState } from './channel/presence.js'
export type { Published, PublishOptions } from './channel/publisher.js'
export type { Member } from './channel/roster.js'
export { type Client, type ClientOptions, type ClientWithStreams, createClient, type LiveQuery, type QueryOptions, type ReadQueryOptions, sharedClient } from './client/client.js'
// The table itself stays out of the bundle: an application switches on the type.
export type { Code } from './util/codes.js'
export { type ErrorDetails, type FieldError, TidewireError } from './util/error.js'
export {
  type AnyRow,
  type ChannelDefinition,
  type ChannelRef,
  type ChannelTypes,
  defineChannel,
  defineEntity,
  defineQuery,
  type ParamNames,
  type Params,
  type QueryDefinition,
  type QueryInput,
  type QueryRef,
  type TypeOf,
} from './definitions/definitions.js'
export type { Disposes, Unsubscribe } from './util/dispose.js'
export type { Standing, Status } from './subscription/lifecycle.js'
export { type DocumentDefinition, defineDocument, defineStream, type StreamDefinition, type StreamName } from './definitions/names.js'
export type { ListenOptions, Observable } from './util/observable.js'
export type { LocalOption } from './client/client.js'
export { basedOn, defineMutation, type ExtensibleMutation, type MutationDefinition, type MutationExtension, type MutationOptions, type OnceContext, type SendContext, type SendContextWithMutate, type ValidatingMutation, type Writing } from './mutation/define.js'
export type { MutationRef } from './mutation/types.js'
export { type PagedQuery, type PagedState, type PaginateOptions, paginate } from './client/paginate.js'
export type { Filter, Sort } from './definitions/filter.js'
export type { InitialRows } from './definitions/definitions.js'
export type { QueryState } from './query/state.js'
export type { BackoffOptions } from './util/backoff.js'
export type { WebSocketLike } from './transport/types.js'
export type { Limits, Position } from './protocol/frames.js'
export type { ConnectionState } from './connection/state.js'
export type { TransportName } from './protocol/frames.js'
export type { Token, TokenRequest } from './connection/token.js'
export type { DurableStream } from './stream/stream.js'
export type { ClosedBy, InitialStream, StreamState } from './stream/types.js'
export type { CommittedRecord, CommittedRecords, CommittedResult } from './mutation/committed.js'
export type { EntityTx } from './mutation/entity-tx.js'
export type { DeclaredInput, DeclaredResult, JsonInput, JsonObject, NoInput } from './mutation/generated.js'
export type { RecordRef } from './definitions/tx.js'
