import type { Limits, TransportName } from '../protocol/frames.js'
import type { TidewireError } from '../util/error.js'

/** Where the connection is, and who the user is. */
export interface ConnectionState {
  /**
   * - `idle`: not dialled yet, or closed by the server because nothing was subscribed; the next use
   *   dials.
   * - `connecting`: a token is fetched, a socket opens, or the server's welcome is awaited.
   * - `connected`: the server said welcome.
   * - `waiting`: not connected. The client dials at `retryAt`; `error` says why.
   * - `signed-out`: there is no user. `signOut` was called, the token function said so, or the
   *   server
   *   refused the only token. `signIn` goes on.
   * - `stopped`: `close` was called, with the code CLOSED, or the server does not speak with this
   *   client. `connect` goes on.
   */
  readonly status: 'idle' | 'connecting' | 'connected' | 'waiting' | 'signed-out' | 'stopped'
  /**
   * Whose data the page shows: the user whom the server named last. Absent for an anonymous client,
   * before the first connection, and after a sign-out.
   */
  readonly user?: string
  /** Why there is no connection. */
  readonly error?: TidewireError
  /** When the client dials again, in milliseconds since 1970. */
  readonly retryAt?: number
  /** How many dials in a row there were, from 1, while it is not connected. */
  readonly attempt?: number
  /**
   * The server's build, once it said that it runs another one than this page. Reload when it suits.
   */
  readonly updateAvailable?: string
  /** With the option `tabs: 'share'`: `shared`, or why this page has a connection of its own. */
  readonly tabs?: string
  /** While connected, the public id of this page: what others see in `from` and in rosters. */
  readonly session?: string
  /** While connected, the connection's name in the server's logs. */
  readonly connection?: string
  /** While connected, what carries the connection. */
  readonly transport?: TransportName
  /** While connected, what the server takes. */
  readonly limits?: Limits
  /** While connected, what the application's backend sent for this connection. */
  readonly data?: unknown
}
