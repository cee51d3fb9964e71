/**
 * What hooks do, in every framework. A binding makes one of these for each hook of a component, and
 * follows the view that it gives.
 */
import type { Local, OutboxView, RecordState } from '../local/types.js'
import type { ChannelEvents, MessageOptions } from '../channel/channel.js'
import { EMPTY, type Messages, type MessagesOptions, type MessagesState } from '../channel/messages.js'
import type { PresenceHandle, RosterState } from '../channel/presence.js'
import { type Client, type LinkedClient, type QueryOptions, theClient } from '../client/client.js'
import { TidewireError } from '../util/error.js'
import type { ChannelRef, QueryRef } from '../definitions/definitions.js'
import type { Standing } from '../subscription/lifecycle.js'
import { belongsTo, firstRows } from '../definitions/initial.js'
import { createStore } from '../util/observable.js'
import type { RecordRef } from '../definitions/tx.js'
import type { Writing } from '../mutation/define.js'
import type { MutationRef } from '../mutation/types.js'
import { type PagedState, type PaginateOptions, paginate } from '../client/paginate.js'
import type { SharedQuery } from '../query/shared-query.js'
import type { QueryState } from '../query/state.js'
import type { ConnectionState } from '../connection/state.js'
import { hasOneUser } from '../util/platform.js'
import { positionOf, viewOf } from '../client/window.js'
import { underway } from '../mutation/writing.js'

/** What turns a hook off: `id && board({ list: id })`. */
export type Off = false | null | undefined | '' | 0

/** An option of every hook. */
export interface ClientOption {
  /** Default: the newest client that the page has made. */
  readonly client?: Client | undefined
}

/** Options of `useMessages`. */
export interface MessagesHookOptions extends MessagesOptions, ClientOption {}

/** What `useMessages` gives. */
export type MessagesHook<Data> = MessagesState<Data> & Pick<Messages<Data>, 'send' | 'retry' | 'discard' | 'more'>

/** Options of `useLiveQuery`. */
export interface LiveQueryOptions extends QueryOptions, ClientOption {
  /** Shows the rows of the last input, as `loading`, until the new ones come. */
  readonly keepPrevious?: boolean | undefined
  /**
   * False: reads the rows once for each user, and does not follow them. The status stays `live`
   * then.
   */
  readonly live?: boolean | undefined
}

/** Options of `usePagedQuery`. */
export type PagedQueryOptions = Omit<LiveQueryOptions, 'live'> & PaginateOptions

/** What `usePresence` gives. */
export interface PresenceHook<P, S> extends RosterState<P, S> {
  /**
   * Sets this page's state, such as a cursor; null clears it. It may be called before the page is
   * in the roster, as in an effect. Does nothing when it only looks.
   */
  readonly setState: (state: S | null) => void
}

/**
 * What `useMutation` gives: a function that writes, always the same one. Its members are those of
 * the writes of this component.
 */
export interface MutationHook<Input, Result = unknown> {
  (...input: object extends Input ? [input?: Input] : [input: Input]): Writing<Result>
  /** One has no answer yet. */
  readonly pending: boolean
  /** Why the last one was refused. It is whatever `send` threw, unless that has `once: false`. */
  readonly error: TidewireError | undefined
}

/** The listeners of `useEvents`. They may be other functions in each render. */
export type EventListeners<Data> = { readonly [E in keyof ChannelEvents]?: ((event: ChannelEvents<Data>[E]) => unknown) | undefined }

/**
 * Options of `useEvents`: those of {@link MessageOptions}, read when it mounts and when the channel
 * changes.
 */
export interface EventOptions extends Omit<MessageOptions, 'signal'>, ClientOption {}

/** What a component follows. */
export interface View<S> {
  readonly getSnapshot: () => S
  /** Calls run at once, and whenever getSnapshot may give something else. */
  readonly subscribe: (run: () => void) => () => void
  /** What a server shows, and the first render in the browser. */
  readonly _first: () => S
  /** Takes what the component says now, the second argument of its hook. */
  readonly _tell?: ((said: never) => void) | undefined
}

/**
 * One hook of one component. It gives the same view while the arguments mean the same, so that it
 * may be called in each render.
 */
export type Hook<Args extends readonly unknown[], S> = (...args: Args) => View<S>

type Ref<R> = R | string | Off

/** What a view is made of. */
interface Source<S> extends Pick<View<S>, 'subscribe' | '_tell'> {
  readonly getSnapshot: () => object
  /** The functions beside the state. */
  readonly _use?: Partial<S>
  /** What a server has read, the items to show of it, and what else follows from it. */
  readonly _begin?: readonly [read: object, items: readonly unknown[], state?: object] | undefined
  /** Shows the items of the last input until there are others. */
  readonly _keep?: boolean | undefined
}

/**
 * The views of one hook: one for each source, until that is to be opened in another way. `none` is
 * what the hook gives while it is turned off, `key` the member of S that has the items.
 */
function createViews<S extends Standing>(none: S, key: keyof S) {
  const views = new WeakMap<object, readonly [way: unknown, view: View<S>]>()
  let first: object | undefined
  let previous: readonly [items: readonly unknown[] | undefined, person: object, source: object] | undefined

  return <T extends object>(client: LinkedClient, one: T | Off, way: unknown, open: (one: T, first: boolean) => Source<S>): View<S> => {
    const [before, known] = views.get(one || client) ?? []
    if (known && before === way) return known
    first ??= one || undefined
    const source: Source<S> = one ? open(one, first === one) : { subscribe: () => nothing, getSnapshot: () => none }
    const store = createStore<S>(none)

    /** What the component gets for a state: the same object for the same. */
    function show(next: S): S {
      const { person, stopped } = client._context.connection
      // A component that has just been made is about to follow; on a server too.
      let status = one && (next === none || (next.status === 'idle' && !stopped)) ? 'loading' : next.status
      let items = next[key] as readonly unknown[] | undefined
      let begun: object | undefined
      const isProvisional = 'provisional' in next
      if (isProvisional && items?.length && status === 'loading') status = 'stale'
      if (status !== 'loading' || isProvisional) previous = [items, person, source]
      else if (items?.length === 0) {
        // Nobody sees what was another user's.
        if (source._keep && previous?.[1] === person) {
          // Rows that this very input has lost were taken back.
          if (previous[2] === source) previous = [items, person, source]
          items = previous[0]
          if (client._context.plugin?.instant && items?.length) begun = { previous: true }
        } else if (source._begin && belongsTo(source._begin[0], person)) {
          items = source._begin[1]
          begun = source._begin[2]
        }
      }
      store._set({ ...none, ...next, ...begun, ...source._use, status, [key]: items })
      return store.getSnapshot()
    }

    const view: View<S> = { ...source, getSnapshot: () => show(source.getSnapshot() as S), _first: () => show(none) }
    views.set(one || client, [way, view])
    return view
  }
}

const nothing = () => {}

export function connectionHook(): Hook<[ClientOption?], ConnectionState> {
  const none: ConnectionState = { status: 'idle' }
  return ({ client } = {}) => ({ ...theClient(client).connection, _first: () => none })
}

export function messagesHook(): Hook<[Ref<ChannelRef>, MessagesHookOptions?], MessagesHook<never>> {
  const views = createViews<MessagesHook<never>>({ ...(EMPTY as MessagesState<never>), send: () => '', retry: nothing, discard: nothing, more: nothing }, 'messages')
  return (channel, { last, initial, client } = {}) => {
    const from = theClient(client)
    return views(from, channel && from.channel(channel), last, (shared, first) => {
      const read = first ? initial : undefined
      const { subscribe, getSnapshot, ..._use } = shared.messages({ last, initial: read })
      return { subscribe, getSnapshot, _use, _begin: read && [read, read.messages.map((message) => ({ ...message, state: 'sent' }))] }
    })
  }
}

const LOADING: QueryState<never> = { status: 'loading', rows: [] }

export function rowsHook(): Hook<[Ref<QueryRef<unknown>>, LiveQueryOptions?], QueryState<never>> {
  const views = createViews<QueryState<never>>({ status: 'idle', rows: [] }, 'rows')
  return (query, { keepPrevious, initial, live = true, client } = {}) => {
    const from = theClient(client)
    const { connection } = from._context
    return views(from, query && from.query(query), live, (shared, first) => {
      const { getSnapshot, subscribe } = shared
      let read: QueryState<unknown> | undefined // once, when it is not live
      return {
        getSnapshot() {
          const state = read ?? getSnapshot()
          return !live && state.provisional && from._context.plugin?.instant ? LOADING : state
        },
        subscribe(run) {
          // Then only what has changed since is sent.
          if (first) from.query(query as string, { initial })
          if (live) return subscribe(run)
          let person: object | undefined
          let stop = nothing
          // Another user may have come.
          const leave = from.connection.subscribe(() => {
            if (person === connection.person) return
            person = connection.person
            stop()
            const { _arrived: arrived, _whenWhole: whenWhole } = shared as unknown as SharedQuery
            let isStopped = false
            function finish(): void {
              if (isStopped || !arrived(getSnapshot() as never)) return
              read = getSnapshot()
              setTimeout(() => end())
            }
            const end = (subscribe as SharedQuery['subscribe'])((now) => {
              if (arrived(now)) whenWhole(finish)
              run()
            }, true)
            stop = () => {
              isStopped = true
              end()
              read = undefined
            }
          })
          return () => {
            leave()
            stop()
          }
        },
        _begin: first && initial ? [initial, firstRows(query, initial)] : undefined,
        _keep: keepPrevious,
      }
    })
  }
}

export function pagesHook(): Hook<[Ref<QueryRef<unknown>>, PagedQueryOptions?], PagedState<never>> {
  const moves = { loadMore: nothing, loadPrevious: nothing, jumpToStart: nothing, jumpToEnd: nothing, jumpTo: nothing }
  const views = createViews<PagedState<never>>({ status: 'idle', rows: [], hasMore: false, hasPrevious: false, loadingMore: false, ...moves }, 'rows')
  return (query, { keepPrevious, initial, around, client } = {}) => {
    const from = theClient(client)
    return views(from, query && from.query(query), textOf(around), (shared, first) => {
      const { getSnapshot, subscribe, ..._use } = paginate(from, query as string, { around })
      // A server reads the window that the input names, which is not the one around a row.
      const read = first && !around ? initial : undefined
      const begun = read && viewOf(firstRows(query, read), read.window, positionOf(shared as unknown as SharedQuery))
      return {
        getSnapshot,
        subscribe(run) {
          from.query(query as string, { initial: read })
          return subscribe(run)
        },
        _use,
        _begin: begun && [read, begun.rows, begun],
        _keep: keepPrevious,
      }
    })
  }
}

export function presenceHook(): Hook<[Ref<ChannelRef>, unknown?, ClientOption?], PresenceHook<never, never>> {
  const views = createViews<PresenceHook<never, never>>({ status: 'idle', members: [], total: 0, version: 0, setState: nothing }, 'members')
  return (channel, said, { client } = {}) => {
    const from = theClient(client)
    const { connection } = from._context
    // Null takes back what was said before, as another handle does.
    return views(from, channel && from.channel(channel), said == null ? said : true, ({ roster, presence }) => {
      let handle: PresenceHandle | undefined
      let text = textOf(said)
      let early: () => unknown = nothing // sets the state that was set before there was a handle
      return {
        getSnapshot: roster.getSnapshot,
        subscribe(run) {
          const mine = (handle = presence(said as null) as PresenceHandle)
          early()
          early = nothing
          const stop = mine.subscribe(({ status }) => {
            run()
            // By now the component has rendered for the new user.
            if (status === 'live' && mine._forgotten) {
              mine._forgotten = false
              if (said !== null) mine.update(said)
            }
          })
          return () => {
            stop()
            mine.close()
            handle = undefined
          }
        },
        _use: {
          setState(state) {
            const { person } = connection
            if (handle) handle.setState(state)
            else early = () => person === connection.person && handle?.setState(state)
          },
        },
        _tell(now) {
          // An equal object is not said again: another component may have said something else.
          const next = textOf(now)
          if (next !== text) handle?.update(now)
          text = next
          said = now
        },
      }
    })
  }
}

export function eventsHook(): Hook<[Ref<ChannelRef>, EventListeners<never>, EventOptions?], Standing> {
  const views = createViews<Standing>({ status: 'idle' }, 'error')
  return (channel, listeners, { last, since, ack, client } = {}) => {
    const from = theClient(client)
    return views(from, channel && from.channel(channel), undefined, ({ on, state }) => ({
      getSnapshot: state.getSnapshot,
      subscribe(run) {
        const done = new AbortController()
        const { signal } = done
        // What the listener returns is awaited when it acknowledges.
        on('message', (message) => listeners.message?.(message as never), { signal, last, since, ack })
        on('lost', (lost) => listeners.lost?.(lost), { signal })
        on('skipped', (skipped) => listeners.skipped?.(skipped), { signal })
        signal.addEventListener('abort', state.subscribe(run))
        return () => done.abort()
      },
      _tell(now) {
        listeners = now
      },
    }))
  }
}

/** What a component knows of its writes. */
export interface MutationState {
  readonly pending: boolean
  readonly error: TidewireError | undefined
  readonly _run: (...input: never[]) => Writing
}

/** The mutation is in an array: some frameworks call what is a function. */
export function mutationHook(): Hook<[readonly [(...input: never[]) => MutationRef], ClientOption?], MutationState> {
  let count = 0
  let last: Writing | undefined
  let there = hasOneUser()
  let write: (...input: never[]) => Writing

  const set = (error?: TidewireError) => store._set({ pending: count > 0, error, _run })
  const _run = (...input: never[]): Writing => {
    if (!there) {
      return underway('useMutation', Promise.reject(new TidewireError('LIVE_SERVER_RENDER', { cause: 'a component writes while a server renders it' })))
    }
    const writing = (last = write(...input))
    const over = (error?: TidewireError) => {
      count--
      set(last === writing ? error : store.getSnapshot().error)
    }
    count++
    set()
    writing.accepted.then(() => over(), over)
    return writing
  }
  const store = createStore<MutationState>({ pending: false, error: undefined, _run })
  const view: View<MutationState> = {
    getSnapshot: store.getSnapshot,
    subscribe(run) {
      there = true
      return store.subscribe(run)
    },
    _first: store.getSnapshot,
  }
  return ([define], { client } = {}) => {
    write = (...input) => theClient(client).mutate(define(...input))
    return view
  }
}

const NO_RECORD: RecordState<never> = { row: undefined, pending: false }

export function recordHook(): Hook<[RecordRef<never> | Off, ClientOption?], RecordState<never>> {
  return (record, { client } = {}) => ({ ...((record && (theClient(client)._context.plugin as Local | undefined)?._record(record)) || still(NO_RECORD)), _first: () => NO_RECORD }) as unknown as View<RecordState<never>>
}

const NO_OUTBOX: OutboxView = { pending: [], failed: [], sending: false, durable: false }

export function outboxHook(): Hook<[ClientOption?], OutboxView> {
  return ({ client } = {}) => ({ ...((theClient(client)._context.plugin as Local | undefined)?._shownOutbox() ?? still(NO_OUTBOX)), _first: () => NO_OUTBOX })
}

/** What does not change. */
const still = <S>(state: S) => ({ getSnapshot: () => state, subscribe: () => nothing })

/**
 * JSON of what a component says, to see whether it is another. Never throws: the client says what
 * is wrong with it.
 */
export function textOf(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch {
    return ''
  }
}
