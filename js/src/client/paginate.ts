import type { AnyRow, QueryRef } from '../definitions/definitions.js'
import type { SharedQuery } from '../query/shared-query.js'
import type { QueryState } from '../query/state.js'
import type { TidewireError } from '../util/error.js'
import { createStore, type Observable } from '../util/observable.js'
import type { Client, LinkedClient, QueryOptions } from './client.js'
import { cursorAt, cursorOf, type Position, positionOf, samePlace, sizeBelow, sizeOf, step, viewOf } from './window.js'

/** The moves of a paginated query's window. A jump replaces a window that is still loading. */
interface PageMoves {
  /** Does nothing at the end, or while a window is loading. */
  readonly loadMore: () => void
  readonly loadPrevious: () => void
  /** Shows the first rows, and follows new ones there. */
  readonly jumpToStart: () => void
  /** Shows the last rows, and follows new ones there. */
  readonly jumpToEnd: () => void
  /**
   * Shows the rows around one that has the columns of the order and the primary key. It need not
   * exist any more.
   */
  readonly jumpTo: (row: object) => void
}

/** The window of rows that a paginated query shows, and how to move it. */
export interface PagedState<Row> extends QueryState<Row>, PageMoves {
  readonly hasMore: boolean
  /** Rows precede the window. */
  readonly hasPrevious: boolean
  /** Another window was requested. The rows stay live until it arrives. */
  readonly loadingMore: boolean
}

export type PagedQuery<Row> = Observable<PagedState<Row>> & PageMoves

/** Options of {@link paginate}. */
export interface PaginateOptions extends QueryOptions {
  /** Opens the window around a row, given by the columns of the order and the primary key alone. */
  readonly around?: object | undefined
}

/** A window that has been requested. */
interface Request {
  readonly _query: SharedQuery
  /**
   * A step continues from the shown window, and a jump does not. To centre a row, the rows before
   * it are read first, and one of them begins the window.
   */
  readonly _kind: 'step' | 'jump' | 'centre'
}

/**
 * Follows a query that declares a `page`. The rows are one live window, which grows for as long as
 * the query and the server allow and then slides, so concurrent writes cause no gaps or duplicates.
 */
export function paginate<Row = AnyRow>(
  client: Client,
  query: QueryRef<Row> | string,
  { around, initial }: PaginateOptions = {},
): PagedQuery<Row> {
  const { connection, plugin } = (client as LinkedClient)._context
  const first = client.query(query, { initial: around ? undefined : initial }) as unknown as SharedQuery
  const { _names } = query as QueryRef
  const forServer = (row: object) => (_names?.row.cursor(row) ?? row) as AnyRow
  const subscriptions = new Map<SharedQuery, () => void>()
  let shown: SharedQuery | undefined // none until a window around a row has arrived
  let next: Request | undefined
  let most: number | undefined // a window with more rows was too large
  let person: object | undefined
  let failure: TidewireError | undefined
  let watched = false
  let updating = false

  /** Spells equal windows alike, because a connection can subscribe to each only once. */
  function open(at: Position): SharedQuery {
    const limit = at.limit === (shown ?? first)._shape?.page?.size && !positionOf(first).limit ? undefined : at.limit
    if (samePlace(at, positionOf(first)) && limit === positionOf(first).limit) return first
    // A first window must be the same query as one that is preloaded with only its limit.
    const omitsReverse = plugin?.instant && !at.reverse && !at.from
    const input = { ...positionOf(first), limit, from: at.from, reverse: omitsReverse ? undefined : !!at.reverse }
    return client.query({ query: first.name, input, _names }) as unknown as SharedQuery
  }

  function request(_kind: Request['_kind'], at: Position): void {
    const stays = _kind === 'jump' && shown && samePlace(at, positionOf(shown))
    next = stays ? undefined : { _kind, _query: open({ limit: positionOf(first).limit, ...at }) }
  }

  function view(of: SharedQuery) {
    const { rows, provisional } = of.getSnapshot()
    const size = sizeOf(of)
    const at = positionOf(of)
    // An optimistic delete does not end the list.
    const sent = viewOf(of._list?._rows ?? [], size, at)
    const now = viewOf(rows, size, at)
    const mayLack = !!provisional && !!plugin?.instant
    return {
      rows: now.rows,
      hasMore: now.hasMore || sent.hasMore || mayLack,
      hasPrevious: now.hasPrevious || sent.hasPrevious,
    }
  }

  const load = (reverse: boolean) => () => {
    const page = shown?._shape?.page
    if (next || !shown?._list || !page || !view(shown)[reverse ? 'hasPrevious' : 'hasMore']) return
    failure = undefined
    request('step', step(shown, reverse, most ?? page.max))
    update()
  }

  function jump(kind: Request['_kind'], at: Position): void {
    failure = most = undefined
    request(kind, at)
    update()
  }

  const moves: PageMoves = {
    loadMore: load(false),
    loadPrevious: load(true),
    jumpToStart: () => jump('jump', {}),
    jumpToEnd: () => jump('jump', { reverse: true }),
    jumpTo: (row) => jump('centre', { from: cursorOf(shown ?? first, forServer(row)), reverse: true }),
  }

  function read(before: readonly AnyRow[]): PagedState<AnyRow> {
    const { rows, ...ends } = shown ? view(shown) : { rows: [], hasMore: false, hasPrevious: false }
    const waiting = failure ? 'refused' : 'loading'
    const error = failure ?? (shown ? undefined : connection.outage)
    return {
      ...(shown?.getSnapshot() ?? { status: watched || failure ? waiting : 'idle' }),
      ...(error && { error }),
      ...moves,
      ...ends,
      rows: rows.length === before.length && rows.every((row, i) => row === before[i]) ? before : Object.freeze(rows),
      loadingMore: !!shown && !!next,
    }
  }

  function follow(): void {
    const wanted = watched ? [shown, next?._query] : []
    for (const one of wanted) if (one && !subscriptions.has(one)) subscriptions.set(one, one.subscribe(update))
    for (const [one, stop] of subscriptions) if (!wanted.includes(one) && subscriptions.delete(one)) stop()
  }

  /** Asks for a smaller window in place of one that was too large, if there is one. */
  function shrink({ _query, _kind }: Request): boolean {
    const at = positionOf(_query)
    const smaller = shown && at.limit && sizeBelow(shown, at.limit)
    if (!shown || !smaller) return false
    most = smaller
    if (_kind === 'step') request('step', step(shown, !!at.reverse, smaller))
    else next = { _kind, _query: open({ ...at, limit: smaller }) }
    return true
  }

  /** Takes the requested window if it has arrived or failed, and says whether it has. */
  function advance(arrived: Request): boolean {
    const { _query, _kind } = arrived
    const state = _query.getSnapshot()
    const { status, error, retryAt } = state
    if (!_query._arrived(state) && (status !== 'refused' || retryAt)) return false
    next = undefined
    const { from, reverse } = positionOf(_query)
    const size = sizeOf(_query) as number
    if (status === 'refused') {
      if (error?.code !== 'RESULT_TOO_LARGE' || !shrink(arrived)) failure = error
    } else if (_kind === 'centre') {
      const precede = (_query._list?._rows.length ?? 0) > (size >> 1) + 1
      request('jump', { from: precede ? cursorAt(_query, size >> 1) : undefined })
    } else if (reverse && from && !view(_query).hasPrevious) {
      next = { _kind: 'jump', _query: open({ limit: size }) } // back at the start, where new rows must appear
    } else shown = _query
    return true
  }

  function update(): void {
    if (updating) return
    updating = true
    if (person !== connection.person) restart()
    // The shown rows may grow past the limit too.
    if (shown?.getSnapshot().error?.code === 'RESULT_TOO_LARGE' && !next && !failure)
      shrink({ _query: shown, _kind: 'jump' })
    do follow()
    while (next && advance(next))
    const state = read(store.getSnapshot().rows)
    updating = false
    store._set(state)
  }

  function restart(): void {
    person = connection.person
    next = failure = most = undefined
    shown = around ? undefined : first
    if (around) request('centre', { from: forServer(around), reverse: true })
  }

  function getSnapshot(): PagedState<AnyRow> {
    // Reading the query applies pending optimistic updates, which notifies a watched window.
    if (watched) shown?.getSnapshot()
    else update()
    return store.getSnapshot()
  }

  restart()
  const store = createStore<PagedState<AnyRow>>(read([]), undefined, (now) => {
    watched = now
    update()
  })
  return { ...moves, getSnapshot, subscribe: store.subscribe } as PagedQuery<Row>
}
