import type { RowCodec } from '../definitions/definitions.js'
import type { Before, Columns, Conflict, GivenId, Tx } from '../definitions/tx.js'
import type { QueryHost } from '../query/shared-query.js'
import type { ErrorDetails } from '../util/error.js'
import type { DeclaredStep, DeclaredWrite } from './declared.js'
import type { InputRule } from './input-values.js'

/** What a `send` function with `once: false` gets beside the input. */
export interface SendContext {
  /** The same when the write is sent again: for the header `Idempotency-Key`. */
  readonly key: string
  /** Aborts after 60 s, and when the write is given up. */
  readonly signal?: AbortSignal
}

/** A {@link SendContext} as the client passes it. */
export interface SendContextWithMutate extends SendContext {
  /**
   * Makes a write as a part of this one. It is sent at once, after earlier inner writes, and has no
   * optimistic update. When `send` is retried, the same mutation and input take effect only once.
   */
  readonly mutate: <Result>(write: MutationRef<Result>) => Writing<Result>
}

/** What a `send` function that is called once gets. Only `once: false` adds a `key`. */
export interface OnceContext {
  /** The same as `client.mutate`. */
  readonly mutate: SendContextWithMutate['mutate']
  /** It is absent, because such a write has no timeout and cannot be cancelled. */
  readonly signal?: undefined
}

type Send<Input, Result, Context> = (input: Input, context: Context) => Promise<Result | Response>

interface SentOnce<Input, Result> {
  /**
   * Sends the write to an endpoint of the application, which responds after its commit. It is
   * called at once and only once, with the caller's own input, and needs no connection to Tidewire.
   * It gives the result, or the response. What it throws rolls the optimistic update back, and
   * reaches the caller unchanged. A returned `{id}` names the one row that it creates.
   */
  readonly send?: Send<Input, Result, OnceContext> | undefined
  /** Default: true. Set it to false if the endpoint recognizes a repeated request by its key. */
  readonly once?: true | undefined
}

interface SentWithRetries<Input, Result> {
  /**
   * Sends the write to an endpoint of the application, which responds after its commit and honours
   * the key. It gives the result, or the response: a status of 400 to 499 rejects the write, except
   * 401, 408 and 429. So does a thrown `TidewireError` with the code `MUTATION_REFUSED`. After any
   * other failure it is called again: without end during an outage, otherwise for two minutes.
   */
  readonly send?: Send<Input, Result, SendContextWithMutate> | undefined
  /** The write is queued and retried, and `send` gets its idempotency key. */
  readonly once: false
}

/** The options that send a write to an endpoint of the application. */
export type SendOptions<Input, Result> = SentOnce<Input, Result> | SentWithRetries<Input, Result>

/**
 * What a page knows of a mutation beside its name. `merge`, `undo`, `aliases` and
 * optimistic updates need `tidewire/local`.
 */
export type MutationOptions<Input, Result> = CommonOptions<Input> & SendOptions<Input, Result>

/** The options that do not depend on how a write is sent. */
export interface CommonOptions<Input> {
  /**
   * `success`: if the endpoint or Next.js server action that `send` calls redirects to a page, the
   * write has succeeded, and its result is undefined. By default that is a failure, because the
   * page may be a login page.
   */
  readonly redirect?: 'success' | undefined
  /**
   * The prediction: what the write will change, as far as the page can tell. It is replayed over
   * each change from the server, so it gives the same when applied to its own result. That of a
   * `send` which is called once need not, because its values are kept.
   */
  readonly local?: ((tx: Tx<GivenId>, input: Input) => void) | undefined
  /** `local` runs after the update of `write` or `steps`, and not in its place. */
  readonly _extends?: boolean
  /** What the server has declared that it does: then `local` is not needed. */
  readonly write?: DeclaredWrite | undefined
  /** The same for an upsert, an increment or steps. It takes precedence over `write`. */
  readonly steps?: readonly DeclaredStep[] | undefined
  /** The limits, defaults and aliases that the server has declared for the input. */
  readonly input?: readonly InputRule[] | undefined
  /** For one write: the row that the user began to edit, which is compared for `conflict`. */
  readonly _basis?: Readonly<Record<string, unknown>> | undefined
  /** What happens when somebody else has changed the same columns meanwhile. */
  readonly conflict?: Conflict<Input> | undefined
  /**
   * `last`: of several writes to one record that were never sent, only the newest is. For a
   * mutation that sets all that it changes, as when a text is typed. It is ignored for an
   * increment and for several steps.
   */
  readonly merge?: 'last' | undefined
  /**
   * What `local.undo` does when the write was sent: the name and the input of the write that takes
   * it back, or nothing if there is none. `before` is what the user saw in the columns that were
   * changed, or in the record that was deleted. Default: a declared update is written back. With
   * `undefined`, undo leaves writes of this mutation alone.
   */
  readonly undo?:
    | ((input: Input, before: Before) => readonly [mutation: string, input: unknown] | undefined)
    | undefined
  /** Names the input type, so that `upgrade` can tell the writes of an older definition. */
  readonly fingerprint?: string | undefined
  /** Earlier names: writes that an older page has left are understood. */
  readonly aliases?: readonly string[] | undefined
  /** With `tidewire types --orm`, it translates inputs, results and errors. */
  readonly _names?: MutationTranslator | undefined
}

export type AnyOptions = MutationOptions<unknown, unknown>

/** How sending a pending write has gone so far. */
export interface Progress {
  /** How many attempts to send it have failed. Absent: none. */
  readonly attempts?: number | undefined
  /** Why it is still pending. */
  readonly lastError?: { readonly code: string; readonly message: string } | undefined
}

/** A write under way. Awaiting it is the same as awaiting `accepted`. */
export interface Writing<Result = unknown> extends Progress, PromiseLike<Result> {
  /** Resolves with the result when the server has done it. Rejects when it is refused. */
  readonly accepted: Promise<Result>
  /**
   * Resolves when all lists of the page have it. Without `tidewire/local` it is the same as
   * `accepted`.
   */
  readonly settled: Promise<unknown>
  /**
   * Cancels the write. True: it was never sent, never will be, and rejects with CANCELLED. False:
   * it may have been applied. One that is being retried is then given up, and rejects with
   * MUTATION_STALLED; one whose first attempt is in flight runs on.
   */
  cancel(): Promise<boolean>
}

/** A write with its input, and the type of its result. */
export interface MutationRef<Result = unknown> {
  readonly mutation: string
  readonly input: unknown
  /** Only for the type checker. */
  readonly result?: Result
  /** How it is written without `tidewire/local`: pages that write nothing do not load that. */
  readonly _write: (client: MutationHost, write: MutationRef) => Writing
  readonly _options: MutationOptions<unknown, unknown>
  /** The row of {@link basedOn}, as the server has sent it. */
  readonly _basis?: Columns | undefined
}

/** Translates one mutation. */
export interface MutationTranslator {
  readonly input: RowCodec
  readonly result: RowCodec
  details(error: ErrorDetails): ErrorDetails
  outcome<Result>(promise: Promise<Result>): Promise<Result>
  writing(writing: Writing): Writing
}

/** What mutations need of a client. */
export interface MutationHost extends QueryHost {
  mutate<Result>(write: MutationRef<Result>): Writing<Result>
}
