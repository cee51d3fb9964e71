import type { AnyCommitted } from '../mutation/committed.js'
import type { MutationDefinition } from '../mutation/define.js'
import type { ClosedBy } from '../stream/types.js'

type Awaitable<T> = T | PromiseLike<T>

/** `NoInfer`, which TypeScript has only since 5.4. */
type Uninferred<T> = [T][T extends unknown ? 0 : never]

/** These reject with the reason NOT_ALLOWED. Throw a `Refusal` to give another. */
type No = false | null | undefined

export interface Actor {
  /** Undefined for an anonymous client. */
  readonly id: string | undefined
  readonly claims: Readonly<Record<string, unknown>>
}

/** What every callback gets about the HTTP request. */
export interface Source<Context> {
  /** With `connect`, they include the client's `Cookie`, or those that `app.headers` names. */
  readonly headers: Headers
  /** The handler's second argument. With `toNodeHandler` it is Node's or Express's request. */
  readonly context: Context
}

export interface ChannelQuestion<Context> extends Source<Context> {
  readonly actor: Actor
  /** The name of the channel, object, stream or document. */
  readonly channel: string
  /** The values of the pattern's parameters, unescaped. */
  readonly params: Readonly<Record<string, string>>
}

export interface PublishQuestion<Context> extends ChannelQuestion<Context> {
  /** What the client sent, not validated. */
  readonly data: unknown
  readonly key: string | undefined
  /** The same for each retry. */
  readonly messageId: string | undefined
}

/** Asks for the first content of a document. It has no actor, because all users get the same. */
export interface SeedQuestion<Context> extends Source<Context> {
  readonly document: string
  /** The values of the pattern's parameters, unescaped. */
  readonly params: Readonly<Record<string, string>>
}

export interface NamedQuestion<Context> extends Source<Context> {
  readonly actor: Actor
  /** The name of the query or mutation. */
  readonly name: string
}

/** A `call` mutation that its guard has allowed. */
export interface MutationCall<Context = unknown, Input = unknown> extends NamedQuestion<Context> {
  /** What the client sent. Only what the mutation's `input` lists has been validated. */
  readonly input: Input
  /** The idempotency key: the same for each retry, and different for each actor. */
  readonly key: string
  /** The values that the client saw before its write, if it sent them. */
  readonly before: unknown
}

/** A function for each of the `call` mutations that `tidewire types` lists in `Calls`. */
export type MutationHandlers<Calls, Context = unknown> = {
  readonly [Name in keyof Calls]: Calls[Name] extends MutationDefinition<infer Input, infer Result>
    ? (call: MutationCall<Context, Input>) => Awaitable<Result>
    : never
}

interface Cacheable {
  /** How long the server may reuse the answer, such as `'10m'`. Default: not at all. */
  readonly for?: string | undefined
}

export interface Identity extends Cacheable {
  readonly id: string | number
  readonly claims?: Readonly<Record<string, unknown>> | undefined
  /** Up to 16 KiB for `client.connection`. */
  readonly data?: unknown
}

export interface Permission<Action extends string> extends Cacheable {
  /** Every action that is permitted. */
  readonly allow: readonly Action[]
}

export interface ChannelPermission extends Permission<'subscribe' | 'publish' | 'presence'> {
  /** The member's presence data, which replaces what the client sends. */
  readonly presenceData?: unknown
}

/** A changed message, or `handled` to confirm it without publishing. */
export type Publication =
  { readonly data: unknown; readonly key?: string | undefined } | { readonly key: string } | { readonly handled: true }

/** The callbacks of a handler. A request whose callback is missing fails, and allows nothing. */
export interface HandlerOptions<Context = unknown, Calls = undefined, Committed = AnyCommitted> {
  /** For `app.ask: connect`. Returns whose session the headers carry. */
  readonly connect?: (question: Source<Context>) => Awaitable<Identity | No>
  /** For a channel's `guard: app`. `true` allows subscribing and presence, but not publishing. */
  readonly subscribe?: (question: ChannelQuestion<Context>) => Awaitable<ChannelPermission | true | No>
  /** For `publish: app`. `true` publishes the message as it is. */
  readonly publish?: (question: PublishQuestion<Context>) => Awaitable<Publication | true | No>
  /** For `state: app`. Returns a new subscriber's initial data. */
  readonly state?: (question: ChannelQuestion<Context>) => unknown
  /** For an object's `guard: app`. `true` allows reading, but not publishing. */
  readonly object?: (question: ChannelQuestion<Context>) => Awaitable<Permission<'subscribe' | 'publish'> | true | No>
  /** For a durable stream's `guard: app`. `true` allows reading, but not stopping. */
  readonly stream?: (question: ChannelQuestion<Context>) => Awaitable<Permission<'subscribe' | 'publish'> | true | No>
  /** For a document's `guard: app`. `true` allows reading, but not editing. */
  readonly document?: (question: ChannelQuestion<Context>) => Awaitable<Permission<'subscribe' | 'publish'> | true | No>
  /** For a document's `seed: app`. Returns its first content as a Yjs update, or null for none. */
  readonly seed?: (question: SeedQuestion<Context>) => Awaitable<Uint8Array | null>
  /** For a query's `guard: app`. Its input is not yet validated. */
  readonly query?: (
    question: NamedQuestion<Context> & { readonly input: unknown },
  ) => Awaitable<Permission<'query'> | true | No>
  /** For a mutation's `guard: app`. */
  readonly mutate?: (question: NamedQuestion<Context>) => Awaitable<Permission<'mutate'> | true | No>
  /** The `call` mutations by name. Each commits, deduplicates by `key`, and returns its result. */
  readonly mutations?: [Calls] extends [undefined]
    ? Readonly<Record<string, (call: MutationCall<Context>) => unknown>>
    : MutationHandlers<Uninferred<Calls>, Context>
  /**
   * Gets each event of a partition in order, one at a time and at least once. If it throws, the
   * event comes again.
   */
  readonly webhook?: (event: WebhookEvent<Uninferred<Committed>>, source: Source<Context>) => unknown
  /** Gets the errors of callbacks and of the configuration. Default: `console.error`. */
  readonly onError?: (error: unknown) => void
  /** A larger request gets status 413. Default 4 MiB. */
  readonly maxBodyBytes?: number | undefined
}

/** One request in progress. */
export interface Exchange<Context> {
  readonly callbacks: HandlerOptions<Context>
  readonly source: Source<Context>
  /** Calls `onError`, and never throws. */
  readonly report: (error: unknown) => void
  /** When the request arrived, by `performance.now()`. */
  readonly began: number
  /**
   * Its signal says that the server has given up. In Node that works only while the request is
   * referenced.
   */
  readonly request: Request
}

/** Fills in what the server omits for an anonymous actor. */
export function actorOf(sent: Partial<Actor> | undefined): Actor {
  return { id: sent?.id, claims: sent?.claims ?? {} }
}

/** A webhook event. A newer server may send other types, which a callback should ignore. */
export type WebhookEvent<Committed = AnyCommitted> = {
  /** Events are ordered within a partition. */
  readonly partition: number
  /** Changes when the server's store has lost the partition. */
  readonly epoch: string
  /** Increases within a partition. A repeated event has the same one. */
  readonly seq: number
  /** In RFC 3339 format. */
  readonly time: string
} & (
  | { readonly type: 'connected' | 'disconnected'; readonly actor: string }
  | { readonly type: 'joined' | 'left'; readonly channel: string; readonly actor: string; readonly data?: unknown }
  | { readonly type: 'occupied' | 'vacated'; readonly channel: string }
  /** A document was edited. These events have no order, and a repeated one has a new `seq`. */
  | {
      readonly type: 'changed'
      readonly document: string
      /** The values of the pattern's parameters, unescaped. */
      readonly params: Readonly<Record<string, string>>
      /** The users who have edited it since its last event. */
      readonly actors: readonly string[]
    }
  /** A mutation has committed. */
  | (Committed & {
      readonly type: 'committed'
      /** Stays the same if an event that was set aside comes again with a new `seq`. */
      readonly id: string
      /** Missing for an anonymous user. */
      readonly actor?: string
      /** The event would exceed 256 KiB, and has only its input and the keys of its records. */
      readonly truncated?: true
    })
  /** A durable stream has ended. */
  | { readonly type: 'closed'; readonly stream: string; readonly closedBy: ClosedBy }
  /** Forget what this partition has reported. Events for its current state follow. */
  | { readonly type: 'reset' }
  /** Sent by `tidewire doctor`. */
  | { readonly type: 'test' }
)
