import {
  type ClientOption,
  connectionHook,
  type EventListeners,
  type EventOptions,
  eventsHook,
  type Hook,
  type LiveQueryOptions,
  type MessagesHook,
  type MessagesHookOptions,
  messagesHook,
  type MutationHook,
  mutationHook,
  type Off,
  outboxHook,
  type PagedQueryOptions,
  pagesHook,
  type PresenceHook,
  presenceHook,
  recordHook,
  rowsHook,
  textOf,
} from './hooks.js'
import type { AnyRow, ChannelRef, ChannelTypes, QueryRef, TypeOf } from '../definitions/definitions.js'
import type { StreamName } from '../definitions/names.js'
import type { Standing } from '../subscription/lifecycle.js'
import type { OutboxView, RecordState } from '../local/types.js'
import type { RecordRef } from '../definitions/tx.js'
import type { MutationDefinition } from '../mutation/define.js'
import type { PagedState } from '../client/paginate.js'
import type { QueryState } from '../query/state.js'
import type { ConnectionState } from '../connection/state.js'
import { type StreamHook, type StreamHookOptions, streamHook } from './stream-hook.js'

/** A value, or a function that gives it and is followed. */
export type MaybeGetter<T> = T | (() => T)

/**
 * The hooks of frameworks whose components run once and which have no objects for values. What they
 * give is followed where its members are read: do not take it apart, but for its functions.
 */
export interface SignalHooks {
  /** Where the connection is, and who the user is. */
  useConnection(options?: MaybeGetter<ClientOption>): ConnectionState
  /** The messages of a channel, with those on their way, and how to send one. */
  useMessages<T extends ChannelTypes>(channel: MaybeGetter<ChannelRef<T> | string | Off>, options?: MaybeGetter<MessagesHookOptions>): MessagesHook<TypeOf<T, 'message'>>
  /** The rows of a live query, while mounted. */
  useLiveQuery<Row = AnyRow>(query: MaybeGetter<QueryRef<Row> | string | Off>, options?: MaybeGetter<LiveQueryOptions>): QueryState<Row>
  /** A window of a paginated live query, with `hasMore` and `loadMore`. */
  usePagedQuery<Row = AnyRow>(query: MaybeGetter<QueryRef<Row> | string | Off>, options?: MaybeGetter<PagedQueryOptions>): PagedState<Row>
  /**
   * Who is in a channel. With `data`, which is what this page says about itself, it is in the
   * roster while mounted; without, it only looks. Null says nothing.
   */
  usePresence<T extends ChannelTypes>(
    channel: MaybeGetter<ChannelRef<T> | string | Off>,
    data?: MaybeGetter<TypeOf<T, 'presence'> | null | undefined>,
    options?: MaybeGetter<ClientOption>,
  ): PresenceHook<TypeOf<T, 'presence'>, TypeOf<T, 'state'>>
  /**
   * Calls listeners for what happens in a channel, while mounted, and returns whether messages
   * arrive.
   */
  useEvents<T extends ChannelTypes>(channel: MaybeGetter<ChannelRef<T> | string | Off>, listeners: EventListeners<TypeOf<T, 'message'>>, options?: MaybeGetter<EventOptions>): Standing
  /**
   * Writes: `const rename = useMutation(renameCard)`, then `rename({ id, title })`,
   * `rename.pending` and `rename.error`, which are followed where they are read.
   */
  useMutation<Input, Result>(mutation: MutationDefinition<Input, Result>, options?: MaybeGetter<ClientOption>): MutationHook<Input, Result>
  /** A durable stream from its start, with how it ended, while mounted. */
  useStream<Value = unknown>(name: MaybeGetter<StreamName<Value> | string | Off>, options?: MaybeGetter<StreamHookOptions<Value>>): StreamHook<Value>
  /** A record as the page shows it, whichever list has it. With `tidewire/local`. */
  useRecord<Row = AnyRow>(record: MaybeGetter<RecordRef<Row> | Off>, options?: MaybeGetter<ClientOption>): RecordState<Row>
  /** What waits to be sent, and what was refused. With `tidewire/local`. */
  useOutbox(options?: MaybeGetter<ClientOption>): OutboxView
}

/** What a framework has whose components run once, and whose values tell when they change. */
export interface Signals {
  /** The value of an argument, which may be given as something that changes. */
  _value(argument: unknown): unknown
  /** Makes something that can be followed, and the function that says that it has changed. */
  _signal(): readonly [follow: () => void, changed: () => void]
  /**
   * Calls run with what read gives: when the component is in the page, and whenever that is another
   * value. Before the next call, and when the component is gone, it calls what run has returned. It
   * does nothing on a server.
   */
  _watch<T>(read: () => T, run: (value: T) => (() => void) | void): void
  /** Calls run so that nothing follows what it reads, where the framework can. */
  _untracked<T>(run: () => T): T
  /** A member, of what a hook gives, that changes. */
  _member(get: () => unknown): PropertyDescriptor
}

const STANDING = ['status', 'error', 'retryAt'] as const

/** The public members of a state that a hook does not list, and so would leave undefined. */
type Unlisted<S, Listed> = Exclude<keyof S, Listed | `_${string}`>
/** Makes the compiler name an unlisted member. */
type Complete<S, Listed> = [Unlisted<S, Listed>] extends [never] ? unknown : { unlisted: Unlisted<S, Listed> }

/** Makes the hooks of a framework with signals. */
export function createMaker({ _value, _signal, _watch, _untracked, _member }: Signals) {
  /**
   * A hook that gives an object with values and functions. With `called`, it gives the function
   * that `called` picks from the state, with the values as its members. That function is not named
   * by a string because the build renames private members.
   */
  return <Args extends readonly unknown[], S, Value extends string, Action extends string = never>(
      make: () => Hook<Args, S>,
      values: readonly Value[] & NoInfer<Complete<S, Value | Action>>,
      functions: readonly Action[] = [],
      called?: (state: S) => unknown,
    ) =>
    (...given: readonly unknown[]): never => {
      const views = make()
      const view = () => views(...(given.map(_value) as unknown as Args))
      const [follow, changed] = _signal()
      let there = false
      const state = () => {
        follow()
        const { getSnapshot, _first } = view()
        return there ? getSnapshot() : _first()
      }
      const member = (name: string) => state()[name as keyof S]
      let say = () => {}
      _watch(
        () => {
          const { _tell } = view()
          const said = _value(given[1])
          say = () => _tell?.(said as never)
          return _tell && textOf(said)
        },
        () => say(),
      )
      _watch(
        () => view().subscribe,
        (subscribe) => {
          // A view that is followed again knows what was said then.
          say()
          return subscribe(() => {
            there = true
            changed()
          })
        },
      )
      const call = (read: () => unknown) => (...args: unknown[]) => (_untracked(read) as (...args: unknown[]) => unknown)(...args)
      // The members of a function are plain values: nobody takes it apart.
      const out = called ? call(() => called(state())) : {}
      for (const name of values) Object.defineProperty(out, name, { enumerable: true, configurable: true, ...(called ? { get: () => member(name) } : _member(() => member(name))) })
      // They may be taken out of the result, and work for what is followed then.
      for (const name of functions) Object.assign(out, { [name]: call(() => member(name)) })
      return out as never
    }
}

type Maker = ReturnType<typeof createMaker>

// One for each hook: a page has only those that it uses.
export const useConnection = (hook: Maker) => hook(connectionHook, [...STANDING, 'user', 'attempt', 'updateAvailable', 'tabs', 'session', 'connection', 'transport', 'limits', 'data'])
export const useMessages = (hook: Maker) => hook(messagesHook, [...STANDING, 'messages', 'hasMore', 'truncated'], ['send', 'retry', 'discard', 'more'])
export const useLiveQuery = (hook: Maker) => hook(rowsHook, [...STANDING, 'rows', 'provisional', 'unknown', 'previous'])
export const usePagedQuery = (hook: Maker) => hook(pagesHook, [...STANDING, 'rows', 'provisional', 'unknown', 'previous', 'hasMore', 'hasPrevious', 'loadingMore'], ['loadMore', 'loadPrevious', 'jumpToStart', 'jumpToEnd', 'jumpTo'])
export const usePresence = (hook: Maker) => hook(presenceHook, [...STANDING, 'members', 'total', 'version'], ['setState'])
export const useEvents = (hook: Maker) => hook(eventsHook, STANDING)
// The definition is called, not followed.
export const useMutation = (hook: Maker) => (mutation: unknown, options?: unknown) => hook(mutationHook, ['pending', 'error'], [], (state) => state._run)([mutation], options)
export const useStream = (hook: Maker) => hook(streamHook, ['status', 'error', 'values', 'text', 'closedBy'], ['stop'])
export const useRecord = (hook: Maker) => hook(recordHook, ['row', 'pending'])
export const useOutbox = (hook: Maker) => hook(outboxHook, ['pending', 'failed', 'sending', 'durable'])

/** What is given, or what it returns. */
export const valueOf = (given: unknown): unknown => (typeof given === 'function' ? given() : given)
