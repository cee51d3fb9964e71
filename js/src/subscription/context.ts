import type { ConnectionOptions } from '../connection/connection.js'
import type { ConnectionState } from '../connection/state.js'
import type { Connection } from '../connection/types.js'
import type { ServerFrame } from '../protocol/frames.js'
import type { Observable } from '../util/observable.js'

/** Receives frames and the events of the connection while it is attached. */
export interface Subscriber {
  onFrame(frame: ServerFrame): void
  onConnect(): void
  onDisconnect(): void
  /** The token was renewed, so a refused subscription may now succeed. */
  onReauthorize?(): void
  onHeartbeat?(): void
}

/** What every kind of subscription needs of its client. */
export interface Context {
  readonly connection: Connection
  /** Returns a subscription id that this client has not used. */
  nextId(): string
  /** Connects if necessary. With a channel's name as the key, the subscriber gets its frames. */
  attach(key: unknown, subscriber: Subscriber): void
  detach(key: unknown, subscriber: Subscriber): void
  /** Keeps a weakly cached owner alive while the key has listeners. */
  pin(key: object, owner: object, pinned: boolean): void
  /** Makes a received value safe to share. */
  freeze<T>(value: T): T
}

/** What a client keeps for all who ask for the same. */
export interface Shared {
  /** Another user has come: nothing of the one before stays. */
  _forget(): void
}

export type SharedKind = 'channel' | 'query' | 'record' | 'stream'

/** A client as the layers below it see it. */
export interface Host {
  readonly connection: Observable<ConnectionState>
  readonly _context: Context
  readonly _options: ConnectionOptions & { readonly batchWrites?: boolean | undefined }
  /** Returns the cached entry of a kind with a key. `make` makes it if there is none. */
  _shared<T extends Shared>(kind: SharedKind, key: string, make: () => T): T
  /** Returns the cached entries of a kind, the oldest first. */
  _entries(kind: SharedKind): Shared[]
}
