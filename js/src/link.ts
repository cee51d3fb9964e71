import type { Publisher } from './channel/publisher.js'
import type { LinkedClient } from './client.js'
import type { Local } from './local/types.js'
import type { SharedQuery } from './query/query.js'
import type { Connection } from './socket/connection.js'
import type { ServerFrame } from './socket/frames.js'

/** What a client hands frames to while it is in use. */
export interface Active {
  /** The connection is there. */
  _ready(): void
  /** The grant was renewed: what was refused may be asked for again. */
  _again(): void
  _take(frame: ServerFrame): void
  /** A heartbeat is due. */
  _beat(): void
  /** The connection is gone. */
  _lost(): void
}

/** What the subscriptions of a client share. */
export interface Link {
  readonly _connection: Connection
  readonly _publisher: Publisher
  readonly _stateIntervalMs: number
  /** Finds the preloaded query that has the same window as an input. The first preload sets it. */
  _preloaded?: (name: string, input: unknown) => SharedQuery | undefined
  /** What shows writes before the server has them, if the page has that. */
  _local?: Local | undefined
  /** Returns the databases of the documents that have unsaved edits in this page's memory. */
  _unsavedDocuments?: () => string[]
  /** A subscription id never used before by this client. */
  _next(): string
  /** The live queries, which the frames that are about no channel are for. */
  _hub?: Pick<Active, '_ready' | '_take' | '_lost'>
  /**
   * Connects, and tells active of the connection, or does so no more. What has the name of a
   * channel gets the frames that are about it.
   */
  _use(name: unknown, active: Active, used: boolean): void
  /** Keeps owner while key is watched: nothing else may know it. */
  _keep(key: object, owner: object, watched: boolean): void
  /** Makes what arrived safe to be shared by all who get it. */
  _share<T>(value: T): T
}

/** What gives a client its predictions and its outbox: see `tidewire/local`. */
export type LocalOption = (client: LinkedClient) => Local
