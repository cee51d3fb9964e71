/**
 * React bindings, for React 18 and newer. No provider is needed: hooks use the newest client that
 * the page has made, or the one given. Rendering never throws, opens nothing on a server, and shows
 * there what the first render in the browser shows.
 */
import { useEffect, useState, useSyncExternalStore } from 'react'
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
} from './hooks.js'
import type { AnyRow, ChannelRef, ChannelTypes, QueryRef, TypeOf } from '../definitions/definitions.js'
import type { StreamName } from '../definitions/names.js'
import type { Standing } from '../subscription/lifecycle.js'
import type { OutboxView, RecordState } from '../local/types.js'
import type { RecordRef } from '../definitions/tx.js'
import type { MutationDefinition } from '../mutation/define.js'
import type { MutationRef } from '../mutation/types.js'
import type { PagedState } from '../client/paginate.js'
import type { QueryState } from '../query/state.js'
import type { ConnectionState } from '../connection/state.js'
import { type StreamHook, type StreamHookOptions, streamHook } from './stream-hook.js'

export type { ClientOption, EventListeners, EventOptions, LiveQueryOptions, MessagesHook, MessagesHookOptions, MutationHook, Off, PagedQueryOptions, PresenceHook } from './hooks.js'
export type { StreamHook, StreamHookOptions } from './stream-hook.js'

function useView<Args extends readonly unknown[], S>(make: () => Hook<Args, S>, ...args: Args): S {
  const [hook] = useState(make)
  const view = hook(...args)
  // In an effect, since a render may be thrown away; and before the one that subscribes.
  useEffect(() => view._tell?.(args[1] as never))
  return useSyncExternalStore(view.subscribe, view.getSnapshot, view._first)
}

/** Where the connection is, and who the user is. */
export function useConnection(options?: ClientOption): ConnectionState {
  return useView(connectionHook, options)
}

/**
 * The messages of a channel, with those on their way, and how to send one. `last` and `initial` are
 * those of {@link MessagesHookOptions}.
 */
export function useMessages<T extends ChannelTypes>(channel: ChannelRef<T> | string | Off, options?: MessagesHookOptions): MessagesHook<TypeOf<T, 'message'>> {
  return useView(messagesHook, channel, options)
}

/** The rows of a live query, while mounted. */
export function useLiveQuery<Row = AnyRow>(query: QueryRef<Row> | string | Off, options?: LiveQueryOptions): QueryState<Row> {
  return useView(rowsHook, query, options)
}

/** A window of a paginated live query, with `hasMore` and `loadMore`. */
export function usePagedQuery<Row = AnyRow>(query: QueryRef<Row> | string | Off, options?: PagedQueryOptions): PagedState<Row> {
  return useView(pagesHook, query, options)
}

/**
 * Who is in a channel. With `data`, which is what this page says about itself, it is in the roster
 * while mounted; without, it only looks. Null says nothing. An equal object is not sent again.
 */
export function usePresence<T extends ChannelTypes>(channel: ChannelRef<T> | string | Off, data?: TypeOf<T, 'presence'> | null, options?: ClientOption): PresenceHook<TypeOf<T, 'presence'>, TypeOf<T, 'state'>> {
  return useView(presenceHook, channel, data, options) as never
}

/**
 * Calls listeners for what happens in a channel, while mounted, and returns whether messages
 * arrive.
 */
export function useEvents<T extends ChannelTypes>(channel: ChannelRef<T> | string | Off, listeners: EventListeners<TypeOf<T, 'message'>>, options?: EventOptions): Standing {
  return useView(eventsHook, channel, listeners, options)
}

/**
 * Writes: `const rename = useMutation(renameCard)`, then `rename({ id, title })`, `rename.pending`
 * and `rename.error`. The function is always the same.
 */
export function useMutation<Input, Result>(mutation: MutationDefinition<Input, Result>, options?: ClientOption): MutationHook<Input, Result> {
  const { _run, pending, error } = useView(mutationHook, [mutation as () => MutationRef], options)
  return Object.assign(_run, { pending, error }) as never
}

/** A durable stream from its start, with how it ended, while mounted. */
export function useStream<Value = unknown>(name: StreamName<Value> | string | Off, options?: StreamHookOptions<Value>): StreamHook<Value> {
  return useView(streamHook, name, options)
}

/** A record as the page shows it, whichever list has it. With `tidewire/local`. */
export function useRecord<Row = AnyRow>(record: RecordRef<Row> | Off, options?: ClientOption): RecordState<Row> {
  return useView(recordHook, record as RecordRef<never>, options)
}

/** What waits to be sent, and what was refused. With `tidewire/local`. */
export function useOutbox(options?: ClientOption): OutboxView {
  return useView(outboxHook, options)
}
