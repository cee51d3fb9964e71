import type { Row, Rows } from './outbox-rows.js'

const RETRY_MS = 5000

/** What an outbox needs to return to its storage after that has failed. */
export class Recovery {
  /** `failed` becomes `probing` at most every five seconds, and that `failed` or `responds`. */
  _state: 'failed' | 'probing' | 'responds' = 'failed'
  #triedAt = Date.now()
  /** The writes that storage may have, including those of the transaction that failed. */
  readonly #mayBeStored = new Set<string>()

  /** A transaction with these rows has failed, or has not responded. */
  _failed(rows: Rows): void {
    for (const { key } of rows) this.#mayBeStored.add(key)
    this._state = 'failed'
    this.#triedAt = Date.now()
  }

  /** Tries the storage if that is due. Sending does not wait for it. */
  _probe(read: () => Promise<unknown>, responds: () => void): void {
    if (this._state !== 'failed' || Math.abs(Date.now() - this.#triedAt) < RETRY_MS) return
    this._state = 'probing'
    read().then(
      () => {
        this._state = 'responds'
        responds()
      },
      () => this._failed([]),
    )
  }

  /** Merges what this tab and other tabs have made of `base`, the rows that it last stored. */
  _merge(base: Rows, ours: Rows, theirs: Rows): Rows {
    const before = new Map(base.map((row) => [row.key, row]))
    const own = new Map(ours.map((row) => [row.key, row]))
    const stored = theirs.flatMap((row): Row[] => {
      const mine = own.get(row.key)
      own.delete(row.key)
      if (!mine) return this.#mayBeStored.has(row.key) ? [] : [row]
      return [row.done || mine === before.get(row.key) ? row : mine]
    })
    return [...stored, ...[...own.values()].filter(({ key }) => !before.has(key))]
  }
}
