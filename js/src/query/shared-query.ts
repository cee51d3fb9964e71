/** The contracts of a live query: what higher layers may read of it, and what it asks of them. */
import type { AnyRow, InitialRows, QueryRef } from '../definitions/definitions.js'
import type { Origin, RowsFrame, Shape } from '../protocol/frames.js'
import type { Host } from '../subscription/context.js'
import type { Standing } from '../subscription/lifecycle.js'
import type { TidewireError } from '../util/error.js'
import type { Hub, HubPlugin, HubQuery } from './hub.js'
import type { QueryState } from './state.js'

/**
 * The one object for a query's name and input. Only `createSharedQuery` assigns its properties.
 * Applications hold it as a `LiveQuery`, so its other members have a leading underscore.
 */
export interface SharedQuery extends HubQuery {
  readonly name: string
  readonly drifts: number
  readonly _input: unknown

  /** The shape in its definition. */
  readonly _declared: Shape | undefined
  /** The template in its definition. */
  readonly _template: QueryRef['template']
  /** The fingerprint of the row type in its definition. */
  readonly _fingerprint: string | undefined
  /** What the server says of its rows, for who predicts them. */
  readonly _shape: Shape | undefined
  readonly _origin: Origin | undefined
  /** The server's fingerprint of its definition. */
  readonly _served: string | undefined
  /** The size of its window by the rows that a server has read, until there is a shape. */
  readonly _window: number | undefined

  /** Whether it has no result, or one that a correction has emptied. */
  readonly _lacksRows: boolean
  readonly _status: Standing['status']
  readonly _listening: boolean
  /** It has waited a second for the server. */
  readonly _overdue: boolean
  /** Its input has a temporary key, so it is not subscribed yet. */
  readonly _blocked: boolean
  /** What the plugin shows in it. Undefined without `tidewire/local`. */
  readonly _overlay: Readonly<QueryOverlay> | undefined

  readonly getSnapshot: () => QueryState<AnyRow>
  /** With `now`, the rows are `live` when they are no older than this call. */
  readonly subscribe: (run: (state: QueryState<AnyRow>) => void, now?: boolean) => () => void
  /** Whether it has no listener, and does not follow the server. */
  readonly _unused: () => boolean
  /** Whether a state has the rows that the server has, even if the server calls them stale. */
  readonly _arrived: (state: QueryState<AnyRow>) => boolean
  /** Calls `done` once no row that has arrived is hidden for a moment by `tidewire/local`. */
  readonly _whenWhole: (done: () => void) => void

  /** Takes what a definition says about the query. A reference by name alone takes nothing away. */
  readonly _define: (definition: QueryRef<unknown>) => void
  /**
   * Begins with rows that a server has read, if there are none; or with those that the user saw
   * last, which come with their description.
   */
  readonly _begin: (rows: InitialRows, stored?: Description) => void
  /** Takes other rows while it does not follow the server. */
  readonly _replace: (rows: InitialRows) => void
  /** Drops all rows, as when another user has come. */
  readonly _forget: () => void
  /** Sets `_kept`, and tells the server whether it may end the subscription. */
  readonly _keep: (kept: boolean) => void
  /** Subscribes if a temporary key has been replaced. */
  readonly _unblock: () => void
  readonly _refuse: (error: TidewireError) => void
  /** Publishes a change of its overlay. */
  readonly _show: () => void
}

/** What the server had said about a stored result. */
interface Description {
  readonly shape?: Shape | undefined
  readonly origin?: Origin | undefined
}

/** Rows that were selected from other results. */
export type ProvisionalAnswer = Pick<QueryState<AnyRow>, 'rows' | 'unknown'>

/** What a plugin lays over the server's result. The plugin assigns it, and the query reads it. */
export interface QueryOverlay {
  /** What is shown instead of the rows of the server. */
  _shown: QueryState<AnyRow>['rows'] | undefined
  /** Set while `_shown` is out of date because the query is not in use. It updates `_shown`. */
  _catchUp: (() => void) | undefined
  /** What is shown while the query lacks rows. */
  _provisional: ProvisionalAnswer | undefined
  /** The result waits for the key of an insert: see `local/first-results.ts`. */
  _inDoubt: boolean
  /** While in doubt: the frames that the query has yet to take, a snapshot first. */
  _deferred: RowsFrame[] | undefined
}

/**
 * Why rows in an overlay may no longer be the user's to see:
 *
 * - `unsubscribed`: the subscription has ended, at either side or with its connection.
 * - `resubscribed`: the server has accepted a `subscribe`, and its frames begin again.
 * - `forbidden`: the server has denied the query. It follows `unsubscribed`.
 * - `forgotten`: the query has dropped its result, as when the user or their claims have changed.
 */
export type ResetReason = 'unsubscribed' | 'resubscribed' | 'forbidden' | 'forgotten'

/** How a plugin takes part in the life of a query. */
export interface QueryPlugin extends HubPlugin {
  overlayOf(query: SharedQuery): Readonly<QueryOverlay>
  /** The plugin drops the affected rows before it returns. The query then publishes its state. */
  onReset(query: SharedQuery, reason: ResetReason): void
  /** Returns the input with real keys, or undefined while it has a temporary one. */
  resolveInput(input: unknown): unknown
  /** Returns true if the plugin delivers the frame later. */
  deferFrame(query: SharedQuery, frame: RowsFrame): boolean
  beforeRead(): void
  /** The query has got its first listener, or lost its last. */
  onListenersChanged(query: SharedQuery): void
  /** Calls `done` once the plugin hides none of the query's rows. */
  whenComplete(query: SharedQuery, done: () => void): void
}

/** A client with live queries. */
export interface QueryHost extends Host {
  readonly _hub: Hub
}

/** The live queries that a client knows. */
export const queriesOf = (client: Pick<Host, '_entries'>) => client._entries('query') as SharedQuery[]
