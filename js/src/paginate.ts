import type { Client, LinkedClient } from './client.js'
import type { TidewireError } from './error.js'
import type { AnyRow, QueryRef } from './held/definitions.js'
import { createStore, type Observable } from './held/observable.js'
import type { SharedQuery } from './query/query.js'
import type { QueryState } from './query/state.js'

/** The window of rows that a paginated query shows, and how to move it. */
export interface PagedState<Row> extends QueryState<Row> {
  readonly hasMore: boolean
  /** The window has reached the query's maximum size, and has left earlier rows. */
  readonly hasPrevious: boolean
  /** Another window was requested. The rows stay live until it arrives. */
  readonly loadingMore: boolean
  /** Does nothing at the end, or while a window is loading. */
  readonly loadMore: () => void
  readonly loadPrevious: () => void
}

export type PagedQuery<Row> = Observable<PagedState<Row>> & Pick<PagedState<Row>, 'loadMore' | 'loadPrevious'>

type Position = { readonly limit?: number; readonly from?: AnyRow | undefined; readonly reverse?: boolean }

const positionOf = (query: SharedQuery) => query._input as Position

/** The server sends one row more than the window has. */
const sizeOf = ({ _shape }: SharedQuery) => (_shape?.page ? (_shape.limit as number) - 1 : Number.POSITIVE_INFINITY)

function continues(query: SharedQuery, reverse: boolean): boolean {
  const at = positionOf(query)
  if (reverse !== !!at.reverse) return !!at.from
  return Math.max(query._list?._rows.length ?? 0, query._shown?.length ?? 0) > sizeOf(query)
}

/** Doubles a window, or moves it so that it starts at a row that is shown now. */
function step(query: SharedQuery, reverse: boolean): Position {
  const { _shape, _list } = query
  const at = positionOf(query)
  const size = sizeOf(query)
  const limit = Math.min(2 * size, _shape?.page?.max ?? size)
  // A row of the server: an optimistic one may lack its key.
  const anchor = (limit === size || reverse !== !!at.reverse) && _list?._rows.slice(0, (limit >> 1) + 1).pop()
  const from = anchor
    ? Object.fromEntries(_shape?.order?.keys.map(({ column }) => [column, anchor[column]]) ?? [])
    : at.from
  return { limit, from, reverse }
}

/**
 * Follows a query that declares a `page`. The rows are one live window, which grows to the query's
 * maximum and then slides, so concurrent writes cause no gaps or duplicates.
 */
export function paginate<Row = AnyRow>(client: Client, query: QueryRef<Row> | string): PagedQuery<Row> {
  const { _connection } = (client as LinkedClient)._link
  const first = client.query(query) as unknown as SharedQuery
  const open = (at: Position) =>
    client.query({ query: first.name, input: { ...positionOf(first), ...at } }) as unknown as SharedQuery
  const subscriptions = new Map<SharedQuery, () => void>()
  let shown = first
  let next: SharedQuery | undefined
  let person = _connection._person
  let failure: TidewireError | undefined
  let watched = false
  let updating = false

  const load = (reverse: boolean) => () => {
    if (next || !shown._shape || !continues(shown, reverse)) return
    failure = undefined
    next = open(step(shown, reverse))
    update()
  }
  const moves = { loadMore: load(false), loadPrevious: load(true) }
  const store = createStore<PagedState<AnyRow>>(read([]), undefined, (now) => {
    watched = now
    update()
  })

  function read(before: readonly AnyRow[]): PagedState<AnyRow> {
    const state = shown.getSnapshot()
    const rows = state.rows.slice(0, sizeOf(shown))
    if (positionOf(shown).reverse) rows.reverse()
    return {
      ...state,
      ...(failure && { error: failure }),
      ...moves,
      rows: rows.length === before.length && rows.every((row, i) => row === before[i]) ? before : Object.freeze(rows),
      hasMore: continues(shown, false),
      hasPrevious: continues(shown, true),
      loadingMore: !!next,
    }
  }

  function follow(): void {
    const wanted = watched ? [shown, next] : []
    for (const one of wanted) if (one && !subscriptions.has(one)) subscriptions.set(one, one.subscribe(update))
    for (const [one, stop] of subscriptions) if (!wanted.includes(one) && subscriptions.delete(one)) stop()
  }

  /** Takes the requested window if it has arrived or failed, and says whether it has. */
  function advance(arrived: SharedQuery): boolean {
    const state = arrived.getSnapshot()
    const { status, error, retryAt } = state
    if (!arrived._arrived(state) && (status !== 'refused' || retryAt)) return false
    next = undefined
    if (status === 'refused') failure = error
    else if (!positionOf(arrived).reverse || continues(arrived, true)) shown = arrived
    // Back at the start, where new rows must appear.
    else next = open({ limit: sizeOf(arrived), from: undefined, reverse: false })
    return true
  }

  function update(): void {
    if (updating) return
    updating = true
    if (person !== _connection._person) {
      person = _connection._person
      shown = first
      next = failure = undefined
    }
    do follow()
    while (next && advance(next))
    const state = read(store.getSnapshot().rows)
    updating = false
    store._set(state)
  }

  function getSnapshot(): PagedState<AnyRow> {
    // Reading the query applies pending optimistic updates, which notifies a watched window.
    if (watched) shown.getSnapshot()
    else update()
    return store.getSnapshot()
  }

  return { ...moves, getSnapshot, subscribe: store.subscribe } as PagedQuery<Row>
}
