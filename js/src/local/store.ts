import { freeze } from '../util/freeze.js'
import { CORRECTED, type List, WITHDRAWN } from '../query/list.js'
import type { Shape, Totals, WireRow } from '../protocol/frames.js'
import { pick } from '../mutation/conflict.js'
import { firstKeys, isTemporary, keep, nameOf, parseName } from '../mutation/keys.js'
import type { Columns, RecordId, Tx } from '../definitions/tx.js'
import { Arrivals, type Unnamed } from './arrivals.js'
import { entitiesOf, hasOpaqueSubquery, readsOf } from './conditions.js'
import type { Counter } from './context.js'
import { join } from './join.js'
import type { Level, LevelIndex } from './level-index.js'
import { ListRows } from './list-rows.js'
import type { News } from './news.js'
import { afterWrite, cached, keyedRow, RecordSet, type Shown, sameRows, unchanged } from './record-set.js'
import { type Listed, Results } from './results.js'
import { type Records, View } from './view.js'

export type { Listed, Shown }

/** A {@link Tx} as the store passes it. */
export interface StoreTx extends Tx {
  /** The records that this write and earlier ones have changed, by name. */
  _written(): readonly ReadonlyMap<string, Shown>[]
}

/** A write whose effect is shown before the lists have it. */
export interface Prediction {
  /** Changes the records. One that throws changes nothing. */
  _run(tx: Tx): void
  /** When the user did it. */
  readonly _at: number
  /** What it changed when it was run last: for each record the columns. */
  _touched: Map<string, Touch>
  /** Whether the rows that it touches are marked as having a pending write. */
  _marks?: boolean
  /** What that depended on. */
  _saw?: Saw | undefined
}

/** A counter that the store tells of each replay. */
export interface ReplayedCounter extends Counter {
  /** Takes the predictions of a replay, after they have run. */
  _follow(predictions: readonly Prediction[]): void
  /** Calls `add` with each entity that a write changes, and an object that stands for the write. */
  _inputs(add: (of: string, write: object) => void): void
  /** The groups of a query with `values` after the writes, given those that are shown now. */
  _totals(totals: Totals, stored: readonly WireRow[], shown: readonly WireRow[]): readonly WireRow[]
}

/** What a prediction has seen: as long as it would see the same, it does the same. */
interface Saw {
  readonly _run: Prediction['_run']
  readonly _world: object
  readonly _records: readonly (Pick<Shown, 'of' | 'id'> & { readonly row: Columns | undefined })[]
}

/** What a prediction did to a record. */
export interface Touch extends Shown {
  /** Those that it set. Undefined if the record was made or deleted. */
  readonly _columns: ReadonlySet<string> | undefined
  /** What was shown in these columns before. */
  readonly _before: Columns | undefined
}

/** What is derived from the records of an entity. It is replaced when any of them changes. */
interface Entity {
  /** The results and optimistic rows that it was derived from. */
  _inputs?: readonly unknown[]
  _changed?: RecordSet
}

/**
 * The records that a page shows: the server's rows, and the predictions replayed over them.
 *
 * A write changes only what it touches. `membership.ts` decides which lists and includes show a
 * written record, and `view.ts` which other results may supply rows for that. All other rows are
 * those of the server.
 */
export class Store implements Records {
  readonly _results: Results
  /** Set if counts follow the writes. */
  _counts: ReplayedCounter | undefined
  readonly _arrivals: Arrivals
  readonly #each: (call: (query: Listed) => void) => void
  /** Milliseconds by which the server's clock is ahead. */
  _ahead = 0
  /** Another object when shapes, names or the clock are others. */
  #world: readonly unknown[] = []
  /** The real keys of the newest records, by the temporary ones, and these by name. */
  readonly #real = new Map<string, RecordId>()
  readonly #first = new Map<string, string>()
  /** The most records that were pending at once. One response may name them all. */
  #mostPending = 0
  /** Records that came without a list. */
  readonly #loose = new Map<string, Shown>()
  #touched = new Map<string, Shown>()
  /** What lists that do not follow the server show of writes that are over. */
  readonly #kept = new WeakMap<Listed, Map<string, Shown>>()
  readonly #lists = new WeakMap<Listed, ListRows>()
  readonly #entities = new Map<string, Entity>()
  /** The temporary key that was replaced last, by entity. */
  readonly #lastNamed = new Map<string, string>()
  /** What each query's rows were computed from. */
  readonly #inputs = new WeakMap<Listed, readonly unknown[]>()

  /** `refresh` is called when something has to be shown that was left out. */
  constructor(each: (call: (query: Listed) => void) => void, refresh = () => {}) {
    this.#each = each
    this._results = new Results(each)
    this._arrivals = new Arrivals(this._results, refresh)
  }

  /** The record as it is shown. */
  _get(of: string, id: RecordId): Columns | undefined {
    return this.#read(this.#touched, of, id)
  }

  #read(touched: ReadonlyMap<string, Shown>, of: string, id: RecordId): Columns | undefined {
    const shown = touched.get(nameOf(of, id))
    return shown ? (shown.row ?? undefined) : this._server(of, id)
  }

  /** The record as the server has it: the columns of all lists that have it. */
  _server(of: string, id: RecordId): Columns | undefined {
    const name = nameOf(of, id)
    const rows: Columns[] = []
    for (const { _query: query, _indexes: indexes } of this._results._held(of)) {
      const kept = this.#kept.get(query)?.get(name)
      if (kept?.row && entitiesOf(query._shape as Shape).includes(of)) rows.push(kept.row)
      if (kept) continue
      for (const index of indexes) {
        const row = index._get(name)
        if (row) rows.push(row)
      }
    }
    return rows.length > 1 ? Object.freeze(Object.assign({}, ...rows)) : (rows[0] ?? this.#loose.get(name)?.row ?? undefined)
  }

  /** The shown records of an entity: those with all of a shape's columns, and new ones. */
  *_all(shape: Level): Generator<Columns> {
    const { of, columns, include, order } = shape
    const changed = this._changed({}, of)
    const own = columns.filter((column) => !include?.[column])
    const needed = [...own, ...readsOf(shape)._columns, ...(order?.keys.map(({ column, include = column }) => include) ?? [])]
    const freshestFirst = this._results._sources(of).flatMap(({ _indexes }) => _indexes).reverse()
    const seen = new Set(changed.keys())
    for (const index of freshestFirst) {
      const suffices = needed.every((column) => index._level.columns.includes(column))
      for (const name of index._names()) {
        if (seen.has(name)) continue
        seen.add(name)
        const row = suffices ? index._get(name) : this._server(of, parseName(name).id)
        if (row && (suffices || own.every((column) => column in row))) yield row
      }
    }
    for (const record of changed.values()) {
      const row = this._complete(shape, record)
      if (row) yield row
    }
  }

  _complete({ key, columns, include }: Level, record: Shown): Columns | null {
    const { of, id, row } = record
    return row && (columns.every((column) => column in row || include?.[column]) || !this._server(of, id)) ? keyedRow(key, record) : null
  }

  _written(): Iterable<Shown> {
    return this.#touched.values()
  }

  _first(name: string): string | undefined {
    return this.#first.get(name)
  }

  #entity(of: string): Entity {
    return cached(this.#entities, of, () => ({}))
  }

  /** Another object whenever a result or a write has changed the records of an entity. */
  _version(of: string): object {
    return this.#entity(of)
  }

  _changed(query: Listed, of: string): RecordSet {
    const select = (records: Iterable<[string, Shown]> = []) => new RecordSet([...records].filter(([, record]) => record.of === of))
    const entity = this.#entity(of)
    entity._changed ??= select(this.#touched)
    const { _standIns: standIns } = this._arrivals
    if (!this.#kept.has(query) && !standIns.size && !query._unvetted) return entity._changed
    const changed = select(this.#kept.get(query))
    for (const [name, record] of entity._changed) changed.set(name, afterWrite(changed.get(name), record))
    for (const [name, optimistic] of standIns) {
      if (this._results._indexesOf(query, of).some((index) => index._get(name))) changed.delete(optimistic)
      else if (changed.has(optimistic)) changed.set(name, { ...parseName(name), row: null })
    }
    if (query._unvetted) this.#keepRendered(query, of, changed)
    return changed
  }

  /** Lets a query show the rows that a server has rendered, and no record that may repeat one. */
  #keepRendered(query: Listed, of: string, changed: RecordSet): void {
    const indexes = this._results._indexesOf(query, of)
    for (const [name, { id }] of changed) {
      const isHiddenOnScreen = this.#touched.get(name)?._isHidden && indexes.some((index) => index._had(name))
      if (isHiddenOnScreen || [id].flat().some(isTemporary)) changed.delete(name)
    }
  }

  /** Replaces the entities whose results or optimistic rows differ from the last replay's. */
  #invalidate(): void {
    const inputs = new Map<string, unknown[]>([...this.#entities.keys()].map((of) => [of, []]))
    const add = (of: string, ...values: unknown[]) => cached(inputs, of, (): unknown[] => []).push(...values)
    this.#each(({ _shape, _list, _waiting, _withheld, _unvetted }) => {
      if (_shape && _list) for (const of of entitiesOf(_shape)) add(of, _shape, _list, _waiting, _withheld, _unvetted)
    })
    for (const [name, { of, row, _written, _pending }] of this.#touched) add(of, name, row, _written?.size, _pending)
    for (const name of this._arrivals._standIns.keys()) add(parseName(name).of, name)
    this._counts?._inputs(add)
    for (const [of, _inputs] of inputs) {
      const before = this.#entities.get(of)?._inputs
      if (!before || !sameRows(before, _inputs)) this.#entities.set(of, { _inputs })
    }
  }

  /** Whether anything that a query's rows depend on has changed since the last call. */
  #outdated(query: Listed, shape: Shape): boolean {
    const entities = entitiesOf(shape)
    // Only optimistic rows are completed from the results of other queries.
    const optimistic = this.#kept.has(query) || entities.some((of) => this._changed(query, of).size)
    // A subquery that the server does not describe may read any entity.
    const others = optimistic && hasOpaqueSubquery(shape) && this.#touched
    const inputs = [query._list, shape, !this.#touched.size, others, ...entities.flatMap((of) => [this.#lastNamed.get(of), optimistic && this.#entity(of)])]
    const before = this.#inputs.get(query) ?? []
    this.#inputs.set(query, inputs)
    return !sameRows(before, inputs)
  }

  /** What the server has said of any list of an entity. */
  _shapeOf(of: string): Shape | undefined {
    let shape: Shape | undefined
    this.#each((query) => {
      if (query._shape?.of === of) shape = query._shape
    })
    return shape
  }

  /** Takes a record that came without a list. A row of a list counts more. */
  _adopt(record: Shown): void {
    const name = nameOf(record.of, record.id)
    this.#loose.delete(name)
    keep(this.#loose, name, freeze(record))
    this.#entities.delete(record.of)
  }

  get _hasLoose(): boolean {
    return this.#loose.size > 0
  }

  /** Applies news to the records that are held outside of results. */
  _supersede(news: News): void {
    const correct = (records: Map<string, Shown> | undefined) => {
      for (const [name, record] of records ?? []) {
        const values = news.get(name)
        if (values === undefined || !record.row) continue
        const row = values && Object.freeze({ ...record.row, ...pick(values, Object.keys(record.row)) })
        if (row) records?.set(name, { ...record, row })
        else records?.delete(name)
        this.#entities.delete(record.of)
      }
    }
    correct(this.#loose)
    this.#each((query) => correct(this.#kept.get(query)))
  }

  /**
   * Runs a prediction over what touched has, and adds to it what it changes. Throws what the
   * prediction throws, and touched is as before then.
   */
  _apply(prediction: Prediction, touched: Map<string, Shown>, saw?: Saw['_records'][number][], beneath = touched): Map<string, Touch> {
    const mine = new Map<string, Touch>()
    const put = (of: string, id: RecordId, row: Columns | null, columns?: readonly string[], before?: Columns) => {
      const name = nameOf(of, id)
      const known = mine.get(name)
      const whole = known ? !known._columns : !columns
      mine.set(name, {
        of,
        id,
        row: freeze(row),
        _columns: whole ? undefined : new Set([...(known?._columns ?? []), ...(columns ?? [])]),
        _written: whole || (known && !known._written) ? undefined : new Set([...(known?._written ?? []), ...(columns ?? [])]),
        _before: whole ? undefined : { ...before, ...known?._before },
      })
    }
    const tx: StoreTx = {
      now: new Date(prediction._at + this._ahead).toISOString(),
      get: (of, id) => {
        const name = nameOf(of, id)
        const known = mine.get(name)
        if (known) return (known.row ?? undefined) as never
        const row = this.#read(touched.has(name) ? touched : beneath, of, id)
        saw?.push({ of, id, row })
        return row as never
      },
      insert(of, id, row) {
        if (!tx.get(of, id)) return put(of, id, row)
        // One that is there already keeps what it has, but other lists may still lack it.
        tx.update(of, id, row)
        const name = nameOf(of, id)
        mine.set(name, { ...(mine.get(name) as Touch), _written: undefined })
      },
      update(of, id, change) {
        const row = tx.get(of, id)
        if (!row) return
        const given = (typeof change === 'function' ? change(row as never) : change) as Columns
        const next = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
        put(of, id, { ...row, ...next }, Object.keys(next), Object.fromEntries(Object.keys(next).map((column) => [column, row[column]])))
      },
      delete: (of, id) => put(of, id, null),
      _written() {
        // It may now depend on any record, so each replay runs it.
        prediction._saw = undefined
        return [mine, beneath]
      },
    }
    prediction._run(tx)
    addWrites(touched, mine, !!prediction._marks)
    return mine
  }

  /** Runs a prediction over what is shown, which stays as it is. Its changes go to `scratch`. */
  _preview(
    prediction: Prediction,
    scratch = new Map<string, Shown>(),
    read?: Saw['_records'][number][],
  ): Map<string, Touch> {
    return this._apply(prediction, scratch, read, this.#touched)
  }

  /** Applies what a prediction changed to records at once. Lists follow with the next replay. */
  _append({ _touched: touched }: Prediction): void {
    for (const [name, touch] of touched) {
      this.#touched.set(name, afterWrite(this.#touched.get(name), touch))
      this.#entities.delete(touch.of)
    }
  }

  /** The database has given a record its key. */
  _name(of: string, temporary: string, id: RecordId): void {
    keep(this.#real, temporary, id, this.#mostPending)
    keep(this.#first, nameOf(of, id), temporary, this.#mostPending)
    this.#lastNamed.set(of, temporary)
    this.#world = []
  }

  /** A response has named a record, so its row is no duplicate of one that waits for its key. */
  _own(name: string): void {
    this._arrivals._own(name, this.#mostPending)
  }

  /** The real key in the place of a temporary one, or the same. */
  readonly _keyOf = <T>(id: T): T | RecordId => this.#real.get(id as string) ?? id

  /**
   * Shows predictions, in their order, over the newest rows of the server. Once they have run,
   * `unnamed` gives the records that they have made and the database has not named yet.
   */
  _replay(predictions: readonly Prediction[], unnamed: () => readonly Unnamed[] = () => []): void {
    this._results._unchanging(() => this.#replay(predictions, unnamed))
  }

  #replay(predictions: readonly Prediction[], unnamed: () => readonly Unnamed[]): void {
    const touched = new Map<string, Shown>()
    const world: unknown[] = [this._ahead]
    this.#each(({ _shape }) => {
      if (_shape) world.push(_shape)
    })
    if (!sameRows(world, this.#world)) this.#world = world
    for (const prediction of predictions) {
      const { _run, _saw: saw } = prediction
      if (saw?._run === _run && saw._world === this.#world && saw._records.every(({ of, id, row }) => unchanged(this.#read(touched, of, id), row))) {
        addWrites(touched, prediction._touched, !!prediction._marks)
        continue
      }
      const records: Saw['_records'][number][] = []
      prediction._saw = { _run, _world: this.#world, _records: records }
      try {
        prediction._touched = this._apply(prediction, touched, records)
      } catch {
        prediction._touched = new Map()
      }
    }
    this.#mostPending = Math.max(this.#mostPending, touched.size)
    this._arrivals._hide(touched, unnamed(), (of, id) => this._server(of, id))
    this.#touched = touched
    this._counts?._follow(predictions)
    this.#invalidate()
    this.#each((query) => {
      // Such as the windows that a paginated query has left, until they are garbage collected.
      if (query._list && query._unused?.()) query._catchUp ??= () => this.#render(query)
      else if (query._list) this.#render(query)
    })
  }

  #render(query: Listed): void {
    query._catchUp = undefined
    const { _list: list, _shown: shown } = query
    if (!query._show || !list) return
    const computed = this.#compute(query, list)
    if (!computed) return
    let rows = computed
    // The rows that have just arrived or been written usually show a difference without a search.
    const telling = this.#lists.get(query)?._telling ?? []
    const isSame = (others: readonly WireRow[]) => telling.every((at) => rows[at] === others[at]) && sameRows(rows, others)
    if (shown && isSame(shown)) rows = shown
    if (isSame(list._rows)) {
      // The array stays the same object when the server confirms what it showed.
      if (rows === shown) list._rows = shown
      rows = list._rows
    }
    // While there are writes, newer rows of the server must wait for the next replay.
    const next = rows === list._rows && !this.#touched.size ? undefined : Object.freeze(rows)
    if (next === shown) return
    query._shown = next
    query._show()
  }

  /** The rows to show. Undefined if writes do not reach the query, or if nothing has changed. */
  #compute(query: Listed, list: List): readonly WireRow[] | undefined {
    const { _shape: shape, _origin: origin, _shown: shown = [] } = query
    if (shape) return this.#outdated(query, shape) ? this.#rowsOf(query, list, shape) : undefined
    // A denial or a deployment may have taken the totals away from rows that followed writes.
    if (!origin?.totals || !this._counts) return query._shown && list._rows
    // A result that has been emptied says nothing about its groups.
    const isEmptied = list._epoch === CORRECTED || list._epoch === WITHDRAWN
    return isEmptied ? list._rows : this._counts._totals(origin.totals, list._rows, shown)
  }

  #rowsOf(query: Listed, list: List, shape: Shape): readonly WireRow[] {
    const view = new View(this, query, shape)
    const lists = cached(this.#lists, query, () => new ListRows())
    const top = () => this._results._indexesOf(query, shape.of)[0] as LevelIndex
    const rows = lists._over(view, shape, list, top)
    const entities = entitiesOf(shape)
    const names = entities.map((of) => this.#lastNamed.get(of))
    const joins = shape.include
      ? names.some(Boolean) || entities.some((of) => view._changed(of).size)
      : [...view._changed(shape.of).values()].some(({ _pending }) => _pending)
    if (this.#lastNamed.has(shape.of)) {
      const index = top()
      for (const [name, temporary] of this.#first) {
        const row = index._get(name)
        if (row) firstKeys.set(row, temporary)
      }
    }
    if (!joins) return rows
    const affectsIncludes = Object.values(shape.include ?? {}).some((include) => {
      if ('of' in include) return entitiesOf(include).some((of) => this.#lastNamed.has(of) || view._changed(of).size)
      return this._counts && include.counted && view._changed(include.counted.of).size
    })
    return affectsIncludes ? lists._join(view, shape, rows, top(), names) : lists._joinWritten(view, shape, rows, top())
  }

  /** Rows that no query has as its result, with their includes. */
  _join(query: Listed, shape: Shape, rows: readonly WireRow[]): WireRow[] {
    const view = new View(this, query, shape)
    return rows.map((row) => join(view, shape, row, undefined))
  }

  /** Whether all lists show what the last replay has made, whatever has come since. */
  _stands(): boolean {
    let stands = true
    this.#each(({ _list, _shape, _origin, _shown, _unused }) => {
      const followsWrites = _shape ?? (this._counts && _origin?.totals)
      if (_list && followsWrites && !_shown && !_unused?.()) stands = false
    })
    return stands
  }

  /** A write is over: the lists have it. Those that do not follow the server go on showing it. */
  _over({ _touched: touched }: Prediction): void {
    if (!touched.size) return
    for (const [name, { of }] of touched) {
      this._arrivals._own(name, this.#mostPending)
      this.#entities.delete(of)
    }
    this.#each((query) => {
      if (!query._list) return
      const kept = this.#kept.get(query) ?? new Map<string, Shown>()
      for (const [name, touch] of touched) {
        if (query._waiting) keep(kept, name, afterWrite(kept.get(name), touch), this.#mostPending)
        // Its own row is newer.
        else kept.delete(name)
      }
      if (kept.size) this.#kept.set(query, kept)
    })
  }

  /**
   * Whether a list that follows the server again still shows what it did not have. With `done` it
   * has all of that now.
   */
  _keeps(done = false): boolean {
    let keeps = false
    this.#each((query) => {
      if (query._waiting || !this.#kept.has(query)) return
      keeps = true
      if (done) this.#kept.delete(query)
    })
    if (done) this.#entities.clear()
    return keeps
  }

  /** Another user has come. */
  _clear(): void {
    this.#touched = new Map()
    this._arrivals._clear()
    this._results._clear()
    this.#loose.clear()
    this.#entities.clear()
    this.#each((query) => this._drop(query))
  }

  /** Forgets all that was derived from a query's result. */
  _drop(query: Listed): void {
    this.#kept.delete(query)
    this.#lists.delete(query)
    this.#inputs.delete(query)
    this._results._drop(query)
    query._shown = undefined
  }
}

function addWrites(records: Map<string, Shown>, touches: ReadonlyMap<string, Touch>, pending: boolean): void {
  for (const [name, touch] of touches) records.set(name, afterWrite(records.get(name), touch, pending))
}
