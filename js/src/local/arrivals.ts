import { keep, parseName } from '../write/keys.js'
import type { Columns, RecordId } from '../write/tx.js'
import type { LevelIndex } from './level-index.js'
import { joinKey, type Shown } from './record-set.js'
import { isEmptied, type Results } from './results.js'

/** A new record that waits for its key. */
export interface Unnamed {
  readonly of: string
  /** The supplied values, by which its row is recognized once its write is sent. */
  readonly _values: readonly (readonly [column: string, value: unknown])[]
  readonly _isSent: boolean
  /** The names of older rows with these values, if they are known. */
  readonly _lookalikes: readonly string[] | undefined
  /** This tab held no rows of its entities before it was sent, so any result may have its row. */
  readonly _mayBeHeld?: boolean
  /** An attempt has failed, perhaps without reaching the server. */
  readonly _hasFailed?: boolean
}

/** Whether a row has a record's values, as far as it has the columns. */
export const resembles = ({ _values: values }: Unnamed, row: Columns): boolean =>
  values.every(([column, value]) => !(column in row) || row[column] === value)

/** The names of the server's rows with a record's values. Undefined if no result shows those. */
export function rowsLike(results: Results, record: Unnamed): string[] | undefined {
  const values = Object.fromEntries(record._values.filter(([, value]) => value !== null))
  const columns = Object.keys(values)
  const indexes = results
    ._sources(record.of)
    .flatMap(({ _indexes }) => _indexes)
    .filter(({ _level }) => columns.every((column) => _level.columns.includes(column)))
  if (!columns.length || !indexes.length) return undefined
  return indexes.flatMap((index) => [...index._having(columns, joinKey(values, columns) as string)])
}

const byKey = (a: string, b: string) => a.length - b.length || (a < b ? -1 : 1)

/** How long any new row waits for the response that says whether this page has made it. */
const NAMING_MS = 250

/**
 * Prevents duplicates. The row of an insert can arrive before the response that has its key, and
 * would then be shown beside its own optimistic row.
 */
export class Arrivals {
  readonly #results: Results
  readonly #refresh: () => void
  /** The rows that have arrived while a record of their entity waits for its key, by name. */
  readonly #unsure = new Map<string, Shown & { readonly _until: number }>()
  /** The newest records that this page is known to have written. They are never hidden. */
  readonly #own = new Map<string, true>()
  #watched = new Set<LevelIndex>()
  /** Those that were watched before any waiting write was sent. They had only older rows then. */
  #early: readonly LevelIndex[] = []

  /** `refresh` is called when a hidden row may be shown. */
  constructor(results: Results, refresh: () => void) {
    this.#results = results
    this.#refresh = refresh
  }

  _own(name: string, pending: number): void {
    keep(this.#own, name, true, pending)
  }

  /**
   * Adds deletions to `touched` for the new rows that may be duplicates: for all of them for a
   * moment, and for one with the same values until the response comes.
   */
  _hide(
    touched: Map<string, Shown>,
    unnamed: readonly Unnamed[],
    stored: (of: string, id: RecordId) => Columns | undefined,
  ): void {
    this.#note(new Set(unnamed.map(({ of }) => of)))
    const sent = unnamed.filter(({ _isSent }) => _isSent)
    if (!sent.length) this.#early = [...this.#watched]
    for (const [name, { of, id, _until }] of this.#unsure) {
      if (touched.has(name) || this.#own.has(name)) continue
      const row = stored(of, id) ?? {}
      const twin = sent.findIndex((one) => one.of === of && resembles(one, row))
      if (twin >= 0) sent.splice(twin, 1)
      if (twin >= 0 || Date.now() < _until) touched.set(name, { of, id, row: null })
    }
    for (const record of sent) {
      const { _lookalikes: older } = record
      if (!older && !record._mayBeHeld) continue
      const isTwin = (name: string) => !older?.includes(name) && !touched.has(name) && !this.#own.has(name)
      // Offline, an equal row in a stored result is far more likely to be an older one.
      const isCurrent = (name: string) => older || !record._hasFailed || this.#results._hasLive(record.of, name)
      // Generated keys mostly rise, so of several equal rows the last is taken for the new one.
      const twin = rowsLike(this.#results, record)?.filter(isTwin).filter(isCurrent).sort(byKey).at(-1)
      if (twin) touched.set(twin, { ...parseName(twin), row: null })
    }
  }

  _clear(): void {
    this.#unsure.clear()
    this.#watched.clear()
    this.#early = []
  }

  /** Notes the rows that have arrived for the entities whose records wait for a key. */
  #note(entities: ReadonlySet<string>): void {
    for (const [name, { of }] of this.#unsure) if (!entities.has(of)) this.#unsure.delete(name)
    const { size } = this.#unsure
    const watched = new Set<LevelIndex>()
    for (const { _query: query, _indexes: indexes } of [...entities].flatMap((of) => this.#results._sources(of))) {
      for (const index of indexes) {
        // The next rows of an emptied result are no newer than those of a first result.
        if (isEmptied(query) && !this.#watched.has(index)) continue
        watched.add(index)
        for (const name of index._watch()) {
          const hadIt = (other: LevelIndex) => other._had(name)
          if (this.#unsure.has(name) || indexes.some(hadIt) || this.#early.some(hadIt)) continue
          this.#unsure.set(name, { ...parseName(name), row: null, _until: Date.now() + NAMING_MS })
        }
      }
    }
    for (const index of this.#watched) if (!watched.has(index)) index._unwatch()
    this.#watched = watched
    this.#early = this.#early.filter((index) => watched.has(index))
    if (this.#unsure.size > size) setTimeout(this.#refresh, NAMING_MS)
  }
}
