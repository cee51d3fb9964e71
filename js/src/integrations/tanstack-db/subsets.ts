/**
 * The on-demand mode of a TanStack DB collection. Each subset that TanStack DB asks for is a few
 * live queries, and the collection has the rows of all of them.
 *
 * A subset with an order and a limit always begins at the first row, whatever its cursor, so that
 * no row can move into a gap between two pages. The database sorts by the first column alone, and
 * the subset has every row that ties with its last one. TanStack DB sorts those by the other
 * columns. For the first 10 rows by `due` with NULL first, PostgreSQL may take three queries: the
 * first rows by `due`, all rows without one, and all rows with the date of the tenth.
 *
 * TanStack DB assumes that every row up to the last one that it was given stays loaded. So when new
 * rows push that one out of the window, the window grows, up to the page's `max`.
 *
 * A join asks for a subset whenever it gains keys. Those subsets share their queries, each of which
 * has as many of the keys as fit into one filter and one window.
 */
import type { LoadSubsetOptions, SyncConfig, SyncConfigRes } from '@tanstack/db'
import type { Client } from '../../client/client.js'
import type { AnyRow, QueryRef } from '../../definitions/definitions.js'
import type { ColumnType } from '../../match/value.js'
import { timeOf } from '../../orm/dates.js'
import type { Shape } from '../../protocol/frames.js'
import type { SharedQuery } from '../../query/shared-query.js'
import { TidewireError } from '../../util/error.js'
import { type AnyFilter, allOf, columnOf, type Expression, fits, ordersAsJavaScript, Translation } from './filter.js'
import { batchesOf, type KeyList, keyListOf } from './keys.js'
import { compareTime, forServer } from './orm.js'

/** A list of keys is split into at most this many queries, of at most this many keys each. */
const MAX_BATCHES = 32
const MAX_KEYS = 256
/** A search has at most this many spellings, which are those of three letters. */
const MAX_SPELLINGS = 8

/** The inputs of a query that a subset sets. */
interface Choices {
  filter?: AnyFilter
  sort?: readonly string[]
  limit?: number | undefined
}

/** The query of a collection, with what the server has said about it so far. */
class Source {
  readonly types = new Map<string, ColumnType>()
  readonly #client: Client
  readonly #query: QueryRef
  #page: Shape['page']

  constructor(client: Client, query: QueryRef) {
    this.#client = client
    this.#query = query
  }

  learn(shape: Shape): void {
    this.#page = shape.page
    for (const [name, type] of Object.entries(shape.where?.columns ?? {})) this.types.set(name, type)
    for (const column of shape.order?.columns ?? []) this.types.set(column.name, column)
  }

  /** Whether the server takes a filter together with that of the query. */
  takes(narrowing: AnyFilter): boolean {
    return fits(allOf([(this.#query.input as Choices | undefined)?.filter ?? {}, narrowing]))
  }

  /** Returns an expression with the server's names and times. */
  own(expression: Expression): Expression {
    const row = this.#query._names?.row
    return row ? forServer(row, expression) : expression
  }

  /** Returns what TanStack DB sorts a row of the server by. For a `Date`, that is its time. */
  sortValue(row: AnyRow, column: string): unknown {
    const value = row[column]
    return typeof value === 'string' && this.#query._names?.row.isDate(column) ? timeOf(value) : value
  }

  /** Returns the filter for the rows that have a sort value. */
  tiesWith(column: string, value: unknown): AnyFilter {
    if (typeof value !== 'number' || !this.#query._names?.row.isDate(column)) return { [column]: value }
    return new Translation(compareTime('eq', { type: 'ref', path: [column] } as Expression, value), new Map(), 1).filter
  }

  /** Translates an expression, with as many spellings of its searches as the server takes. */
  translate(where: Expression | undefined): Translation {
    const own = where && this.own(where)
    for (let spellings = MAX_SPELLINGS; ; spellings /= 2) {
      const translation = new Translation(own, this.types, spellings)
      if (spellings === 1 || this.takes(translation.filter)) return translation
    }
  }

  /** Returns the smallest window with room for `count` rows, or else the largest. */
  open(narrowing: AnyFilter, count: number, sort?: string): SharedQuery {
    const input = { ...(this.#query.input as Choices | undefined) }
    const filter = allOf([input.filter ?? {}, narrowing])
    if (Object.keys(filter).length) input.filter = filter
    if (sort) input.sort = [sort]
    if (this.#page) {
      const { size, max } = this.#page
      let limit = size
      while (limit < Math.min(count, max)) limit = Math.min(2 * limit, max)
      input.limit = limit > size ? limit : undefined
    }
    return this.#client.query({ ...this.#query, input } as QueryRef) as unknown as SharedQuery
  }
}

/** The rows that the server has sent for one query, without optimistic updates. */
interface Window {
  readonly rows: readonly AnyRow[]
  readonly shape: Shape
  /** Further rows may pass the filter. */
  readonly isFull: boolean
}

/** What the attempts of a subset have found out. The subsets of one join share it. */
interface Reach {
  /** The sort value of the last row that TanStack DB was given. */
  boundary: unknown
  /** The window needs room for this many rows to get there. */
  rows: number
  /** A query has room for this many keys of a list. */
  keys: number
}

/** Whether a window could grow, and its last sort value precedes the boundary. */
function fallsShort({ rows, shape, isFull }: Window, last: unknown, boundary: unknown): boolean {
  const key = shape.order?.keys[0]
  if (!key || !isFull || boundary === undefined || rows.length > (shape.page?.max ?? 0)) return false
  if (last === null) return key.nulls === 'first'
  return key.desc ? (last as number) > (boundary as number) : (last as number) < (boundary as number)
}

type Clause = NonNullable<LoadSubsetOptions['orderBy']>[number]

/**
 * One attempt to find the queries that have the rows of a subset. A result can show that another
 * query is needed, so each change starts a new attempt.
 */
class Attempt {
  readonly queries: SharedQuery[] = []
  /** All of the queries have their rows. */
  hasArrived = true
  /** The sort value of the last row that an ordered subset asks for. */
  boundary: unknown
  /** Why the rows cannot be loaded: a query is refused, or the queries cannot hold all of them. */
  failure: unknown
  readonly #source: Source
  readonly #followed: ReadonlyMap<SharedQuery, unknown>
  readonly #reach: Reach

  constructor(source: Source, followed: ReadonlyMap<SharedQuery, unknown>, reach: Reach) {
    this.#reach = reach
    this.#source = source
    this.#followed = followed
  }

  /** Opens the queries. `list` has the keys of the subset, and those that share its queries. */
  load(options: LoadSubsetOptions, list: KeyList | undefined): void {
    try {
      if (options.limit !== 0) this.#load(options, list)
    } catch (error) {
      this.failure = error
    }
  }

  #load({ where, orderBy, limit, offset, cursor }: LoadSubsetOptions, list: KeyList | undefined): void {
    const { filter, isExact } = this.#source.translate(where)
    const clause = orderBy?.[0]
    // A cursor alone does not say how many rows precede it.
    const isCounted = limit !== undefined && (!cursor || offset !== undefined)
    const isTooLong = list && !this.#source.takes(filter)
    if (clause && isCounted && isExact && !isTooLong) this.#loadFirst(filter, (offset ?? 0) + limit, clause)
    else if (list) this.#loadKeys(list)
    else this.#loadAll(filter)
  }

  /** Loads a list in batches. It starts again with smaller ones if a batch is too large. */
  #loadKeys(list: KeyList): void {
    const { keys } = list
    const size = this.#reach.keys
    if (keys.length > size * MAX_BATCHES) {
      throw new Error(
        `tidewire: TanStack DB needs ${keys.length} keys, and at most ${size * MAX_BATCHES} can be loaded`,
      )
    }
    for (const batch of batchesOf(keys, size)) {
      const { filter } = this.#source.translate(list.with(batch))
      const half = Math.ceil(batch.length / 2)
      const canSplit = batch.length > 1 && keys.length <= half * MAX_BATCHES
      if (!canSplit) this.#loadAll(filter)
      else if (!this.#source.takes(filter) || this.#read(filter, Number.POSITIVE_INFINITY)?.isFull) {
        this.#reach.keys = half
        this.queries.length = 0
        this.#loadKeys(list)
        return
      }
    }
  }

  #loadAll(filter: AnyFilter): void {
    const window = this.#read(filter, Number.POSITIVE_INFINITY)
    if (window?.isFull) throw this.#tooLarge(filter, window)
  }

  #loadFirst(filter: AnyFilter, count: number, clause: Clause): void {
    const column = columnOf(this.#source.own(clause.expression))
    if (column === undefined) {
      this.#loadAll(filter)
      return
    }
    const { direction, nulls, stringSort } = clause.compareOptions
    const sort = direction === 'desc' ? `-${column}` : column
    const having = (test: unknown) => allOf([filter, { [column]: test }])
    let window = this.#readFirst(filter, count, sort, column)
    if (!window?.isFull) return

    const sentNulls = window.shape.order?.keys[0]?.nulls
    if (nulls === 'first' && sentNulls === 'last') this.#loadAll(having(null))
    if (nulls === 'last' && sentNulls === 'first' && window.rows[0]?.[column] === null) {
      window = this.#readFirst(having({ not: null }), count, sort, column)
      if (window && window.rows.length < count && !window.isFull) this.#loadAll(having(null))
      if (!window?.isFull) return
    }
    const values = window.rows.map((row) => this.#source.sortValue(row, column))
    const type = this.#source.types.get(column)
    const keepsPlace = (value: unknown) =>
      typeof value !== 'string' || (stringSort === 'lexical' && !!type && ordersAsJavaScript(type, value))
    if (!values.every(keepsPlace)) this.#loadAll(filter)
    else if (values.length < count) throw this.#tooLarge(filter, window)
    else if (values[count - 1] === values.at(-1)) {
      this.#loadAll(allOf([filter, this.#source.tiesWith(column, values.at(-1))]))
    }
  }

  /** Reads at least the first `count` rows, and as many as it takes to reach the boundary. */
  #readFirst(filter: AnyFilter, count: number, sort: string, column: string): Window | undefined {
    const window = this.#read(filter, Math.max(count, this.#reach.rows), sort)
    if (!window) return undefined
    const values = window.rows.map((row) => this.#source.sortValue(row, column))
    if (fallsShort(window, values.at(-1), this.#reach.boundary)) {
      this.#reach.rows = window.rows.length
      return this.#readFirst(filter, count, sort, column)
    }
    this.boundary = values
      .filter((value) => value !== null)
      .slice(0, count)
      .at(-1)
    return window
  }

  /** Adds a query, and returns its rows if they have arrived. */
  #read(filter: AnyFilter, count: number, sort?: string): Window | undefined {
    const query = this.#source.open(filter, count, sort)
    this.queries.push(query)
    const state = query.getSnapshot()
    const { _shape: shape, _list: list } = query
    // The source has not learned from a query that the collection does not follow yet.
    const isFollowed = this.#followed.has(query)
    if (isFollowed && state.status === 'refused' && !state.retryAt) throw state.error
    // Rows from an earlier subscription would contradict those of the other subsets.
    if (isFollowed && shape && list && !state.provisional && query._arrived(state)) {
      return { rows: list._rows, shape, isFull: list._rows.length >= (shape.limit ?? Number.POSITIVE_INFINITY) }
    }
    this.hasArrived = false
    return undefined
  }

  #tooLarge(filter: AnyFilter, { shape }: Window): Error {
    const bound = shape.page ? `page.max (${shape.page.max})` : `limit (${shape.limit})`
    return new Error(
      `tidewire: query "${this.queries[0]?.name}": TanStack DB needs more rows for the filter ` +
        `${JSON.stringify(filter).slice(0, 200)} than the query's ${bound} allows; narrow its where, or raise that bound. ` +
        `To load only the first rows by a time or a text, order with stringSort: 'lexical'`,
    )
  }
}

interface Subset {
  /** The queries whose rows it shows. They stay until all of the `wanted` ones have arrived. */
  shown: readonly SharedQuery[]
  wanted: readonly SharedQuery[]
  /** The keys of its rows, if it has a limit. */
  keys: ReadonlySet<unknown>
  readonly list: KeyList | undefined
  readonly reach: Reach
  /** It has failed when its query of TanStack DB was already open, and shows no rows. */
  failure: unknown
  readonly loaded: Promise<void>
  /** Settles `loaded`. It is removed when it has done so. */
  waiter: { resolve(applied?: Promise<void>): void; reject(error: unknown): void } | undefined
}

const hasSameValues = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b)

type Sync<Row extends object, Key extends string | number> = Parameters<SyncConfig<Row, Key>['sync']>[0]

/** The subsets of one run of a collection's `sync`. */
class Subsets<Row extends object, Key extends string | number> {
  readonly #source: Source
  readonly #getKey: (row: Row) => Key
  readonly #sync: Sync<Row, Key>
  readonly #subsets = new Map<LoadSubsetOptions, Subset>()
  readonly #followed = new Map<SharedQuery, () => void>()
  #rows = new Map<Key, Row>()
  /** The receipt of the last commit, which waits for the page's writes to the collection. */
  #applied: Promise<void> | undefined
  #isScheduled = false
  #hasFailed = false

  constructor(source: Source, getKey: (row: Row) => Key, sync: Sync<Row, Key>) {
    this.#source = source
    this.#getKey = getKey
    this.#sync = sync
  }

  load(options: LoadSubsetOptions): Promise<void> {
    const known = this.#subsets.get(options)
    if (known) return known.loaded
    let waiter: Subset['waiter']
    const loaded = new Promise<void>((resolve, reject) => {
      waiter = { resolve, reject }
    })
    const list = keyListOf(options.where)
    const reach = this.#sharedReach(options, list) ?? { boundary: undefined, rows: 0, keys: MAX_KEYS }
    const subset = { shown: [], wanted: [], keys: new Set(), list, reach, failure: undefined, loaded, waiter }
    this.#subsets.set(options, subset)
    this.#schedule()
    return loaded
  }

  /** Finds the reach of the subsets for whose keys the same query of TanStack DB has asked. */
  #sharedReach({ subscription, limit }: LoadSubsetOptions, list: KeyList | undefined): Reach | undefined {
    if (!list || limit !== undefined) return undefined
    for (const [other, subset] of this.#subsets) {
      const isAlike = other.limit === undefined && subset.list?.name === list.name
      if (isAlike && other.subscription === subscription) return subset.reach
    }
    return undefined
  }

  unload(options: LoadSubsetOptions): void {
    this.#subsets.get(options)?.waiter?.resolve()
    if (!this.#subsets.delete(options)) return
    // TanStack DB would take rows that leave later for changes of the database.
    this.#publish()
    this.#schedule()
  }

  close(): void {
    for (const { waiter } of this.#subsets.values()) waiter?.resolve()
    this.#subsets.clear()
    this.#rows.clear()
    this.#hasFailed = false
    this.#follow()
  }

  /** One update serves all queries that a transaction has changed. */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = false
      this.#update()
    })
  }

  #update(): void {
    for (const { _shape: shape } of this.#followed.keys()) if (shape) this.#source.learn(shape)
    const arrived: Subset[] = []
    const attempts = new Map<Reach, Attempt>()
    let hasShifted = false
    for (const [options, subset] of this.#subsets) {
      const attempt = attempts.get(subset.reach) ?? this.#attempt(options, subset)
      attempts.set(subset.reach, attempt)
      subset.wanted = attempt.queries
      if (attempt.failure) {
        this.#fail(options, subset, attempt.failure)
        continue
      }
      if (!attempt.hasArrived) continue
      hasShifted ||= !!subset.failure
      subset.failure = undefined
      subset.shown = attempt.queries
      if (subset.waiter) subset.reach.boundary = attempt.boundary
      arrived.push(subset)
      if (options.limit === undefined) continue
      const keys = new Set<unknown>(this.#rowsOf(subset.shown).keys())
      hasShifted ||= [...subset.keys].some((key) => !keys.has(key))
      subset.keys = keys
    }
    this.#follow()
    this.#publish()
    for (const subset of arrived) {
      subset.waiter?.resolve(this.#applied)
      subset.waiter = undefined
    }
    // A window that cannot grow any more may have left its boundary behind.
    if (hasShifted) this.#sync.invalidateLoadedSubsets?.()
    this.#reportRefusal()
  }

  #attempt(options: LoadSubsetOptions, { list, reach }: Subset): Attempt {
    const sharing = [...this.#subsets.values()].filter((other) => other.reach === reach)
    const keys = new Set(sharing.flatMap((other) => other.list?.keys ?? []))
    const attempt = new Attempt(this.#source, this.#followed, reach)
    attempt.load(options, list && { ...list, keys: [...keys] })
    return attempt
  }

  /**
   * Rejects a new subset, or empties one whose query of TanStack DB is already open. A rejection
   * would freeze that query with its rows, including those that are revoked later.
   */
  #fail(options: LoadSubsetOptions, subset: Subset, failure: unknown): void {
    const { subscription } = options
    const hasFailed = [...this.#subsets].some(([other, { failure }]) => failure && other.subscription === subscription)
    if (subset.waiter && !hasFailed) {
      this.#subsets.delete(options)
      subset.waiter.reject(failure)
      return
    }
    if (!hasFailed) {
      console.error(failure)
      // TanStack DB has no public way to fail one subscription. This event sets `lastSubsetError`.
      const type = 'loadSubset:error'
      const emitter = subscription as { emitInner?(type: string, event: object): void } | undefined
      emitter?.emitInner?.(type, { type, subscription, options, error: failure })
    }
    subset.failure = failure
    subset.shown = []
    subset.waiter?.resolve()
    subset.waiter = undefined
  }

  /** The collection fails while the server refuses all of its subsets. It has no rows by then. */
  #reportRefusal(): void {
    const failures = [...this.#subsets.values()].map(({ failure }) => failure)
    const hasFailed = failures.length > 0 && failures.every((failure) => failure instanceof TidewireError)
    if (hasFailed === this.#hasFailed) return
    this.#hasFailed = hasFailed
    if (hasFailed) this.#sync.markError(failures[0])
    else this.#sync.markReady()
  }

  /** Subscribes to the queries of the subsets, and to no others. */
  #follow(): void {
    const needed = new Set([...this.#subsets.values()].flatMap(({ shown, wanted }) => [...shown, ...wanted]))
    for (const [query, stop] of this.#followed) {
      if (needed.has(query)) continue
      this.#followed.delete(query)
      stop()
    }
    for (const query of needed) {
      if (this.#followed.has(query)) continue
      const stop = query.subscribe(() => this.#schedule())
      this.#followed.set(query, stop)
    }
  }

  /** Returns the rows of some queries by key. A live query's version of a row comes first. */
  #rowsOf(queries: Iterable<SharedQuery>): Map<Key, Row> {
    const rows = new Map<Key, Row>()
    for (const query of new Set(queries)) {
      const state = query.getSnapshot()
      for (const row of state.rows as readonly Row[]) {
        const key = this.#getKey(row)
        if (state.status === 'live' || !rows.has(key)) rows.set(key, row)
      }
    }
    return rows
  }

  #publish(): void {
    const before = this.#rows
    const now = this.#rowsOf([...this.#subsets.values()].flatMap(({ shown }) => shown))
    const gone = [...before].filter(([key]) => !now.has(key))
    // A query that replaces another has equal rows in other objects.
    const changed = [...now].filter(([key, row]) => before.get(key) !== row && !hasSameValues(before.get(key), row))
    this.#rows = now
    if (!gone.length && !changed.length) return
    const { begin, write, commit } = this.#sync
    begin()
    for (const [, value] of gone) write({ type: 'delete', value })
    for (const [key, value] of changed) write({ type: before.has(key) ? 'update' : 'insert', value })
    const receipt = commit()
    this.#applied = receipt === true ? undefined : receipt
  }
}

/** Starts a collection that is empty until TanStack DB asks for subsets. */
export function syncOnDemand<Row extends object, Key extends string | number>(
  client: Client,
  query: QueryRef<Row>,
  getKey: (row: Row) => Key,
  sync: Sync<Row, Key>,
): SyncConfigRes {
  if (!sync.invalidateLoadedSubsets) {
    console.warn(
      "tidewire: syncMode 'on-demand' needs @tanstack/db 0.15.1 or later; a query with a limit may lack rows",
    )
  }
  const subsets = new Subsets(new Source(client, query as QueryRef), getKey, sync)
  sync.markReady()
  return {
    loadSubset: (options) => subsets.load(options),
    unloadSubset: (options) => subsets.unload(options),
    cleanup: () => subsets.close(),
  }
}
