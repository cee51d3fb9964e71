import { freeze } from '../held/freeze.js'
import { match, type Order } from '../match/index.js'
import { canonical } from '../query/checksum.js'
import { includedIn } from '../query/included.js'
import type { List } from '../query/list.js'
import type { Shape, WireRow } from '../socket/frames.js'
import { guessMatch, guessOrder, search } from './guess.js'
import { entitiesOf, join, type Level, type Records, same, sameRows } from './join.js'
import { firstKeys, isTemporary, keep, nameOf, nameOfKey } from '../write/keys.js'
import { collectLinks } from './links.js'
import { cached, keyColumns, keyedRow, RecordSet, type Shown } from './record-set.js'
import type { Columns, RecordId, Tx } from '../write/tx.js'

export type { Shown }

/** A live query, as far as predictions need it. */
export interface Listed {
  readonly _shape?: Shape | undefined
  /** What the server says. */
  readonly _list?: List | undefined
  /** It does not follow the server now. */
  readonly _waiting?: boolean
  /** What is shown instead of the server's rows. */
  _shown?: readonly WireRow[] | undefined
  /** It shows something else now. */
  _show?(): void
  /** It has no listeners, and does not follow the server. */
  _unused?(): boolean
  /** Set while `_shown` is out of date because the query is not in use. */
  _catchUp?: (() => void) | undefined
}

/** A write whose effect is shown before the lists have it. */
export interface Prediction {
  /** Changes the records. One that throws changes nothing. */
  _run(tx: Tx): void
  /** When the user did it. */
  readonly _at: number
  /** What it changed when it was run last: for each record the columns. */
  _touched: Map<string, Touch>
  /** What that depended on. */
  _saw?: Saw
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

/** A new record that waits for its key. */
export interface Unnamed {
  readonly of: string
  /** Once its write was sent: the supplied values, by which its row is recognized. */
  readonly _sent?: readonly (readonly [column: string, value: unknown])[]
}

/** What is derived from the records of an entity. It is replaced when any of them changes. */
interface Entity {
  /** The results and optimistic rows that it was derived from. */
  _inputs?: readonly unknown[]
  _changed?: RecordSet
  _known?: RecordSet
  _implied?: RecordSet
  /** The server's rows that have been looked up, by name. */
  _stored?: Map<string, Columns | null>
}

/** Finds a record's row in one result. */
type Lookup = (name: string, key: string) => Columns | null | undefined

// As long as a new row may wait for the answer that says whether it is one of this page.
const NAMING_MS = 250

export const equal = (a: Columns, b: Columns) => {
  const columns = Object.keys(a)
  return columns.length === Object.keys(b).length && columns.every((column) => column in b && same(a[column], b[column]))
}

/**
 * The records that a page shows: the server's rows, and the predictions replayed over them.
 *
 * # What is shown
 * For each record that a prediction touches, each list of its entity decides anew whether it shows
 * it, and where, as the database would. What cannot be decided here is guessed until the server
 * responds. All other rows are those of the server.
 *
 * # The end of a full list
 * Behind its last row there may be others that the page does not know. A row that would stand there
 * is left out, so the list may lack its last row until the server sends it.
 */
export class Store {
  readonly #each: (call: (query: Listed) => void) => void
  readonly #refresh: () => void
  /** Milliseconds by which the server's clock is ahead. */
  _ahead = 0
  /** Another object when shapes, names or the clock are others. */
  #world: readonly unknown[] = []
  /** The real keys of the newest records, by the temporary ones, and these by name. */
  readonly #real = new Map<string, RecordId>()
  readonly #first = new Map<string, string>()
  /**
   * New rows that may be what this page has just made, by name: they are not shown before that is
   * known, or until a time.
   */
  readonly #unsure = new Map<string, { readonly _until: number } & Shown>()
  /** The newest records that this page is known to have written: they are never held back. */
  readonly #own = new Map<string, true>()
  readonly #seen = new WeakMap<Listed, ReadonlyMap<string, number>>()
  readonly #seenIncluded = new WeakMap<Listed, ReadonlyMap<string, unknown> | undefined>()
  /** Records that came without a list. */
  readonly #loose = new Map<string, Shown>()
  #touched = new Map<string, Shown>()
  /** What lists that do not follow the server show of writes that are over. */
  readonly #kept = new WeakMap<Listed, Map<string, Shown>>()
  /** The rows of each list that are not the server's, by the text of their key. */
  readonly #made = new WeakMap<Listed, Map<string, WireRow>>()
  readonly #indices = new WeakMap<List, ReadonlyMap<string, number>>()
  readonly #entities = new Map<string, Entity>()
  /** The temporary key that was replaced last, by entity. */
  readonly #lastNamed = new Map<string, string>()
  /** By entity. Only set during a replay, when no result changes. */
  #lookups: Map<string, Lookup[]> | undefined
  /** What each query's rows were computed from. */
  readonly #inputs = new WeakMap<Listed, readonly unknown[]>()

  /** `refresh` is called when something has to be shown that was left out. */
  constructor(each: (call: (query: Listed) => void) => void, refresh = () => {}) {
    this.#each = each
    this.#refresh = refresh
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
    const key = canonical(id)
    const name = nameOfKey(of, key)
    const rows: Columns[] = []
    const lookups = this.#lookups ? cached(this.#lookups, of, () => this.#lookupsOf(of)) : this.#lookupsOf(of)
    for (const lookup of lookups) {
      const row = lookup(name, key)
      if (row) rows.push(row)
    }
    return rows.length > 1 ? Object.freeze(Object.assign({}, ...rows)) : (rows[0] ?? this.#loose.get(name)?.row ?? undefined)
  }

  /** One for each result that may have records of an entity. Later ones take precedence. */
  #lookupsOf(of: string): Lookup[] {
    const lookups: Lookup[] = []
    this.#each((query) => {
      const { _shape: shape, _list: list, _waiting: waiting } = query
      if (!list || !shape || !entitiesOf(shape).includes(of)) return
      const kept = this.#kept.get(query)
      const index = shape.of === of ? this.#index(list) : undefined
      const included = includedIn(list, shape)
      // What follows the server counts more.
      lookups[waiting ? 'unshift' : 'push']((name, key) => {
        const own = kept?.get(name)
        if (own) return own.row
        const at = index?.get(key)
        return at === undefined ? included?.get(name)?.row : list._rows[at]
      })
    })
    return lookups
  }

  /** The shown records of an entity: those with all of a shape's columns, and new ones. */
  _all(shape: Level): Columns[] {
    return [...this.#known(shape.of).values()].map((record) => this.#complete(shape, record)).filter((row) => row !== null)
  }

  #complete({ key, columns, include }: Level, record: Shown): Columns | null {
    const { of, id, row } = record
    return row && (columns.every((column) => column in row || include?.[column]) || !this._server(of, id)) ? keyedRow(key, record) : null
  }

  #entity(of: string): Entity {
    return cached(this.#entities, of, () => ({}))
  }

  /** The records of an entity that any query or write has. */
  #known(of: string): RecordSet {
    const entity = this.#entity(of)
    if (entity._known) return entity._known
    const known = (entity._known = new RecordSet())
    const add = (name: string, id: RecordId) => cached(known, name, () => ({ of, id, row: this._get(of, id) ?? null }))
    this.#each(({ _shape, _list }) => {
      if (!_list || !_shape || !entitiesOf(_shape).includes(of)) return
      if (_shape.of === of) for (const { _key } of _list._entries) add(nameOfKey(of, _key), JSON.parse(_key) as RecordId)
      for (const [name, record] of includedIn(_list, _shape) ?? []) if (record.of === of) add(name, record.id as RecordId)
    })
    for (const [name, record] of this.#changed({}, of)) known.set(name, record)
    return known
  }

  #implied(of: string): RecordSet {
    const entity = this.#entity(of)
    if (entity._implied) return entity._implied
    const links = (entity._implied = new RecordSet())
    this.#each(({ _shape, _list }) => {
      if (_list && _shape && entitiesOf(_shape).includes(of)) collectLinks(links, of, _shape, _list._rows)
    })
    return links
  }

  /** The records of an entity that a query shows in place of the server's. */
  #changed(query: Listed, of: string): RecordSet {
    const select = (records: Iterable<[string, Shown]> = []) => [...records].filter(([, record]) => record.of === of)
    const changed = (this.#entity(of)._changed ??= new RecordSet(select(this.#touched)))
    const kept = select(this.#kept.get(query))
    return kept.length ? new RecordSet([...kept, ...changed]) : changed
  }

  /** Replaces the entities whose results or optimistic rows differ from the last replay's. */
  #invalidate(): void {
    const inputs = new Map<string, unknown[]>([...this.#entities.keys()].map((of) => [of, []]))
    const add = (of: string, ...values: unknown[]) => cached(inputs, of, (): unknown[] => []).push(...values)
    this.#each(({ _shape, _list, _waiting }) => {
      if (_shape && _list) for (const of of entitiesOf(_shape)) add(of, _shape, _list, _waiting)
    })
    for (const [name, { of, row }] of this.#touched) add(of, name, row)
    for (const [of, _inputs] of inputs) {
      const before = this.#entities.get(of)?._inputs
      if (!before || !sameRows(before, _inputs)) this.#entities.set(of, { _inputs })
    }
  }

  /** Whether anything that a query's rows depend on has changed since the last call. */
  #outdated(query: Listed, shape: Shape): boolean {
    const entities = entitiesOf(shape)
    // Only optimistic rows are completed from the results of other queries.
    const optimistic = this.#kept.has(query) || entities.some((of) => this.#changed(query, of).size)
    const inputs = [query._list, shape, !this.#touched.size, ...entities.flatMap((of) => [this.#lastNamed.get(of), optimistic && this.#entity(of)])]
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
        _before: whole ? undefined : { ...before, ...known?._before },
      })
    }
    const tx: Tx = {
      now: new Date(prediction._at + this._ahead).toISOString(),
      get: (of, id) => {
        const name = nameOf(of, id)
        const known = mine.get(name)
        if (known) return (known.row ?? undefined) as never
        const row = this.#read(touched.has(name) ? touched : beneath, of, id)
        saw?.push({ of, id, row })
        return row as never
      },
      // One that is there already keeps what it has.
      insert: (of, id, row) => (tx.get(of, id) ? tx.update(of, id, row) : put(of, id, row)),
      update(of, id, change) {
        const row = tx.get(of, id)
        if (!row) return
        const next = (typeof change === 'function' ? change(row as never) : change) as Columns
        put(of, id, { ...row, ...next }, Object.keys(next), Object.fromEntries(Object.keys(next).map((column) => [column, row[column]])))
      },
      delete: (of, id) => put(of, id, null),
    }
    prediction._run(tx)
    for (const [name, { of, id, row }] of mine) touched.set(name, { of, id, row })
    return mine
  }

  /** Runs a prediction over what is shown, which stays as it is. Its changes go to `scratch`. */
  _preview(prediction: Prediction, scratch = new Map<string, Shown>()): Map<string, Touch> {
    return this._apply(prediction, scratch, undefined, this.#touched)
  }

  /** Applies what a prediction changed to records at once. Lists follow with the next replay. */
  _append({ _touched: touched }: Prediction): void {
    for (const [name, touch] of touched) {
      this.#touched.set(name, touch)
      this.#entities.delete(touch.of)
    }
  }

  /** The database has given a record its key. */
  _name(of: string, temporary: string, id: RecordId): void {
    keep(this.#real, temporary, id)
    keep(this.#first, nameOf(of, id), temporary)
    this.#lastNamed.set(of, temporary)
    this.#world = []
  }

  /** The real key in the place of a temporary one, or the same. */
  readonly _keyOf = <T>(id: T): T | RecordId => this.#real.get(id as string) ?? id

  /**
   * Shows predictions, in their order, over the newest rows of the server. `unnamed` has the
   * records that this page has made and the database has not named yet.
   */
  _replay(predictions: readonly Prediction[], unnamed: readonly Unnamed[] = []): void {
    this.#lookups = new Map()
    try {
      this.#replay(predictions, unnamed)
    } finally {
      this.#lookups = undefined
    }
  }

  #replay(predictions: readonly Prediction[], unnamed: readonly Unnamed[]): void {
    const touched = new Map<string, Shown>()
    const world: unknown[] = [this._ahead]
    this.#each(({ _shape }) => world.push(_shape))
    if (world.length !== this.#world.length || world.some((one, i) => one !== this.#world[i])) this.#world = world
    for (const prediction of predictions) {
      const { _run, _saw: saw } = prediction
      if (saw?._run === _run && saw._world === this.#world && saw._records.every(({ of, id, row }) => unchanged(this.#read(touched, of, id), row))) {
        for (const [name, touch] of prediction._touched) touched.set(name, touch)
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
    this.#doubt(new Set(unnamed.map(({ of }) => of)))
    this.#holdBack(touched, unnamed)
    this.#touched = touched
    this.#invalidate()
    this.#each((query) => {
      // Such as the windows that a paginated query has left, until they are garbage collected.
      if (query._list && query._unused?.()) query._catchUp ??= () => this.#render(query)
      else if (query._list) this.#render(query)
    })
  }

  #render(query: Listed): void {
    query._catchUp = undefined
    if (!query._show || !query._list || !query._shape || !this.#outdated(query, query._shape)) return
    // Not what comes before the next replay.
    let rows = this.#over(query, query._list, query._shape) ?? (this.#touched.size ? query._list._rows : undefined)
    if (query._shape.include && (rows || this.#first.size || this.#kept.has(query))) {
      const joined = this._join(query, query._shape, rows ?? query._list._rows)
      if (!sameRows(joined, rows ?? query._list._rows)) rows = query._shown && sameRows(joined, query._shown) ? query._shown : Object.freeze(joined)
    }
    if (rows === query._shown) return
    query._shown = rows
    query._show()
  }

  /** Rows with the predictions in their includes. */
  _join(query: Listed, shape: Shape, rows: readonly WireRow[]): WireRow[] {
    const changed = new Map<string, RecordSet>()
    const records: Records = {
      _changed: (of) => cached(changed, of, () => this.#changed(query, of)),
      _known: (of) => this.#known(of),
      _implied: (of) => this.#implied(of),
      _server: (of, id) => this._server(of, id),
      _complete: (level, record) => this.#complete(level, record),
      _first: (name) => this.#first.get(name),
    }
    return rows.map((row) => join(records, shape, shape.params, row))
  }

  /** Whether all lists show what the last replay has made, whatever has come since. */
  _stands(): boolean {
    let stands = true
    this.#each(({ _list, _shape, _shown, _unused }) => {
      if (_list && _shape && !_shown && !_unused?.()) stands = false
    })
    return stands
  }

  /** A write is over: the lists have it. Those that do not follow the server go on showing it. */
  _over({ _touched: touched }: Prediction): void {
    if (!touched.size) return
    for (const [name, { of }] of touched) {
      keep(this.#own, name, true)
      this.#entities.delete(of)
    }
    this.#each((query) => {
      if (!query._list) return
      const kept = this.#kept.get(query) ?? new Map<string, Shown>()
      for (const [name, touch] of touched) {
        if (query._waiting) keep(kept, name, touch)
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
    this.#unsure.clear()
    this.#loose.clear()
    this.#entities.clear()
    this.#each((query) => {
      this.#kept.delete(query)
      this.#made.delete(query)
      this.#inputs.delete(query)
      // Channels are among them.
      if ('drifts' in query) query._shown = undefined
    })
  }

  /**
   * Hides new rows that may be duplicates of optimistic ones: all for a moment, and one with the
   * same values until the response comes.
   */
  #holdBack(touched: Map<string, Shown>, unnamed: readonly Unnamed[]): void {
    const sent = unnamed.filter(({ _sent }) => _sent)
    for (const [name, { of, id, _until }] of this.#unsure) {
      if (touched.has(name) || this.#own.has(name)) continue
      const row = this._server(of, id) ?? {}
      const twin = sent.findIndex((one) => one.of === of && one._sent?.every(([column, value]) => !(column in row) || row[column] === value))
      if (twin >= 0) sent.splice(twin, 1)
      if (twin >= 0 || Date.now() < _until) touched.set(name, { of, id, row: null })
    }
  }

  /** Notes the rows that have come since the page has made a record without a key. */
  #doubt(naming: ReadonlySet<string>): void {
    for (const [name, { of }] of this.#unsure) if (!naming.has(of)) this.#unsure.delete(name)
    const { size } = this.#unsure
    this.#each((query) => {
      const { _shape: { of = '', key: columns = [] } = {}, _list: list } = query
      const included = naming.size ? includedIn(list, query._shape) : undefined
      const known = included && (this.#seenIncluded.get(query) ?? included)
      this.#seenIncluded.set(query, known)
      for (const [name, { of, id }] of (known !== included && included) || []) {
        if (naming.has(of) && !known?.has(name) && !this.#unsure.has(name)) this.#unsure.set(name, { of, id: id as RecordId, row: null, _until: Date.now() + NAMING_MS })
      }
      if (!list || !naming.has(of)) {
        this.#seen.delete(query)
        return
      }
      const index = this.#index(list)
      const seen = this.#seen.get(query) ?? index
      if (seen === index) return void this.#seen.set(query, index)
      for (const [key, at] of index) {
        const name = nameOfKey(of, key)
        if (seen.has(key) || this.#unsure.has(name)) continue
        const ids = columns.map((column) => list._rows[at]?.[column])
        this.#unsure.set(name, { of, id: (ids.length > 1 ? ids : ids[0]) as RecordId, row: null, _until: Date.now() + NAMING_MS })
      }
    })
    if (this.#unsure.size > size) setTimeout(this.#refresh, NAMING_MS)
  }

  #index(list: List): ReadonlyMap<string, number> {
    let index = this.#indices.get(list)
    if (!index) this.#indices.set(list, (index = new Map(list._entries.map(({ _key }, i) => [_key, i]))))
    return index
  }

  /** The rows that a list shows; undefined if they are those of the server. */
  #over(query: Listed, list: List, shape: Shape): readonly WireRow[] | undefined {
    const { _shown: shown } = query
    const records = this.#changed(query, shape.of)
    const before = this.#made.get(query)
    if (!records.size && !before && !this.#first.size) return
    const index = this.#index(list)
    const prefix = nameOfKey(shape.of, '')
    for (const [name, temporary] of this.#first) {
      const row = name.startsWith(prefix) && list._rows[index.get(name.slice(prefix.length)) ?? -1]
      if (row) firstKeys.set(row, temporary)
    }
    if (!records.size && !before) return

    // Rows that the server has sent as they were shown stay the same objects.
    if (before) {
      let confirmed = false
      for (const [key, row] of before) {
        const entry = list._entries[index.get(key) ?? -1]
        if (entry && entry._row !== row && equal(entry._row, row)) {
          entry._row = row
          confirmed = true
        }
      }
      if (confirmed) list._rows = Object.freeze(list._entries.map(({ _row }) => _row))
    }

    const made = new Map<string, WireRow>()
    const stored = (this.#entity(shape.of)._stored ??= new Map())
    const rows = [...list._rows]
    const moves: (readonly [old: WireRow | undefined, next: WireRow | undefined])[] = []
    for (const [name, record] of records) {
      const { id, row } = record
      const key = name.slice(prefix.length)
      const at = index.get(key)
      const old = at === undefined ? undefined : list._rows[at]
      const next = row && shows(shape, keyedRow(shape.key, record) as Columns, old, () => cached(stored, name, () => this._server(shape.of, id) ?? null)) ? shaped(shape, id, row, old, before?.get(key)) : undefined
      if (next) {
        made.set(key, next)
        const first = isTemporary(id) ? id : this.#first.get(name)
        if (first) firstKeys.set(next, first)
      }
      if (old && next && !moved(shape.order, old, next)) rows[at as number] = next
      else if (old || next) moves.push([old, next])
    }
    const compare = guessOrder(shape.order)
    const edge = shape.limit && list._rows.length >= shape.limit ? list._rows.at(-1) : undefined
    for (const [old, next] of moves) {
      if (old) rows.splice(rows.indexOf(old), 1)
      const to = next ? search(rows, next, compare, edge) : -1
      if (next && to >= 0) rows.splice(to, 0, next)
    }
    if (shape.limit && rows.length > shape.limit) rows.length = shape.limit
    if (made.size) this.#made.set(query, made)
    else this.#made.delete(query)

    const is = (others: readonly WireRow[]) => rows.length === others.length && rows.every((row, i) => row === others[i])
    if (is(list._rows)) {
      if (shown && is(shown)) list._rows = shown
      return
    }
    return shown && is(shown) ? shown : Object.freeze(rows)
  }
}

const unchanged = (a: Columns | undefined, b: Columns | undefined) => a === b || (!!a && !!b && equal(a, b))

/**
 * Whether a list shows a record. Where only the server can tell, a row that is there stays, and
 * another enters if it is new, or if the write has changed what kept it out.
 */
function shows(shape: Shape, row: Columns, old: WireRow | undefined, stored: () => Columns | null): boolean {
  const truth = shape.where ? match(shape.where, shape.params, row) : true
  if (truth !== undefined && !(truth && shape.policy)) return !!truth
  if (old) return true
  const may = (row: Columns) => [true, undefined].includes(guessMatch(shape, row) as boolean)
  const before = stored()
  return may(row) && !(before && may(before))
}

/** What the rows that are shown were made of. */
const sources = /* @__PURE__ */ new WeakMap<WireRow, { readonly row: Columns; readonly shape: Shape; readonly old: WireRow | undefined }>()

/** The row of a record in a list, as the same object while it does not change. */
function shaped(shape: Shape, id: RecordId, row: Columns, old: WireRow | undefined, before: WireRow | undefined): WireRow {
  const source = before && sources.get(before)
  if (source?.row === row && source.shape === shape && (!shape.include || source.old === old)) return before as WireRow
  const { columns, key } = shape
  const all: Record<string, unknown> = { ...row, ...keyColumns(key, id) }
  // Another query may include something else under the same name.
  for (const member in shape.include) {
    if (old) all[member] = old[member]
    else delete all[member]
  }
  const next = Object.fromEntries(columns.filter((column) => column in all).map((column) => [column, all[column]]))
  const made = [old, before].find((one) => one && equal(one, next)) ?? Object.freeze(next)
  sources.set(made, { row, shape, old: shape.include && old })
  return made
}

const moved = (order: Order | undefined, old: WireRow, next: WireRow) => !!order?.keys.some(({ column }) => !same(old[column], next[column]))
