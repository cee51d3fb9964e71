import type { ClientPlugin } from '../client/plugin.js'
import type { QueryRef } from '../definitions/definitions.js'
import type { Columns, RecordRef } from '../definitions/tx.js'
import type { MutationDefinition } from '../mutation/define.js'
import type { Answer } from '../mutation/request.js'
import type { AnyOptions, MutationRef } from '../mutation/types.js'
import type { Observable } from '../util/observable.js'
import type { Steps } from './steps.js'
import type { Prediction, Store } from './store.js'
import type { FailedWrite, ItemStorage, OutboxState, OutboxStorage, Write } from './write.js'

/** Options of `instant`. */
export interface InstantOptions {
  /** How many closed queries stay subscribed. Default 4. */
  readonly keep?: number | undefined
  /** For how many milliseconds of being connected. Default 300,000. */
  readonly keepMs?: number | undefined
}

/** Options of `local`. */
export interface LocalOptions {
  /**
   * Answers a new query at once where a subscribed result proves the answer, and keeps closed
   * queries subscribed for a while. The page and the device then hold no other results.
   */
  readonly instant?: boolean | InstantOptions | undefined
  /**
   * Definitions for stored writes. Every `defineMutation` registers itself, so this is only needed
   * to choose between definitions with the same name.
   */
  readonly mutations?: readonly Pick<MutationDefinition<unknown>, 'mutation'>[] | undefined
  /**
   * Keeps the lists that the user has seen on this device: all, or those of some queries, as
   * `[board]`. The next page shows them as `stale` until the server answers. They go when the user
   * signs out.
   */
  readonly persist?: boolean | readonly ((input: never) => QueryRef<unknown>)[] | undefined
  /**
   * Lets `local.isPending` tell the rows that have a pending write. Such a row is another object
   * once the server has responded, even if its values are the same. Default: no row is marked.
   */
  readonly markPending?: boolean | undefined
  /** Keeps writes and results where there is no IndexedDB: in React Native, `AsyncStorage`. */
  readonly storage?: OutboxStorage | ItemStorage | undefined
  /**
   * The user, as the server will name them, if the application knows that without a network.
   * Default: the subject of the token. Without one, the last user of this device is assumed while
   * the server is silent, and writes that may be somebody else's fail with `IDENTITY_CHANGED`.
   */
  readonly user?: string | (() => string | undefined) | undefined
  /**
   * Gives the write that takes the place of one that an older page has left, if neither a mutation
   * nor an alias has its name. A write that an older definition of the same name has queued is
   * sent as it is, and replaced once if the server rejects it.
   */
  readonly upgrade?: ((name: string, input: unknown) => MutationRef | undefined) | undefined
}

/** A record as the page shows it. */
export interface RecordState<Row = Columns> {
  /** All columns that are known of it. Undefined if nothing has it. */
  readonly row: Row | undefined
  /** A write to it waits for its answer. */
  readonly pending: boolean
}

/** A write that was refused, and what can be done with it. */
export interface FailedItem extends FailedWrite {
  /**
   * Sends it again, with `input` merged into its input. A stalled write keeps its idempotency key;
   * any other becomes a new write.
   */
  readonly retry: (input?: Columns) => void
  /** Forgets it. */
  readonly discard: () => void
}

/** A write that waits. */
export interface PendingItem extends Write {
  /** The same as `cancel` of the object that `client.mutate` returns. */
  readonly cancel: () => Promise<boolean>
}

/** What waits to be sent, and what was refused. */
export interface OutboxView extends Omit<OutboxState, 'failed'> {
  readonly pending: readonly PendingItem[]
  readonly failed: readonly FailedItem[]
}

/** What `tidewire/local` does for a client. */
export interface Local extends ClientPlugin {
  /** Takes back the user's last write that can be. */
  _undo(): Promise<boolean>
  readonly _outbox: Observable<OutboxView>
  /** The same with the page's names. */
  _shownOutbox(): Observable<OutboxView>
  _record(record: RecordRef): Observable<RecordState>
  /** For who looks inside: the writes that are shown, by key, and what they are shown over. */
  readonly _shown: ReadonlyMap<string, Update>
  readonly _store: Store
}

/** The optimistic update of one write. */
export interface Update extends Prediction {
  _write: Omit<Write, 'key'>
  /** The options of a write that is sent once. Other writes look theirs up by name. */
  readonly _options?: AnyOptions | undefined
  /** Set if it is generated for an upsert, an increment or steps. */
  _steps?: Steps | undefined
  /** The read-your-writes barrier that ends it. Undefined until the server applies the write. */
  _question?: number
  /** What a lookup has found before the response. Null means that the server cannot tell. */
  _found?: Answer | null | undefined
  /** How many lookups have not found it. */
  _misses?: number
  /** Of an applied write: the lookup that its rows may wait for, because of a later insert. */
  _endsAfter?: number
  /** The records that have got their keys from `_found`, or from the response of `once`. */
  _named?: readonly RecordRef[] | undefined
  /**
   * Of a write that another page has sent: the lookup before which its new records are not shown,
   * because their rows may be on the screen.
   */
  _shownAfter?: number
}
