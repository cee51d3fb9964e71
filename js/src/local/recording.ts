import type { RecordId, Tx } from '../definitions/tx.js'
import { renamed, withTemporaries } from '../mutation/keys.js'

type Change = readonly [method: 'insert' | 'update' | 'delete', ...args: unknown[]]

/**
 * The changes that the optimistic update of a write has made, for a write that is sent once.
 *
 * Its commit may reach the queries before its response, and the page cannot recognize that commit.
 * An update such as `likes + 1` would then count twice. So the function runs over the rows as they
 * are before the write is sent, and each replay sets the values that it has computed.
 */
export class Recording {
  /** Whether the changes rest on a write that has failed since. */
  _isOutdated = () => false
  readonly #update: (tx: Tx) => void
  readonly #keyOf: (key: string) => RecordId
  /** The temporary keys, which are the same in each run of the function. */
  readonly #keys: string[] = []
  #changes: readonly Change[] | undefined

  constructor(update: (tx: Tx) => void, keyOf: (key: string) => RecordId) {
    this.#update = update
    this.#keyOf = keyOf
  }

  /** Makes the recorded changes, or else runs the function and records what it changes. */
  readonly _play = (tx: Tx): void => {
    const make = ([method, ...args]: Change) => Reflect.apply(tx[method], tx, renamed(args, this.#keyOf))
    if (this._isOutdated()) this._erase()
    if (this.#changes) {
      this.#changes.forEach(make)
      return
    }
    const changes: Change[] = []
    const record = (...change: Change) => {
      changes.push(change)
      make(change)
    }
    const recorder: Tx = {
      ...tx,
      insert: (of, id, row) => record('insert', of, id, { ...row }),
      update(of, id, change) {
        const row = tx.get<never>(of, id)
        if (typeof change !== 'function') record('update', of, id, { ...change })
        else if (row) record('update', of, id, change(row))
      },
      delete: (of, id) => record('delete', of, id),
    }
    withTemporaries(this.#keys, this.#keyOf, () => this.#update(recorder))
    this.#changes = changes
  }

  /** Lets the next replay run the function again. */
  _erase(): void {
    this.#changes = undefined
  }
}
