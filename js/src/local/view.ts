import type { Columns, RecordId } from '../definitions/tx.js'
import { isTemporary, nameOf, parseName } from '../mutation/keys.js'
import type { CountedRows, RelatedShape, Shape, WireRow } from '../protocol/frames.js'
import { entitiesOf, levelsOf, readsOf } from './conditions.js'
import type { Context, Counter, Parent } from './context.js'
import type { Level } from './level-index.js'
import { collectLinks, originalsOf } from './links.js'
import { cached, joinKey, keyedRow, RecordSet, type Shown, same } from './record-set.js'
import { isLive, type Listed, type Results, type Source } from './results.js'

/** What a view needs of the store. */
export interface Records {
  readonly _results: Results
  readonly _counts: Counter | undefined
  /** The records of an entity that a query shows in place of the server's. */
  _changed(query: Listed, of: string): RecordSet
  /** All records that writes change. */
  _written(): Iterable<Shown>
  _server(of: string, id: RecordId): Columns | undefined
  _complete(level: Level, record: Shown): Columns | null
  _first(name: string): string | undefined
}

/** The {@link Context} of one query, for one computation of its rows. */
export class View implements Context {
  readonly _params: Columns
  /** Counts the lookups whose answer can change while the query's rows and the writes do not. */
  _lookups = 0
  readonly #records: Records
  readonly #query: Listed
  readonly #shape: Shape
  readonly #changed = new Map<string, RecordSet>()
  readonly #affected = new Map<Level, RecordSet>()
  readonly #implied = new Map<string, RecordSet>()
  /** The entities whose written records have a value, by its text. */
  #mentions: Map<string, Set<string>> | undefined

  constructor(records: Records, query: Listed, shape: Shape) {
    this._params = shape.params
    this.#records = records
    this.#query = query
    this.#shape = shape
  }

  _changed(of: string): RecordSet {
    return cached(this.#changed, of, () => this.#records._changed(this.#query, of))
  }

  _affected(level: Level): RecordSet {
    return cached(this.#affected, level, () => {
      const changed = this._changed(level.of)
      const inner = readsOf(level)._inner.filter(({ of }) => this._changed(of).size)
      if (!inner.length) return changed
      const affected = new RecordSet(changed)
      for (const { of, key, on } of inner) {
        const inverse = Object.fromEntries(Object.entries(on).map(([own, outer]) => [outer, own]))
        for (const record of [...this._changed(of).values(), ...originalsOf(this, this._changed(of)).values()]) {
          for (const [name, outer] of this._joining(level.of, inverse, keyedRow(key, record) ?? {})) {
            const change = affected.get(name)
            if (change ? !change._written : !this._complete(level, outer)) continue
            // The joined columns count as written, which makes the level decide anew.
            const written = new Set([...(change?._written ?? []), ...Object.values(on)])
            affected.set(name, { ...(change ?? outer), _written: written })
          }
        }
      }
      return affected
    })
  }

  /** Everything about the writes that a joined row depends on, unless it made lookups. */
  _writes(): unknown[] {
    const sets = entitiesOf(this.#shape).map((of) => this._changed(of))
    for (const level of levelsOf(this.#shape)) if (readsOf(level)._inner.length) sets.push(this._affected(level))
    const writes: unknown[] = []
    for (const set of sets) {
      for (const [name, { of, id, row, _pending, _written }] of set) {
        writes.push(name, row, _pending, _written && [..._written].join(), this.#records._server(of, id))
      }
    }
    return writes
  }

  _mentions(key: unknown, of: string): boolean {
    this._lookups++
    this.#mentions ??= mentionsOf(this.#records._written())
    return [...(this.#mentions.get(String(key)) ?? [])].some((other) => other !== of)
  }

  _server(of: string, id: RecordId): Columns | undefined {
    this._lookups++
    return this.#records._server(of, id)
  }

  _record(of: string, id: RecordId): Shown | undefined {
    // A form gives a numeric key as text, and a foreign key may have another type than its target.
    const number = Number(id)
    const spellings = Array.isArray(id) ? [id] : [id, String(id), ...(String(number) === id ? [number] : [])]
    for (const id of spellings) {
      const row = this._server(of, id)
      const record = this._changed(of).get(nameOf(of, id)) ?? (row && { of, id, row })
      if (record) return record
    }
    return undefined
  }

  _joining(of: string, on: Readonly<Record<string, string>>, parent: Columns): Map<string, Shown> {
    const found = new Map<string, Shown>()
    const values = joinKey(parent, Object.values(on))
    // No row of the server refers to a temporary key.
    if (values === undefined || Object.values(on).some((column) => isTemporary(parent[column]))) return found
    for (const index of this.#trusted(of).flatMap(({ _indexes }) => _indexes)) {
      for (const name of index._having(Object.keys(on), values)) {
        const { id } = parseName(name)
        found.set(name, { of, id, row: this._server(of, id) ?? null })
      }
    }
    return found
  }

  _implied(of: string): RecordSet {
    const sources = this.#trusted(of)
    return cached(this.#implied, of, () => {
      const links = new RecordSet()
      for (const { _shape: shape, _list: list } of sources.map(({ _query }) => _query)) {
        if (shape && list && entitiesOf(shape).includes(of)) collectLinks(links, of, shape, list._rows)
      }
      return links
    })
  }

  _elsewhere(level: Level, name: string, member: string): WireRow | undefined {
    this._lookups++
    const wanted = level.include?.[member]
    const sources = wanted?.kind === 'many' ? this.#trusted(level.of) : this.#records._results._sources(level.of)
    let best: { readonly _row: WireRow; readonly _isSibling: boolean } | undefined
    for (const { _query: query, _indexes: indexes } of sources) {
      // The same query certainly defines the member in the same way. Others only seem to.
      const isSibling = query.name === this.#query.name
      if (best?._isSibling && !isSibling) continue
      for (const index of indexes) {
        const row = index._get(name)
        const offered = index._level.include?.[member]
        const isSame = offered === wanted || (!!wanted?.id && offered?.id === wanted.id)
        if (!row || !wanted || !isSame) continue
        if (wanted.reads?.some((input) => !same(this._params?.[input], query._shape?.params?.[input]))) continue
        if (!('of' in wanted) || this.#hasSameParams(wanted, query)) best = { _row: row, _isSibling: isSibling }
      }
    }
    return best?._row
  }

  _complete(level: Level, record: Shown): Columns | null {
    this._lookups++
    return this.#records._complete(level, record)
  }

  _count(rows: CountedRows, parent: Parent, stored: number | undefined): number | undefined {
    const value = this.#records._counts?._value(rows, this._params, parent, stored)
    if (value !== undefined) this._lookups++
    return value
  }

  _first(name: string): string | undefined {
    return this.#records._first(name)
  }

  #hasSameParams(include: RelatedShape, { _shape: other }: Listed): boolean {
    const names = levelsOf(include).flatMap((level) => readsOf(level)._params)
    return names.every((name) => same(this._params?.[name], other?.params?.[name]))
  }

  /** The results whose rows may be added to this query's. */
  #trusted(of: string): readonly Source[] {
    this._lookups++
    const sources = this.#records._results._sources(of)
    return isLive(this.#query) ? sources.filter(({ _query }) => isLive(_query)) : sources
  }
}

function mentionsOf(records: Iterable<Shown>): Map<string, Set<string>> {
  const mentions = new Map<string, Set<string>>()
  for (const { of, id, row } of records) {
    const values = row ? [id, ...Object.values(row)].flat() : []
    for (const value of values) cached(mentions, String(value), () => new Set<string>()).add(of)
  }
  return mentions
}
