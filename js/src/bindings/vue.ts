/**
 * Vue bindings, for Vue 3.5 and newer. They are the hooks of React, with two differences: each
 * argument may be a ref or a getter, and the members of what they give are refs.
 *
 * ```ts
 * const { messages, send } = useMessages(() => chat({ room: props.room }), { last: 50 })
 * ```
 */
import type { ComputedRef, MaybeRefOrGetter } from 'vue'
import type { ClientOption, EventListeners, EventOptions, LiveQueryOptions, MessagesHook, MessagesHookOptions, MutationHook, Off, PagedQueryOptions, PresenceHook } from './hooks.js'
import type { AnyRow, ChannelRef, ChannelTypes, QueryRef, TypeOf } from '../definitions/definitions.js'
import type { StreamName } from '../definitions/names.js'
import type { Standing } from '../subscription/lifecycle.js'
import type { OutboxView, RecordState } from '../local/types.js'
import type { RecordRef } from '../definitions/tx.js'
import type { MutationDefinition } from '../mutation/define.js'
import type { PagedState } from '../client/paginate.js'
import type { QueryState } from '../query/state.js'
import { hook } from './reactivity/vue.js'
import * as make from './signals.js'
import type { ConnectionState } from '../connection/state.js'
import type { StreamHook, StreamHookOptions } from './stream-hook.js'

export type { ClientOption, EventListeners, EventOptions, LiveQueryOptions, MessagesHook, MessagesHookOptions, MutationHook, Off, PagedQueryOptions, PresenceHook } from './hooks.js'
export type { StreamHook, StreamHookOptions } from './stream-hook.js'

/** The members of T as refs; functions are as they are. */
export type Refs<T> = { readonly [K in keyof T]-?: T[K] extends (...args: never) => unknown ? T[K] : ComputedRef<T[K]> }

/** Where the connection is, and who the user is. */
export function useConnection(options?: MaybeRefOrGetter<ClientOption>): Refs<ConnectionState> {
  return make.useConnection(hook)(options)
}

/**
 * The messages of a channel, with those on their way, and how to send one.
 */
export function useMessages<T extends ChannelTypes>(channel: MaybeRefOrGetter<ChannelRef<T> | string | Off>, options?: MaybeRefOrGetter<MessagesHookOptions>): Refs<MessagesHook<TypeOf<T, 'message'>>> {
  return make.useMessages(hook)(channel, options)
}

/** The rows of a live query, while mounted. */
export function useLiveQuery<Row = AnyRow>(query: MaybeRefOrGetter<QueryRef<Row> | string | Off>, options?: MaybeRefOrGetter<LiveQueryOptions>): Refs<QueryState<Row>> {
  return make.useLiveQuery(hook)(query, options)
}

/** A window of a paginated live query, with `hasMore` and `loadMore`. */
export function usePagedQuery<Row = AnyRow>(query: MaybeRefOrGetter<QueryRef<Row> | string | Off>, options?: MaybeRefOrGetter<PagedQueryOptions>): Refs<PagedState<Row>> {
  return make.usePagedQuery(hook)(query, options)
}

/**
 * Who is in a channel. With `data`, which is what this page says about itself, it is in the roster
 * while mounted; without, it only looks. Null says nothing.
 */
export function usePresence<T extends ChannelTypes>(
  channel: MaybeRefOrGetter<ChannelRef<T> | string | Off>,
  data?: MaybeRefOrGetter<TypeOf<T, 'presence'> | null | undefined>,
  options?: MaybeRefOrGetter<ClientOption>,
): Refs<PresenceHook<TypeOf<T, 'presence'>, TypeOf<T, 'state'>>> {
  return make.usePresence(hook)(channel, data, options)
}

/**
 * Calls listeners for what happens in a channel, while mounted, and returns whether messages
 * arrive.
 */
export function useEvents<T extends ChannelTypes>(
  channel: MaybeRefOrGetter<ChannelRef<T> | string | Off>,
  listeners: EventListeners<TypeOf<T, 'message'>>,
  options?: MaybeRefOrGetter<EventOptions>,
): Refs<Standing> {
  return make.useEvents(hook)(channel, listeners, options)
}

/**
 * Writes: `const rename = useMutation(renameCard)`, then `rename({ id, title })`. Its members
 * `pending` and `error` are plain values, which are followed where they are read.
 */
export function useMutation<Input, Result>(mutation: MutationDefinition<Input, Result>, options?: MaybeRefOrGetter<ClientOption>): MutationHook<Input, Result> {
  return make.useMutation(hook)(mutation, options)
}

/** A durable stream from its start, with how it ended, while mounted. */
export function useStream<Value = unknown>(name: MaybeRefOrGetter<StreamName<Value> | string | Off>, options?: MaybeRefOrGetter<StreamHookOptions<Value>>): Refs<StreamHook<Value>> {
  return make.useStream(hook)(name, options)
}

/** A record as the page shows it, whichever list has it. With `tidewire/local`. */
export function useRecord<Row = AnyRow>(record: MaybeRefOrGetter<RecordRef<Row> | Off>, options?: MaybeRefOrGetter<ClientOption>): Refs<RecordState<Row>> {
  return make.useRecord(hook)(record, options)
}

/** What waits to be sent, and what was refused. With `tidewire/local`. */
export function useOutbox(options?: MaybeRefOrGetter<ClientOption>): Refs<OutboxView> {
  return make.useOutbox(hook)(options)
}
