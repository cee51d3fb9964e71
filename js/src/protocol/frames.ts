// The messages of protocol version 1, as spec/protocol.md describes them.
import type { Order, Predicate } from '../match/index.js'

export const PROTOCOL = 1
export const SUBPROTOCOL = 'tidewire.1'

/**
 * What a subscription asks about the roster. Absent: nothing. A member that is undefined is not
 * sent.
 */
export interface PresenceRequest {
  readonly data?: unknown
  readonly observe?: true
  /** Asks for a snapshot again. */
  readonly resync?: true | undefined
}

/** A position in the history of a channel. Offsets can be compared within one epoch only. */
export interface Position {
  readonly offset: number
  readonly epoch: string
}

export type ClientFrame =
  | { readonly type: 'hello'; readonly protocol: number; readonly client: string; readonly build?: string | undefined }
  | SubscribeFrame
  | QueryFrame
  | TicketFrame
  | { readonly type: 'unsubscribe'; readonly sid: string }
  | { readonly type: 'spare'; readonly sid: string; readonly spare: boolean }
  | { readonly type: 'reach'; readonly id: string }
  | { readonly type: 'lookup'; readonly id: string; readonly data: Readonly<Record<string, readonly string[]>> }
  | { readonly type: 'ack'; readonly channel: string; readonly offset: number }
  | { readonly type: 'presence'; readonly channel: string; readonly data: unknown }
  | { readonly type: 'state'; readonly channel: string; readonly data: unknown }
  | { readonly type: 'auth'; readonly token: string }

/** A member that is undefined is not sent. */
export interface SubscribeFrame {
  readonly type: 'subscribe'
  readonly sid: string
  readonly channel: string
  readonly presence?: PresenceRequest | undefined
  readonly since?: Position | { readonly last: number } | undefined
  readonly ack?: true | undefined
  /** Asks the server to keep the subscription if a row guard rejects it, and to send `granted`. */
  readonly standby?: true | undefined
}

/** The subscribe of a live query. A member that is undefined is not sent. */
export interface QueryFrame {
  readonly type: 'subscribe'
  readonly sid: string
  readonly query: string
  readonly input?: unknown
  readonly since?: (Position & { readonly sum?: string }) | undefined
  /** Asks for {@link SubscribedFrame.shape}. */
  readonly shape?: true | undefined
  /** Accepts {@link PartFrame}. */
  readonly parts?: true | undefined
  /** Accepts the op `edit` and {@link ItemsFrame}. */
  readonly edits?: true | undefined
  /** Rows of another result: the last 8 hex digits of each one's checksum. */
  readonly have?: string | undefined
  /** The server may end the subscription to make room for another. */
  readonly spare?: true | undefined
  /** Asks for {@link ItemsFrame.orderSum}. */
  readonly orderSum?: true | undefined
  /** Asks that a commit also waits for this query if that needs a read. */
  readonly together?: true | undefined
}

/** The subscribe to the ticket of a live endpoint. `changed` is its answer, and ends it. */
export interface TicketFrame {
  readonly type: 'subscribe'
  readonly sid: string
  readonly ticket: string
  /** The `at` of the latest `changed` from before the ticket's request began. */
  readonly after?: string | undefined
  /** For how long the page itself has delayed that request after its signal. */
  readonly heldMs?: number | undefined
  /** The page is out of sight. It repeats the frame with the same `sid` when that changes. */
  readonly hidden?: true | undefined
}

/**
 * A ticket is due and waits for its turn, or its HTML page has acted and must not be fetched again.
 * Any frame with its `sid` would end it.
 */
export interface QueuedFrame {
  readonly type: 'queued' | 'paused'
  readonly for: string
}

/** Rows behind a ticket have changed. Only `tidewire/refetch` asks for this frame. */
export interface ChangedFrame {
  readonly type: 'changed'
  readonly sid: string
  /** The page has acted, and another request has certainly changed its rows. */
  readonly news?: true
  readonly at: string
  /** The table or timer that has caused the signal. Only `tidewire dev` says so. */
  readonly cause?: string
}

/** What decides which rows of an entity a live query shows, and where. */
export interface Shape {
  /** The entity. */
  readonly of: string
  /** The columns of the primary key. */
  readonly key: readonly string[]
  /** The columns that rows have. */
  readonly columns: readonly string[]
  /** Absent: all rows. */
  readonly where?: Predicate
  readonly order?: Order
  readonly limit?: number
  /** Of a paginated query, whose `limit` is one more than its window. */
  readonly page?: { readonly size: number; readonly max: number }
  /** The values of the parameters of `where`, by name. */
  readonly params: Readonly<Record<string, unknown>>
  /** Only the server can tell whether a row shows. */
  readonly policy?: true
  /** The query has access rules other than its entity's. */
  readonly restricted?: true
  /** The members of a row that are related rows or aggregates. `columns` has their names too. */
  readonly include?: Readonly<Record<string, RelatedShape | AggregateShape>>
}

interface IncludeIdentity {
  /** Equal for includes with the same definition. Old stored results have none. */
  readonly id?: string
  /** The parameters on which its value depends. */
  readonly reads?: readonly string[]
}

interface AggregateShape extends IncludeIdentity {
  readonly kind: 'count' | 'sum' | 'min' | 'max'
  readonly counted?: CountedRows
}

/** The rows that a count counts. Earlier servers do not describe them. */
export interface CountedRows extends Pick<Shape, 'of' | 'key' | 'where'> {
  readonly on: Readonly<Record<string, string>>
}

/** What a query with `values` counts. `on` maps each column of its group to itself. */
export interface Totals extends CountedRows, Pick<Shape, 'params' | 'order' | 'limit'> {
  /** The values that are `count(*)`. */
  readonly counts: readonly string[]
  /** There are other values too. */
  readonly partial?: true
}

/** Included rows. `where` reads the query's parameters, and `parent.column`. */
export interface RelatedShape extends Omit<Shape, 'params'>, IncludeIdentity {
  readonly kind: 'one' | 'many'
  /** Their columns, with the parent's columns that they equal. Absent through a junction table. */
  readonly on?: Readonly<Record<string, string>>
  /** The entities over the junction table, with their columns for the keys of both sides. */
  readonly through?: readonly (Pick<Shape, 'of' | 'key'> & { readonly parent: string; readonly related: string })[]
}

/** What the server takes, announced by `welcome`. */
export interface Limits {
  /** Bytes of one frame. */
  readonly frameBytes: number
  /** Frames a second, in the long run. */
  readonly framesPerSecond: number
  /** Frames at once. */
  readonly frameBurst: number
  /** Subscriptions of one connection. */
  readonly channels: number
  /** Bytes of presence data, as JSON. */
  readonly presenceBytes: number
  /** Bytes of a state, as JSON. */
  readonly stateBytes: number
}

/** Taken as granted until the first `welcome`, and for members that it leaves out. */
export const DEFAULT_LIMITS = {
  frameBytes: 262_144,
  framesPerSecond: 64,
  frameBurst: 256,
  presenceBytes: 1024,
  stateBytes: 1024,
} as Limits

export interface Welcome {
  readonly type: 'welcome'
  readonly protocol: number
  readonly connection: string
  readonly session: string
  readonly actor?: string
  /** A fingerprint of the claims that the server's rules read. */
  readonly identity?: string
  /** The server takes `run` in a publish. */
  readonly ordered?: boolean
  /** The server honors {@link SubscribeFrame.standby}. */
  readonly standby?: boolean
  /** The server honors {@link QueryFrame.spare}. */
  readonly spare?: boolean
  /** The server answers `lookup` with a {@link FoundFrame}. */
  readonly lookup?: boolean
  /** The mutations that detect conflicts, by name. Only the first welcome has it. */
  readonly conflicts?: Readonly<Record<string, ComparedWrite>>
  /** Durable streams can be subscribed to, as the channels `stream/NAME`. */
  readonly streams?: boolean
  /** The server takes a {@link TicketFrame}. */
  readonly tickets?: boolean
  /** The time over which the server's pages must spread their unsignalled refetches. */
  readonly spreadMs?: number
  /** The relay of a shared connection passes tickets on. It adds this itself. */
  readonly relaysTickets?: boolean
  /** The server identifies clients without a token by their cookies. */
  readonly cookies?: boolean
  /** With `cookies`: a fingerprint of all claims. */
  readonly claims?: string
  readonly data?: unknown
  readonly node?: string
  readonly build?: string
  readonly expiresInMs?: number
  readonly heartbeatMs?: number
  readonly limits?: Partial<Limits>
}

export interface WireMember {
  readonly id: string
  readonly data?: unknown
  readonly sessions: readonly string[]
  /** Present when `sessions` does not list all. */
  readonly sessionCount?: number
  readonly state?: Readonly<Record<string, unknown>>
}

export interface PresenceFrame {
  readonly type: 'presence'
  readonly channel: string
  readonly version: number
  readonly total: number
  readonly snapshot?: readonly WireMember[]
  readonly joins?: readonly WireMember[]
  readonly updates?: readonly WireMember[]
  readonly leaves?: readonly string[]
}

export interface StateFrame {
  readonly type: 'state'
  readonly channel: string
  readonly member: string
  readonly session: string
  readonly data: unknown
}

export interface MessageFrame {
  readonly type: 'message'
  readonly channel: string
  readonly id: string
  readonly data: unknown
  readonly from?: { readonly actor?: string; readonly session: string }
  readonly key?: string
  readonly offset?: number
}

/** Where the rows of a live query without a shape come from. It has either `of` or `reads`. */
export interface Origin extends Partial<Pick<Shape, 'of' | 'order' | 'limit'>> {
  /** The entities and tables from which the rows are computed. */
  readonly reads?: readonly string[]
  readonly totals?: Totals
}

export interface SubscribedFrame {
  readonly type: 'subscribed'
  readonly sid: string
  readonly channel?: string
  /** Of a live query, which has no channel: its name in the frames that follow. */
  readonly qid?: string
  /** With `epoch`, on a channel with history: where the subscription is. */
  readonly offset?: number
  readonly epoch?: string
  /** The answer to a `since` with a position: whether what follows that one comes. */
  readonly recovered?: boolean
  /** No access was revoked between these versions. A query without rules has no epoch here. */
  readonly harmless?: { readonly epoch?: string; readonly from: number; readonly to: number }
  /** The channel's state, from the application. */
  readonly data?: unknown
  /** Of a live query over an entity, if it was asked for. */
  readonly shape?: Shape
  /** With `shape`: it changes with the query's definition. Earlier servers send none. */
  readonly fingerprint?: string
  /** In place of `shape`, for any other live query. Earlier servers send none. */
  readonly origin?: Origin
  /** Of a live query: see {@link StatusFrame}. */
  readonly stale?: boolean
}

/** The server has lost or regained the database's changes for a live query. */
export interface StatusFrame {
  readonly type: 'status'
  readonly qid: string
  readonly stale: boolean
}

/**
 * The answer to a `reach`: the live queries of the connection, by qid, and the version at which
 * each has everything that was committed before the question.
 */
export interface ReachedFrame {
  readonly type: 'reached'
  readonly id: string
  readonly lists: Readonly<Record<string, Position>>
}

/** The applied writes of a `lookup`, by idempotency key. Null means that the server cannot tell. */
export interface FoundFrame {
  readonly type: 'found'
  readonly id: string
  readonly data: Readonly<Record<string, object | null>>
}

/** A frame that changes the rows of a live query. */
export type RowsFrame = SnapshotFrame | ItemsFrame | PatchFrame

/**
 * The answer to a publish; or, without `epoch`, the note in the place of a message that was not
 * echoed.
 */
export interface PublishedFrame {
  readonly type: 'published'
  readonly id: string
  readonly channel?: string
  readonly offset?: number
  readonly epoch?: string
}

export interface RefusedFrame {
  readonly type: 'refused'
  /** The type of the refused message; absent or empty if it could not be read. */
  readonly re?: string
  readonly code: string
  readonly cause?: string
  readonly fix?: string
  readonly retryAfterMs?: number
  readonly sid?: string
  readonly id?: string
  readonly channel?: string
  /** The server keeps the subscription: see {@link SubscribeFrame.standby}. */
  readonly standby?: boolean
}

export interface UnsubscribedFrame {
  readonly type: 'unsubscribed'
  /** A spare subscription has made room for another. */
  readonly spare?: true
  /** The server keeps the subscription: see {@link SubscribeFrame.standby}. */
  readonly standby?: boolean
  readonly sid: string
  readonly channel?: string
  readonly code?: string
  readonly cause?: string
  readonly fix?: string
  readonly retryAfterMs?: number
}

/** All rows of a live query. */
export interface SnapshotFrame {
  readonly type: 'snapshot'
  readonly qid: string
  readonly version: number
  readonly epoch: string
  readonly key: readonly string[]
  readonly rows: readonly WireRow[]
  readonly sum: string
  /** A policy denies the query. Another snapshot follows when that ends. */
  readonly denied?: boolean
  /** Of a commit that changed several live queries: see {@link SettledFrame}. */
  readonly commit?: number
}

/** A snapshot that refers to the rows in `have`, or else to the present ones. */
export interface ItemsFrame extends Omit<SnapshotFrame, 'rows'> {
  readonly items: readonly WireItem[]
  /** A checksum of the resulting rows that depends on their order. */
  readonly orderSum: string
}

/** A piece of the text of a snapshot or a patch that is too large for one message. */
export interface PartFrame {
  readonly type: 'part'
  readonly qid: string
  readonly text: string
  readonly first?: boolean
  readonly last?: boolean
}

/** What one commit changed in a live query. */
export interface PatchFrame {
  readonly type: 'patch'
  readonly qid: string
  readonly version: number
  readonly ops: readonly WireOp[]
  readonly sum: string
  readonly commit?: number
}

/** All frames of live queries that a commit made have been sent. */
export interface SettledFrame {
  readonly type: 'settled'
  readonly commit: number
}

export type WireRow = Readonly<Record<string, unknown>>
export type WireOp =
  | { readonly del: unknown }
  | { readonly put: WireRow; readonly at: number }
  | ({ readonly edit: unknown; readonly at: number } & WireChange)

/** How an object (`set`, `in`) or an array (`items`) differs from an earlier one. */
export interface WireChange {
  readonly set?: WireRow
  readonly in?: Readonly<Record<string, WireChange>>
  readonly items?: readonly WireItem[]
}

/** A run of earlier elements, a new element, or an earlier one with a change. */
export type WireItem =
  readonly [start: number, count: number] | { readonly put: unknown } | ({ readonly from: number } & WireChange)

export type ServerFrame =
  | SnapshotFrame
  | ItemsFrame
  | PartFrame
  | PatchFrame
  | SettledFrame
  | StatusFrame
  | ReachedFrame
  | FoundFrame
  | Welcome
  | MessageFrame
  | PresenceFrame
  | StateFrame
  | RefusedFrame
  | UnsubscribedFrame
  | { readonly type: 'authenticated'; readonly identity?: string; readonly expiresInMs?: number }
  | SubscribedFrame
  | PublishedFrame
  | { readonly type: 'skipped'; readonly channel: string; readonly count: number }
  | { readonly type: 'granted'; readonly sid: string; readonly channel: string }
  | { readonly type: 'reconnect'; readonly afterMs: number }
  | { readonly type: 'update-available'; readonly build: string }
  /** Made by the HTTP transports themselves. It never travels. */
  | { readonly type: 'transport'; readonly transport: TransportName }

/**
 * Reads one frame; undefined for what is not one. Types of a later version pass: whoever takes a
 * frame leaves out what it does not know.
 */
export function decode(text: unknown): ServerFrame | undefined {
  try {
    const frame = JSON.parse(text as string) as ServerFrame | null
    return typeof frame?.type === 'string' ? frame : undefined
  } catch {
    return
  }
}

/** The entity of a `server-wins` mutation, and the input of each compared column as `$name`. */
export interface ComparedWrite {
  readonly of: string
  readonly update: Readonly<Record<string, string>>
}

/** What carries a connection: a WebSocket, HTTP streaming or long polling. */
export type TransportName = 'websocket' | 'stream' | 'poll'
