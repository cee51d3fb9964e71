import type { ClientOptions, ClientWithStreams } from '../../client/client.js'
import type { AnyRow, ChannelRef, QueryRef } from '../../definitions/definitions.js'
import type { RecordId } from '../../definitions/tx.js'
import type { MutationRef } from '../../mutation/types.js'

/** Options of {@link startTestServer}. Paths are relative to the working directory. */
export interface TestServerOptions {
  /** The configuration file. Default: `tidewire.yaml`. */
  readonly config?: string | undefined
  /**
   * Creates the tables and rows, in order: a SQL file, a folder whose `.sql` files run in the order
   * of their paths, or a function that gets the URL of the new database.
   */
  readonly setup?: SetupStep | readonly SetupStep[] | undefined
  /**
   * The URL of a PostgreSQL server, on which a database is created and later dropped. Default: a
   * temporary SQLite file. The configured database is never opened.
   */
  readonly postgres?: string | undefined
  /** Like `postgres`, for a MySQL or MariaDB server with a binary log. */
  readonly mysql?: string | undefined
  /** Replaces `app.url`. Default: every request to the backend fails. */
  readonly appUrl?: string | undefined
  /** Variables for the configuration, beside those of this process. */
  readonly env?: Readonly<Record<string, string>> | undefined
  /** The server's binary. Default: that of the package `@tidewire/cli`, or `tidewire` in PATH. */
  readonly binary?: string | undefined
}

export type SetupStep = string | ((databaseUrl: string) => unknown)

/** A user's id, the `{ id, claims }` that handlers get, or null for an anonymous client. */
export type TestActor = string | number | null | { readonly id: string | number; readonly claims?: object | undefined }

/** A server that {@link startTestServer} has started. */
export interface RunningTestServer {
  /** Its address and an admin key, as `createBackend` takes them. */
  readonly url: string
  readonly key: string
  /** The URL of its database: `postgres://…`, `mysql://…` or `sqlite:PATH`. */
  readonly databaseUrl: string
  /** Creates a real client for an actor. Hooks use the newest one. It closes with the server. */
  as(actor: TestActor, options?: Omit<ClientOptions, 'url' | 'token' | 'cookies' | 'tabs'>): ActorClient
  /** Runs SQL without rules, and returns the last statement's rows. Parameters are `$1`, `$2`. */
  sql<Row = AnyRow>(text: string, params?: readonly unknown[]): Promise<Row[]>
  /** Stops the server, and deletes the database. */
  readonly close: () => Promise<void>
}

/** A channel, or the name of a durable stream or a document. */
export type Named = ChannelRef | { readonly stream: string } | { readonly document: string }

/**
 * A client with assertions. They try the action for real, so an allowed write takes effect, and
 * reject with the condition that decided. They and `read` see all earlier commits.
 */
export interface ActorClient extends ClientWithStreams {
  /** The mutation must succeed. Returns its result. */
  expectAllowed<Result>(write: MutationRef<Result>): Promise<Result>
  /** The query must show the row with this primary key. Without a key, its guard must allow. */
  expectAllowed(query: QueryRef<unknown>, key?: RecordId): Promise<void>
  /** The actor must be able to read it, or to write: to publish `{}`, stop the stream, or edit. */
  expectAllowed(named: Named, access?: 'read' | 'write'): Promise<void>
  /**
   * The opposite of `expectAllowed`. It also fails if something other than a permission is in the
   * way, such as an invalid input or a missing row.
   */
  expectDenied(write: MutationRef): Promise<void>
  expectDenied(query: QueryRef<unknown>, key?: RecordId): Promise<void>
  expectDenied(named: Named, access?: 'read' | 'write'): Promise<void>
}
