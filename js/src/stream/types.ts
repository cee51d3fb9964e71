import type { TidewireError } from '../util/error.js'

/**
 * Who ended a durable stream. Only `writer` means that it is complete. Otherwise a `client` stopped
 * it, the server found it `idle` for too long, or its writer had an `error`.
 */
export type ClosedBy = 'writer' | 'client' | 'idle' | 'error'

/** The beginning of a durable stream, as a server read it. Plain data. */
export interface InitialStream<Value = unknown> {
  readonly name: string
  readonly values: readonly Value[]
  /** The protocol's offset behind the values. */
  readonly offset: string
  readonly closedBy?: ClosedBy
}

/** A durable stream as far as it has arrived. It never lacks its start. */
export interface StreamState<Value = unknown> {
  /**
   * - `idle`: nobody follows it.
   * - `loading`: its earlier values are arriving.
   * - `live`: values arrive as they are written.
   * - `stale`: the connection was lost, and the client is resuming.
   * - `closed`: all values are here, and `closedBy` says how it ended.
   * - `refused`: `error` says why it cannot be read, and there are no values.
   */
  readonly status: 'idle' | 'loading' | 'live' | 'stale' | 'closed' | 'refused'
  readonly values: readonly Value[]
  /** The values that are strings, joined. */
  readonly text: string
  readonly closedBy?: ClosedBy | undefined
  readonly error?: TidewireError | undefined
}
