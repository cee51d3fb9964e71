/** The contracts between a connection and the layers above it. */
import type { ComparedWrite, ServerFrame, Welcome } from '../protocol/frames.js'
import type { Backoff } from '../util/backoff.js'
import type { TidewireError } from '../util/error.js'
import type { Observable } from '../util/observable.js'
import type { Wake } from '../util/platform.js'
import type { SendQueue } from './queue.js'
import type { ConnectionState } from './state.js'
import type { Tokens } from './token.js'

/** One socket to the server after another. Only `createConnection` assigns its properties. */
export interface Connection {
  readonly state: Observable<ConnectionState>
  readonly queue: SendQueue
  readonly tokens: Tokens
  /** The `credentials` of HTTP requests to the server. */
  readonly credentials: RequestCredentials

  /** Whether the server has welcomed the current socket. */
  readonly connected: boolean
  /** Why it does not dial by itself. */
  readonly stopped: TidewireError | undefined
  /** Why dials fail, until one succeeds or the client stops. */
  readonly outage: TidewireError | undefined
  /** When a connection last ended without a close from the server. */
  readonly brokeAt: number

  /** The first welcome of the latest connection, which says what the server supports. */
  readonly welcome: Welcome | undefined
  /** {@link Welcome.spreadMs} of the latest welcome, which may have answered a heartbeat. */
  readonly spreadMs?: number | undefined
  /** Whether the server can end kept results. Such a server also has `reach` and `rebase`. */
  readonly supportsSpare: boolean
  /** Whether the server looks up writes. Undefined before the first connection. */
  readonly supportsLookup: boolean | undefined
  /** The mutations that detect conflicts, as the last server has described them. */
  readonly conflicts: ReadonlyMap<string, ComparedWrite>

  /** This page, as others see it. */
  readonly me: { readonly session: string; readonly actor?: string } | undefined
  /** The person before the page, for comparison only: another object when it may be another. */
  readonly person: object
  /** The value of `person` when the data of an earlier person was last dropped. */
  readonly clearedPerson: object | undefined
  /** The fingerprint of the current person's claims, once the server has sent it. */
  readonly identity: string | undefined

  /** Dials, unless it already does or is connected. After a stop it starts again. */
  readonly connect: () => void
  /** Dials if nothing has dialled yet. After a stop only the application does. */
  readonly connectUnlessStopped: () => void
  /** Stops with the error `CLOSED`. */
  readonly close: () => void
  /** Asks who the user is, with another token and on another connection. */
  readonly signIn: () => void
  /** Forgets the user, and stops with the error `SIGNED_OUT`. */
  readonly signOut: () => void
  /** Acts as on that event of the browser. A worker hears nothing of its pages' life. */
  readonly wake: (wake: Wake) => void
  /** Gives the server two seconds to show that the connection still works. */
  readonly probe: () => void
  /** Returns a backoff with the client's bounds and a failure count of its own. */
  readonly newBackoff: () => Backoff
}

/** What the owner of a connection does with it. */
export interface ConnectionHandler {
  /** The server said welcome: send what has to be there again. */
  onConnect(session: string): void
  /** An answer or an event arrived. */
  onFrame(frame: ServerFrame): void
  /** A heartbeat is due: repeat the subscriptions that need it. */
  onHeartbeat(): void
  /** The connection ended, or will not come. */
  onDisconnect(): void
  /** The grant was renewed: ask again for what was refused. */
  onReauthorize(): void
  /** Another user is there, or none: nothing of the one before may stay. */
  onUserChanged(): void
  /** Whether anything is subscribed or waits for an answer. */
  isBusy(): boolean
}
