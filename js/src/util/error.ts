import type { Code } from './codes.js'

/** Default messages of the codes that this package raises. The server explains its own. */
const EXPLANATIONS: Partial<Record<Code, string>> = {
  ANSWER_TIMEOUT: 'the server did not respond in time; the message may have been published',
  CANCELLED: 'the write was cancelled',
  CLOSED: 'the client is closed or was not started',
  CONNECTION_FAILED: 'could not connect; check the network, that the URL ends in /v1/socket, and that allowed_origins lists this page',
  CONNECTION_LOST: 'the connection was lost; a message in flight may have been published',
  DRAINING: 'the server is shutting down; the client will reconnect',
  IDENTITY_CHANGED: 'the token has other claims than when the write was made',
  OUTBOX_FULL: 'too many writes are waiting to be sent; retry later',
  QUEUE_FULL: 'too many messages are waiting to be sent; retry later',
  SERVER_SILENT: 'the server did not respond to heartbeats',
  SIGNED_OUT: 'the user signed out, or another user signed in',
  SOCKET_UNAUTHENTICATED: 'the token is missing, invalid or expired; sign in again',
  TOKEN_UNAVAILABLE: 'no valid token is available yet',
  UNSUBSCRIBED: 'the server ended the subscription',
}

/** Why one field of a mutation's input is invalid. */
export interface FieldError {
  /** Such as `title` or `lines.2.qty`. */
  readonly name: string
  /** The key of the declaration that failed, or `required`. */
  readonly rule: 'required' | 'aliases' | 'list' | 'type' | 'max' | 'length' | 'range' | 'in' | (string & {})
  /** For people. It continues the field's label: `must have at most 80 characters`. */
  readonly message: string
}

/** What a {@link TidewireError} carries beside its code. */
export interface ErrorDetails {
  /** What went wrong, for people. Default: what the code means, if this package raises it. */
  readonly cause?: string | undefined
  /** What to do about it, for people. */
  readonly fix?: string | undefined
  /** Repeating after this many milliseconds can help. Absent: repeating does not help. */
  readonly retryAfterMs?: number | undefined
  /** Of a write that the application refused: its own stable word for why. */
  readonly reason?: string | undefined
  /** Of a constraint violation: its columns. */
  readonly columns?: readonly string[] | undefined
  /** Of INPUT_INVALID: the invalid fields. */
  readonly fields?: readonly FieldError[] | undefined
  /** Of a rejected step: its index, and that of the item in its list. */
  readonly step?: number | undefined
  readonly item?: number | undefined
}

/**
 * The one error type of this package: a refusal by the server, or a failure found here. Switch on
 * `code`.
 */
export class TidewireError extends Error {
  declare readonly name: 'TidewireError'
  /** Stable. See {@link Code}; a newer server may send a code that is not in the table. */
  declare readonly code: Code | (string & {})
  /** What went wrong, for people; never parse it. May be empty. */
  declare readonly cause: string
  declare readonly fix: string | undefined
  declare readonly retryAfterMs: number | undefined
  /** Of a write that the application refused: its own stable word for why, such as TITLE_EMPTY. */
  declare readonly reason: string | undefined
  /** Of a constraint violation: its columns, unless they are hidden. */
  declare readonly columns?: readonly string[] | undefined
  /** Of INPUT_INVALID: up to 20 fields that fail the mutation's `input`. */
  declare readonly fields?: readonly FieldError[] | undefined
  /** Of a mutation with steps: the index of the step that was rejected, from 0. */
  declare readonly step?: number | undefined
  /** Of a rejected step with `each`: the index of the item, from 0. */
  declare readonly item?: number | undefined

  /** Also matches errors from another bundle's copy of this package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return this === TidewireError ? value instanceof Error && value.name === 'TidewireError' : super[Symbol.hasInstance](value)
  }

  constructor(code: Code | (string & {}), { cause, fix, retryAfterMs, reason, columns, fields, step, item }: ErrorDetails = {}) {
    cause ||= EXPLANATIONS[code as Code] ?? ''
    super(cause ? `${code}: ${cause}` : code)
    Object.assign(this, { name: 'TidewireError', code, cause, fix, retryAfterMs, reason, columns, fields, step, item })
  }
}
