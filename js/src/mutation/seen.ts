import type { Columns, RecordId, Tx } from '../definitions/tx.js'
import { type Fingerprint, sameIdentity } from '../protocol/identity.js'
import { includedIn } from '../query/included.js'
import { type QueryHost, queriesOf } from '../query/shared-query.js'
import { canonical } from '../util/checksum.js'
import { withBigints } from './bigints.js'
import { comparedColumns, pick, withConflicts } from './conflict.js'
import { predict } from './declared.js'
import { nameOf } from './keys.js'
import { orm } from './orm-hooks.js'
import { createReach, type Reach } from './reach.js'
import { registry } from './registry.js'
import type { Answer } from './request.js'
import type { AnyOptions } from './types.js'

const MAX_RECENT = 1000

/** Column values by record name. */
export type Changes = ReadonlyMap<string, Columns>

interface Applied {
  readonly _barrier: number
  readonly _changes: Changes
  readonly _user: unknown
  readonly _identity: Fingerprint
}

/**
 * What the user has seen of records, for conflict detection without `tidewire/local`: the rows of
 * live queries, and the user's own applied writes until those queries have them.
 */
export class Seen {
  readonly #client: QueryHost
  readonly #reach: Reach
  #recent: Applied[] = []

  constructor(client: QueryHost) {
    this.#client = client
    this.#reach = createReach(client, () => this.#prune())
  }

  /** The columns that a write changes, and the values to compare if it detects conflicts. */
  _inspect(mutation: string, given: AnyOptions, input: unknown): { _changes: Changes; before: Columns | undefined } {
    const options = withConflicts(this.#client, mutation, given)
    this.#prune()
    const changes = new Map<string, Columns>()
    let row: Columns | undefined
    const update: Tx['update'] = (of, id, change) => {
      row = this.#get(of, id)
      if (options._basis) row = { ...row, ...options._basis }
      const name = nameOf(of, id)
      changes.set(name, { ...changes.get(name), ...(typeof change === 'function' ? change(row as never) : change) })
    }
    const tx = withBigints({
      now: new Date().toISOString(),
      get: (of, id) => this.#get(of, id) as never,
      insert: update,
      update,
      delete() {},
    })
    try {
      if (options.write) predict(options.write, tx, input as Columns, undefined, undefined)
      else options.local?.(orm._tx?.(tx) ?? tx, input)
    } catch {
      // As with `tidewire/local`, an optimistic update that throws does not stop its write.
    }
    const [changed = {}] = changes.values()
    const seen = options.conflict && changes.size === 1 ? row : undefined
    return { _changes: changes, before: seen && pick(seen, comparedColumns(options, Object.keys(changed))) }
  }

  /** Notes an applied write. Returns the stored values; undefined where the response has none. */
  _applied(predicted: Changes, { records = [] }: Answer, identity: Fingerprint): Changes {
    // A repeated response has no rows. Without the predicted ones, the next edit goes unchecked.
    const rows = new Map(records.map(({ of, id, row }) => [nameOf(of, id), row ?? predicted.get(nameOf(of, id)) ?? {}]))
    const changes = new Map(rows)
    for (const [name, columns] of predicted) {
      changes.set(name, Object.fromEntries(Object.keys(columns).map((column) => [column, rows.get(name)?.[column]])))
    }
    // A barrier costs a round trip, which only conflict detection needs.
    const isDescribed = this.#client._context.connection.conflicts.size > 0
    if (changes.size && (isDescribed || [...registry.values()].some(({ options }) => options.conflict))) {
      this.#recent.push({
        _barrier: this.#reach._ask(),
        _identity: identity,
        _changes: changes,
        _user: this.#client._context.connection.clearedPerson,
      })
      if (this.#recent.length > MAX_RECENT) this.#recent.shift()
    }
    return changes
  }

  #prune(): void {
    const user = this.#client._context.connection.clearedPerson
    this.#recent = this.#recent.filter(({ _barrier, _user }) => _user === user && !this.#reach._has(_barrier))
    if (!this.#recent.length) this.#reach._stop()
  }

  #get(of: string, id: RecordId): Columns | undefined {
    const key = canonical(id)
    let row: Columns | undefined
    for (const query of queriesOf(this.#client)) {
      // Nobody looks at an idle query, and its rows may be older than the user's own writes.
      if (query.getSnapshot().status === 'idle') continue
      const { _list, _shape } = query
      const found =
        (_shape?.of === of && _list?._entries.find(({ _key }) => _key === key)?._row) ||
        includedIn(_list, _shape)?.get(nameOf(of, id))?.row
      if (found) row = query._waiting ? { ...found, ...row } : { ...row, ...found }
    }
    const own = this.#recent.filter(({ _identity }) =>
      sameIdentity(_identity, this.#client._context.connection.identity),
    )
    return row && Object.assign({}, row, ...own.map(({ _changes }) => _changes.get(nameOf(of, id))))
  }
}
