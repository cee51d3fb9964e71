import type { Origin, Shape, WireRow } from '../protocol/frames.js'
import { CORRECTED, type List, WITHDRAWN } from '../query/list.js'
import { entitiesOf } from './conditions.js'
import { indexesFor, type LevelIndex } from './level-index.js'
import { cached, same } from './record-set.js'

/** A live query, as far as optimistic updates need it. `localOf` returns that of a query. */
export interface Listed {
  /** Keeps a `SharedQuery` from passing for one, which would let the store assign to it. */
  readonly _sid?: never
  readonly name?: string
  readonly _shape?: Shape | undefined
  readonly _origin?: Origin | undefined
  /** The server's result. */
  readonly _list?: List | undefined
  /** The result does not follow the server now. */
  readonly _waiting?: boolean
  /** The result is not offered to other queries, because the server may have taken rows back. */
  readonly _withheld?: boolean
  /** The rows that a server has rendered may have that of an insert which waits for its key. */
  readonly _unvetted?: boolean
  /** What is shown instead of the server's rows. */
  _shown?: readonly WireRow[] | undefined
  /** Publishes a change of `_shown`. */
  _show?(): void
  /** It has no listeners, and does not follow the server. */
  _unused?(): boolean
  /** Set while `_shown` is out of date because the query is not in use. */
  _catchUp?: (() => void) | undefined
}

/** Whether a query has a result that follows the server. */
export const isLive = (query: Listed): boolean => !!query._list && !query._waiting

/** Whether a result has lost its rows to a denial or a correction, so that any row may exist. */
export const isEmptied = ({ _list: list }: Listed): boolean =>
  (list?._epoch === CORRECTED || list?._epoch === WITHDRAWN) && !list._rows.length

/** A query that is closed has older rows than one that is in use and waits for a connection. */
function freshness(query: Listed): number {
  if (isLive(query)) return 2
  return query._unused?.() ? 0 : 1
}

/** A query's result, with its levels that show one entity. */
export interface Source {
  readonly _query: Listed
  readonly _indexes: readonly LevelIndex[]
}

/** Finds the server's records in the results of a client's queries. */
export class Results {
  readonly #each: (call: (query: Listed) => void) => void
  #indexes = new WeakMap<Listed, { _shape: Shape; readonly _all: readonly LevelIndex[] }>()
  /** By entity. Only set during `_unchanging`. */
  #sources: Map<string, Source[]> | undefined

  constructor(each: (call: (query: Listed) => void) => void) {
    this.#each = each
  }

  /** Runs a function during which no result changes, which makes lookups faster. */
  _unchanging(run: () => void): void {
    this.#sources = new Map()
    try {
      run()
    } finally {
      this.#sources = undefined
    }
  }

  /** The results that may supply rows to other queries. */
  _sources(of: string): readonly Source[] {
    return this._held(of).filter(({ _query }) => !_query._withheld)
  }

  /** The same, with the withheld results that are on the screen. The freshest is the last. */
  _held(of: string): readonly Source[] {
    const find = () =>
      this._all(of)
        .filter(({ _query }) => !(_query._withheld && _query._unused?.()))
        .sort((a, b) => freshness(a._query) - freshness(b._query))
    return this.#sources ? cached(this.#sources, of, find) : find()
  }

  /** All results, in no order. */
  _all(of: string): Source[] {
    const sources: Source[] = []
    this.#each((query) => {
      if (query._list && query._shape) sources.push({ _query: query, _indexes: this._indexesOf(query, of) })
    })
    return sources
  }

  /** The current indexes of a result's levels that show an entity, the top level first. */
  _indexesOf(query: Listed, of: string): LevelIndex[] {
    const { _shape: shape, _list: list } = query
    if (!shape || !list) return []
    let known = this.#indexes.get(query)
    // Each subscription brings its own copy of the shape.
    if (!known || !same(known._shape, shape)) {
      known = { _shape: shape, _all: indexesFor(shape) }
      this.#indexes.set(query, known)
    }
    known._shape = shape
    const indexes = known._all.filter(({ _level }) => _level.of === of)
    for (const index of indexes) index._update(list._rows)
    return indexes
  }

  /** Those of some records that a result has. */
  _within(query: Listed, names: readonly string[]): string[] {
    if (!names.length || !query._shape) return []
    const indexes = entitiesOf(query._shape).flatMap((of) => this._indexesOf(query, of))
    return names.filter((name) => indexes.some((index) => index._get(name)))
  }

  /** Whether a result that follows the server has a record. */
  _hasLive(of: string, name: string): boolean {
    return this._sources(of).some(({ _query, _indexes }) => isLive(_query) && _indexes.some((one) => one._get(name)))
  }

  /** The columns that the results which follow the server have of a record. */
  _live(of: string, name: string): WireRow | undefined {
    const indexes = this._sources(of).flatMap(({ _query, _indexes }) => (isLive(_query) ? _indexes : []))
    const rows = indexes.flatMap((index) => index._get(name) ?? [])
    return rows.length ? Object.assign({}, ...rows) : undefined
  }

  _drop(query: Listed): void {
    this.#indexes.delete(query)
  }

  /** Drops all rows, as when another user signs in. */
  _clear(): void {
    this.#indexes = new WeakMap()
  }
}
