import type { Columns } from '../definitions/tx.js'
import { parseName } from '../mutation/keys.js'
import type { Prediction, Store } from './store.js'
import type { Update } from './types.js'

interface Carried extends Prediction {
  readonly _of: string
  /** The text of the record's key. */
  readonly _key: string
}

/** The texts of the strings and numbers in an input. */
export const textsOf = (input: unknown): string[] =>
  input && typeof input === 'object' ? Object.values(input).flatMap(textsOf) : [String(input)]

/**
 * Keeps showing the rows that settled writes have created, while later writes refer to them and no
 * query has them. A new project, for example, may only become visible with the next write, which
 * makes the user its member.
 */
export class NewRows {
  readonly #store: Store
  readonly #carried = new Map<string, Carried>()

  constructor(store: Store) {
    this.#store = store
  }

  /** Takes the records that a settled write has created. */
  _add({ _touched: touched, _at, _write: { creates = [] } }: Update): void {
    const entities = creates.map((name) => parseName(name).of)
    for (const [name, { of, id, row, _columns }] of touched) {
      const carried = this.#carried.get(name)
      if (!carried && (_columns || !entities.includes(of))) continue
      this.#carried.delete(name)
      if (!row) continue
      const _run: Prediction['_run'] = (tx) => tx.insert(of, id, row as Columns)
      this.#carried.set(name, { _of: of, _key: String(id), _at, _touched: new Map(), _run })
    }
  }

  /** The predictions of the rows that `updates` still need. The others are forgotten. */
  _neededBy(updates: readonly Update[]): Prediction[] {
    if (!this.#carried.size) return []
    const store = this.#store
    const values = new Set(updates.flatMap(({ _write }) => textsOf(_write.input).map(store._keyOf).map(String)))
    const names = new Set(updates.flatMap(({ _touched }) => [..._touched.keys()]))
    for (const [name, { _of, _key }] of this.#carried) {
      const needed = values.has(_key) || names.has(name)
      if (!needed || store._results._hasLive(_of, name)) this.#carried.delete(name)
    }
    return [...this.#carried.values()]
  }

  _clear(): void {
    this.#carried.clear()
  }
}
