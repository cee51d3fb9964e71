import type { RecordId } from '../definitions/tx.js'
import { nameOf } from '../mutation/keys.js'
import type { Shape, WireRow } from '../protocol/frames.js'
import { idOf, rowsIn } from '../query/included.js'
import { cached, joinKey } from './record-set.js'

/** The rows of a result, or those of one of its includes at any depth. */
export type Level = Omit<Shape, 'params'>

/** The name of the record that a row of a level shows. */
export const nameIn = ({ of, key }: Level, row: WireRow): string => nameOf(of, idOf(key, row) as RecordId)

interface Entry {
  _row: WireRow
  /** The number of parents that include the record. */
  _count: number
}

interface ColumnIndex {
  _keyOf(row: WireRow): string | undefined
  readonly _names: Map<string | undefined, Set<string>>
}

interface Difference {
  readonly _added: readonly WireRow[]
  readonly _removed: ReadonlySet<WireRow>
}

/** By the older rows, which it must not keep alive. All levels of a result ask for the same. */
const differences = /* @__PURE__ */ new WeakMap<readonly WireRow[], WeakMap<readonly WireRow[], Difference>>()

/** The row objects that only one of two versions of a result has. */
export function differenceOf(before: readonly WireRow[], after: readonly WireRow[]): Difference {
  const known = cached(differences, before, () => new WeakMap())
  return cached(known, after, () => {
    // Engines read the elements of frozen arrays slowly, but copy them fast.
    const [old, rows] = [[...before], [...after]]
    const shorter = Math.min(rows.length, old.length)
    let start = 0
    while (start < shorter && rows[start] === old[start]) start++
    let end = 0
    while (end < shorter - start && rows[rows.length - 1 - end] === old[old.length - 1 - end]) end++
    const removed = new Set(old.slice(start, old.length - end))
    const added: WireRow[] = []
    for (const row of rows.slice(start, rows.length - end)) {
      const stays = removed.delete(row)
      if (!stays) added.push(row)
    }
    return { _added: added, _removed: removed }
  })
}

/**
 * The records on one level of a query's result, by name and by the values of columns.
 *
 * A patch replaces few rows and keeps the objects of the others. `_update` finds the replaced rows
 * by identity and visits only those, so a patch costs little however much the result includes.
 */
export class LevelIndex {
  readonly _level: Level
  /** The members that lead from a row of the result to this level. */
  readonly #path: readonly string[]
  readonly #entries = new Map<string, Entry>()
  readonly #byColumns = new Map<string, ColumnIndex>()
  #rows: readonly WireRow[] = []
  /** While changes are watched: the records that were not here at the start, and those gone. */
  #watched: { readonly _arrived: Set<string>; readonly _left: Set<string> } | undefined
  /** The arrivals that `_watch` has not returned yet. */
  readonly #unreported = new Set<string>()

  constructor(level: Level, path: readonly string[]) {
    this._level = level
    this.#path = path
  }

  /** Follows the result to its current top-level rows. */
  _update(rows: readonly WireRow[]): void {
    const before = this.#rows
    if (rows === before) return
    this.#rows = rows
    const { _added, _removed } = differenceOf(before, rows)
    // New rows come first, so that a record which is only replaced never leaves the index.
    for (const row of _added) for (const nested of this.#within(row)) this.#add(nested)
    for (const row of _removed) for (const nested of this.#within(row)) this.#remove(nested)
  }

  _get(name: string): WireRow | undefined {
    return this.#entries.get(name)?._row
  }

  _names(): Iterable<string> {
    return this.#entries.keys()
  }

  /** The names of the records whose columns have the values of a {@link joinKey} or other key. */
  _having(columns: readonly string[], values: string, keyOf = joinKey): Iterable<string> {
    const index = cached(this.#byColumns, JSON.stringify([columns, keyOf === joinKey]), () => {
      const index: ColumnIndex = { _keyOf: (row) => keyOf(row, columns), _names: new Map() }
      for (const [name, { _row }] of this.#entries) namesLike(index, _row).add(name)
      return index
    })
    return index._names.get(values) ?? []
  }

  /** Starts to note which records arrive, unless it does already. Returns each name once. */
  _watch(): readonly string[] {
    this.#watched ??= { _arrived: new Set(), _left: new Set() }
    const names = [...this.#unreported].filter((name) => this.#watched?._arrived.has(name))
    this.#unreported.clear()
    return names
  }

  _unwatch(): void {
    this.#watched = undefined
  }

  /** Whether a record was here when watching started. */
  _had(name: string): boolean {
    return this.#entries.has(name) ? !this.#watched?._arrived.has(name) : !!this.#watched?._left.has(name)
  }

  #within(row: WireRow): readonly WireRow[] {
    let rows: readonly WireRow[] = [row]
    for (const member of this.#path) rows = rows.flatMap((parent) => rowsIn(parent[member]))
    return rows
  }

  #add(row: WireRow): void {
    const name = nameIn(this._level, row)
    const entry = this.#entries.get(name)
    if (entry) {
      this.#unindex(name, entry._row)
      entry._row = row
      entry._count++
    } else {
      this.#entries.set(name, { _row: row, _count: 1 })
      const returned = this.#watched?._left.delete(name)
      if (!returned) this.#watched?._arrived.add(name)
      if (this.#watched) this.#unreported.add(name)
    }
    for (const index of this.#byColumns.values()) namesLike(index, row).add(name)
  }

  #remove(row: WireRow): void {
    const name = nameIn(this._level, row)
    const entry = this.#entries.get(name) as Entry
    entry._count--
    if (entry._count) return
    this.#entries.delete(name)
    this.#unindex(name, entry._row)
    const wasNew = this.#watched?._arrived.delete(name)
    if (!wasNew) this.#watched?._left.add(name)
  }

  #unindex(name: string, row: WireRow): void {
    for (const index of this.#byColumns.values()) {
      const names = namesLike(index, row)
      names.delete(name)
      if (!names.size) index._names.delete(index._keyOf(row))
    }
  }
}

const namesLike = ({ _keyOf, _names }: ColumnIndex, row: WireRow) =>
  cached(_names, _keyOf(row), () => new Set<string>())

/** An empty index for each level of a shape, the top level first. */
export function indexesFor(level: Level, path: readonly string[] = []): LevelIndex[] {
  const nested = Object.entries(level.include ?? {}).flatMap(([member, include]) =>
    'of' in include ? indexesFor(include, [...path, member]) : [],
  )
  return [new LevelIndex(level, path), ...nested]
}
