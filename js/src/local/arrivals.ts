import type { Columns, RecordId } from '../definitions/tx.js'
import { keep, nameOf, parseName } from '../mutation/keys.js'
import { createTimer } from '../util/timer.js'
import { type LevelIndex, nameIn } from './level-index.js'
import type { Shown } from './record-set.js'
import { isEmptied, isLive, type Listed, type Results } from './results.js'
import { loose, looseKey } from './spelling.js'

/** A new record that waits for its key. */
export interface Unnamed extends Shown {
  readonly row: Columns
  /** The columns that the input supplies, by which its row is recognized once its write is sent. */
  readonly _supplied: readonly string[]
  readonly _isSent: boolean
  /** The names of older rows with these values, if they are known. */
  readonly _lookalikes: readonly string[] | undefined
  /** An attempt has failed, perhaps without reaching the server. */
  readonly _hasFailed?: boolean
  /** The server says which row is its own, so its values decide only until then. */
  readonly _isExact?: boolean
  /** It is not shown yet, because its row may be. */
  readonly _isWithheld?: boolean
  /** Many lookups have missed its write, so a row with other values is hardly its own. */
  readonly _isStuck?: boolean
}

/** What is needed here of `lookups.ts`. */
interface Questions {
  readonly _next: number
  readonly _connection: { readonly connected: boolean }
  readonly _due: number
  _doubt(): void
  _awaits(question?: number): boolean
}

/** Whether a row has a record's values, as far as it has the columns. */
export function resembles(record: Unnamed, row: Columns): boolean {
  return record._supplied.every((column) => !(column in row) || loose(row[column]) === loose(record.row[column]))
}

/** The names of the server's rows with a record's values. Undefined if no result shows those. */
export function rowsLike(results: Results, { of, row, _supplied: columns }: Unnamed): string[] | undefined {
  const indexes = results
    ._sources(of)
    .flatMap(({ _indexes }) => _indexes)
    .filter(({ _level }) => columns.every((column) => _level.columns.includes(column)))
  if (!columns.length || !indexes.length) return undefined
  const values = looseKey(row, columns)
  return indexes.flatMap((index) => [...index._having(columns, values, looseKey)])
}

const entitiesIn = (records: readonly Unnamed[]) => new Set(records.map(({ of }) => of))

const byFallingKey = ([a]: [string, unknown], [b]: [string, unknown]) => b.length - a.length || (a < b ? 1 : -1)

/** How long any new row waits for the response that says whether this page has made it. */
const NAMING_MS = 250
/** How long it waits for a lookup, and with `instant` while a sent insert has no equal row. */
export const REWRITTEN_MS = 5000

/**
 * A row of the server that may be that of a waiting insert. Once it is taken for another row, it is
 * never a candidate again, so a row that has been on the screen is never hidden.
 *
 * - `hidden`: the optimistic row is shown in its place.
 * - `standIn`: the results that have it show it in place of the optimistic row.
 */
interface Candidate {
  readonly _state: 'hidden' | 'standIn'
  readonly _at: number
  /** The number of the first lookup after it has arrived. */
  readonly _question?: number | undefined
}

/**
 * Prevents duplicates. The row of an insert can arrive before the response that has its key, and
 * would then be shown beside its own optimistic row.
 *
 * New rows of the entity therefore wait for the response, or for a lookup to account for them.
 * Where the server cannot tell, or not in time, a row is recognized by its values. Of two rows that
 * may be the same, the one that the page has shown first stays, and the other waits.
 */
export class Arrivals {
  /** How long a row with other values waits while no lookup can decide it. */
  _patienceMs = NAMING_MS
  /** The names of the candidates that a timer or a lookup is about to decide. */
  readonly _awaited = new Set<string>()
  /** The names of the optimistic records that rows stand in for, by the names of the rows. */
  readonly _standIns = new Map<string, string>()
  _lookups: Questions | undefined
  readonly #results: Results
  readonly #refresh: () => void
  readonly #timer = createTimer()
  /** The rows that have arrived while a record of their entity waits for its key, by name. */
  readonly #arrived = new Map<string, Candidate>()
  /** The equal rows in results that began after the write was sent. They may be of any age. */
  readonly #found = new Map<string, Candidate>()
  /** The names of all present and former candidates. */
  readonly #seen = new Set<string>()
  /** The newest records that this page is known to have written. They are never hidden. */
  readonly #own = new Map<string, true>()
  /** The entities whose records wait for a key, and those of them that a lookup will name. */
  #entities = new Set<string>()
  #exact = new Set<string>()
  #watched = new Map<LevelIndex, Listed>()
  /** Those that were watched before any waiting write was sent. They had only older rows then. */
  #early: readonly LevelIndex[] = []

  /** `refresh` is called when a hidden row may be shown. */
  constructor(results: Results, refresh: () => void) {
    this.#results = results
    this.#refresh = refresh
  }

  _own(name: string, pending: number): void {
    keep(this.#own, name, true, pending)
    this.#dismiss(name)
  }

  /**
   * Adds deletions to `touched` for the new rows that may be duplicates. All wait for a limited
   * time, and one with the same values for the response. A lookup ends both waits.
   */
  _hide(
    touched: Map<string, Shown>,
    unnamed: readonly Unnamed[],
    stored: (of: string, id: RecordId) => Columns | undefined,
  ): void {
    const guessed = entitiesIn(unnamed.filter(({ _isExact }) => !_isExact))
    this.#follow(entitiesIn(unnamed))
    this.#exact = entitiesIn(unnamed.filter(({ _isExact }) => _isExact))
    this._note()
    for (const { of, id, _isWithheld } of unnamed) if (_isWithheld) touched.delete(nameOf(of, id))
    if (!unnamed.some(({ _isSent }) => _isSent)) this.#early = [...this.#watched.keys()]
    const sent = new Set(unnamed.filter(({ _isSent, _isWithheld }) => _isSent && !_isWithheld))
    for (const record of sent) this.#find(record, touched)
    this._standIns.clear()
    this._awaited.clear()
    const patienceMs = this._patienceMs
    const isConnected = this._lookups?._connection.connected
    const lookupMs = isConnected ? REWRITTEN_MS : patienceMs
    const now = Date.now()
    let nextMs = Infinity
    // Generated keys mostly rise, so of several equal rows the last is taken for the new one.
    for (const [name, candidate] of [...this.#arrived, ...[...this.#found].sort(byFallingKey)]) {
      const { _state: state, _at: at, _question: question } = candidate
      if (state === 'hidden' && touched.has(name)) continue
      const { of, id } = parseName(name)
      const isAsked = this.#exact.has(of) && !this.#isVetted(name) && this._lookups?._awaits(question)
      const isOlder = (one: Unnamed) =>
        one._lookalikes?.includes(name) || (this.#found.has(name) && this.#isShownWithout(one, name))
      let waitMs = isAsked && state === 'hidden' ? at + lookupMs - now : 0
      let twin: Unnamed | undefined
      if (waitMs <= 0 && (isAsked || guessed.has(of))) {
        const row = stored(of, id) ?? {}
        const possible = [...sent].filter((one) => one.of === of && (isAsked || !one._isExact) && !isOlder(one))
        twin = possible.find((one) => resembles(one, row))
        if (state === 'hidden')
          waitMs = at + (possible.some(({ _isStuck }) => !_isStuck) ? patienceMs : NAMING_MS) - now
      }
      if (twin) {
        sent.delete(twin)
        if (isAsked && isConnected) this._awaited.add(name)
      } else if (waitMs > 0) {
        nextMs = Math.min(nextMs, waitMs)
        this._awaited.add(name)
      } else {
        if (isAsked) this._lookups?._doubt()
        this.#dismiss(name)
        continue
      }
      if (twin && state === 'standIn') this._standIns.set(name, nameOf(of, twin.id))
      else touched.set(name, { of, id, row: null, _isHidden: true })
    }
    if (nextMs < Infinity) this.#timer._set(nextMs, this.#refresh)
  }

  /** The names of the rows that may be those of waiting inserts. */
  _candidates(): string[] {
    this._note()
    return [...this.#arrived.keys(), ...this.#found.keys()]
  }

  #dismiss(name: string): void {
    this.#arrived.delete(name)
    this.#found.delete(name)
  }

  /** Takes the present rows of a query for its first result, in which none is new. */
  _restart(query: Listed): void {
    for (const of of this.#entities) for (const index of this.#results._indexesOf(query, of)) index._unwatch()
  }

  /** Whether a row is older than the waiting writes, or of a first result that has been let in. */
  #isVetted(name: string): boolean {
    if (this.#found.has(name)) return false
    for (const [index, query] of this.#watched) if (index._had(name) && !query._unvetted) return true
    return false
  }

  /** Whether a live result shows a record and lacks a row, which is then not that of the record. */
  #isShownWithout({ of, id }: Unnamed, name: string): boolean {
    return this.#results
      ._sources(of)
      .some(
        ({ _query, _indexes }) =>
          isLive(_query) &&
          !_indexes.some((index) => index._get(name)) &&
          _query._shown?.some((row) => row[_query._shape?.key[0] as string] === id),
      )
  }

  /** Notes the rows with a sent record's values that were not seen to arrive. */
  #find(record: Unnamed, touched: ReadonlyMap<string, Shown>): void {
    const { of, id, row, _lookalikes: older } = record
    for (const name of rowsLike(this.#results, record) ?? []) {
      if (this.#isKnown(name) || older?.includes(name)) continue
      const isEdited = touched.get(nameOf(of, id))?.row !== row
      const state = isEdited || this.#isShownWithout(record, name) ? 'hidden' : 'standIn'
      // Offline, an equal row in a stored result is far more likely to be an older one.
      const isCurrent = older || !record._hasFailed || this.#results._hasLive(of, name)
      // The page does not know the new key yet, so a row that it asks for by key is another.
      const isAskedFor = this.#results
        ._sources(of)
        .some(({ _query: { _shape: shape } }) => shape && nameIn(shape, shape.params ?? {}) === name)
      this.#seen.add(name)
      if (!isCurrent || isAskedFor) continue
      this.#found.set(name, { _state: state, _at: Date.now(), _question: this._lookups?._due })
    }
  }

  #isKnown(name: string): boolean {
    return this.#seen.has(name) || this.#own.has(name) || this.#early.some((index) => index._had(name))
  }

  _clear(): void {
    this.#follow(new Set())
    this._note()
    this._standIns.clear()
  }

  /** Forgets the rows of all other entities. */
  #follow(entities: Set<string>): void {
    const hasFewer = [...this.#entities].some((of) => !entities.has(of))
    this.#entities = entities
    if (!hasFewer) return
    for (const candidates of [this.#arrived, this.#found, this.#seen]) {
      for (const name of candidates.keys()) if (!entities.has(parseName(name).of)) candidates.delete(name)
    }
  }

  /** Notes the rows that have arrived for the entities whose records wait for a key. */
  _note(): void {
    const entities = this.#entities
    const watched = new Map<LevelIndex, Listed>()
    const resultsOf = (of: string) => (this.#exact.has(of) ? this.#results._all(of) : this.#results._sources(of))
    for (const { _query: query, _indexes: indexes } of [...entities].flatMap(resultsOf)) {
      for (const index of indexes) {
        // The next rows of an emptied result are no newer than those of a first result.
        if (isEmptied(query) && !this.#watched.has(index) && !this.#exact.has(index._level.of)) continue
        watched.set(index, query)
        for (const name of index._watch()) {
          if (this.#isKnown(name) || indexes.some((other) => other._had(name))) continue
          this.#arrived.set(name, { _state: 'hidden', _at: Date.now(), _question: this._lookups?._next })
          this.#seen.add(name)
        }
      }
    }
    for (const index of this.#watched.keys()) if (!watched.has(index)) index._unwatch()
    this.#watched = watched
    this.#early = this.#early.filter((index) => watched.has(index))
  }
}
