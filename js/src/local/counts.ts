/**
 * Lets included counts and totals follow optimistic updates, and counts each write once.
 *
 * An unsent write cannot be in the server's count, so its difference is added. Of the sent writes,
 * the count has some prefix, and does not say which. The page then shows the value that it expected
 * before they were sent, or the nearest one that any prefix allows.
 *
 * For example, a new comment on a count of 5 shows 6. A patch to 6 allows 6 and 7, so 6 stays. A
 * patch to 9 allows 9 and 10, and shows 9.
 */

import type { Columns, RecordId } from '../definitions/tx.js'
import { match } from '../match/index.js'
import { pick } from '../mutation/conflict.js'
import { renamed } from '../mutation/keys.js'
import type { CountedRows, Totals, WireRow } from '../protocol/frames.js'
import { canonical } from '../util/checksum.js'
import { leavesOf } from './conditions.js'
import type { Parent } from './context.js'
import { filterOf } from './membership.js'
import { cached, joinKey, keyedRow, type Shown } from './record-set.js'
import { withParent } from './related.js'
import type { Prediction, ReplayedCounter, Store } from './store.js'
import { groupKey, totalsOver } from './totals.js'
import type { Update } from './types.js'

/** A record before and after a write. Null: it does not exist. */
interface Change {
  readonly of: string
  readonly id: RecordId
  readonly _before: Columns | null
  readonly _after: Columns | null
}

/** What the page knew of a write when it was last unsent. */
interface Tracked {
  _changes: readonly Change[]
  _isSent: boolean
  /** By count: its value after this write, and the write's share in that. */
  readonly _expected: Map<string, { _value: number; readonly _difference: number }>
}

/** The changes that concern one parent, in the order of their writes. */
type Concerning = Map<Tracked, Change[]>

const isUpdate = (prediction: Prediction): prediction is Update => '_write' in prediction

/** How the rows of a count are told from those of other parents or groups. */
const linkerOf = (rows: CountedRows) => ('counts' in rows ? groupKey : joinKey)

export class Counts implements ReplayedCounter {
  readonly #store: Store
  #tracked = new Map<Update, Tracked>()
  /** For each count, by the parent's values in the joined columns. It lasts for one replay. */
  #indexes = new WeakMap<CountedRows, Map<string | undefined, Concerning>>()

  constructor(store: Store) {
    this.#store = store
  }

  _follow(predictions: readonly Prediction[]): void {
    const previous = this.#tracked
    this.#tracked = new Map()
    this.#indexes = new WeakMap()
    const written = new Map<string, Shown>()
    for (const update of predictions.filter(isUpdate)) {
      const tracked = previous.get(update) ?? { _changes: [], _isSent: false, _expected: new Map() }
      tracked._isSent = !!update._write.sentAt || update._question !== undefined
      if (!tracked._isSent) tracked._changes = this.#changesOf(update, written)
      for (const [name, touch] of update._touched) written.set(name, touch)
      this.#tracked.set(update, tracked)
    }
    this.#discountRejected(previous)
  }

  _inputs(add: (of: string, write: object) => void): void {
    for (const tracked of this.#tracked.values()) for (const { of } of tracked._changes) add(of, tracked)
  }

  _value(
    rows: CountedRows,
    params: Columns,
    parent: Pick<Parent, '_row'>,
    stored: number | undefined,
  ): number | undefined {
    const link = linkerOf(rows)(parent._row, Object.values(rows.on))
    const concerning = link && this.#indexOf(rows).get(link)
    if (!concerning) return undefined
    const bound = withParent(params, parent._row)
    const filter = filterOf({ ...rows, columns: [] })
    const read = leavesOf(filter?.where).flatMap(({ param, list, values = [] }) => [
      param,
      list,
      ...values.map((one) => one.param),
    ])
    const name = canonical([
      rows,
      link,
      pick(
        bound,
        read.filter((one) => one !== undefined),
      ),
    ])
    /** Whether a row counts, as 1 or 0. NaN if only the database can tell. */
    function weigh(row: Columns | null): number {
      if (!row) return 0
      const columns = Object.keys(rows.on)
      if (columns.some((column) => !(column in row))) return Number.NaN
      const truth = linkerOf(rows)(row, columns) === link && (!filter || match(filter, bound, row))
      return truth === undefined ? Number.NaN : Number(truth)
    }

    let value = stored ?? 0
    let lowest = value
    let highest = value
    for (const [{ _isSent: isSent, _expected: expected }, changes] of concerning) {
      const difference = changes.reduce((sum, { _before, _after }) => sum + (weigh(_after) - weigh(_before) || 0), 0)
      if (isSent && stored !== undefined) {
        lowest = Math.min(stored, lowest + difference)
        highest = Math.max(stored, highest + difference)
        value = Math.min(highest, Math.max(lowest, expected.get(name)?._value ?? stored))
      } else {
        value += difference
        expected.set(name, { _value: value, _difference: difference })
      }
    }
    return Math.max(0, value)
  }

  _totals(totals: Totals, stored: readonly WireRow[], shown: readonly WireRow[]): readonly WireRow[] {
    const columns = Object.keys(totals.on)
    const written = new Map<string, Columns>()
    for (const [key, concerning] of this.#indexOf(totals)) {
      const [[change] = []] = concerning.values()
      const sample = [change?._after, change?._before].find((row) => row && groupKey(row, columns) === key)
      if (key && sample) written.set(key, sample)
    }
    if (!written.size) return stored
    const countOf = (_row: Columns, count: number) => this._value(totals, totals.params, { _row }, count) ?? count
    return totalsOver(totals, stored, shown, written, countOf)
  }

  #changesOf({ _touched: touched, _steps: steps }: Update, written: ReadonlyMap<string, Shown>): Change[] {
    return [...touched].flatMap(([name, { of, id, row }]): Change[] => {
      const before = written.has(name) ? written.get(name)?.row : this.#store._server(of, id)
      if (before !== undefined) return [{ of, id, _before: before, _after: row }]
      // Unlike a plain insert or delete, this write succeeds whether or not the record exists.
      if (steps && (!row || steps._upserted.has(name))) return []
      return [{ of, id, _before: row ? null : {}, _after: row }]
    })
  }

  /** Takes the shares of rejected and cancelled writes out of what later writes expect. */
  #discountRejected(previous: ReadonlyMap<Update, Tracked>): void {
    const lost = new Map<string, number>()
    for (const [update, { _expected: expected }] of previous) {
      const isRejected = !this.#tracked.has(update) && update._question === undefined
      for (const [name, count] of expected) {
        const sum = lost.get(name) ?? 0
        if (isRejected) lost.set(name, sum + count._difference)
        else count._value -= sum
      }
    }
  }

  #indexOf(rows: CountedRows): Map<string | undefined, Concerning> {
    return cached(this.#indexes, rows, () => {
      const index = new Map<string | undefined, Concerning>()
      for (const tracked of this.#tracked.values()) {
        for (const { of, id, _before, _after } of tracked._changes) {
          if (of !== rows.of) continue
          const whole = (row: Columns | null) => renamed(keyedRow(rows.key, { of, id, row }), this.#store._keyOf)
          const change = { of, id, _before: whole(_before), _after: whole(_after) }
          const links = [change._before, change._after].map((row) => linkerOf(rows)(row ?? {}, Object.keys(rows.on)))
          for (const link of new Set(links)) {
            const concerning = cached(index, link, (): Concerning => new Map())
            cached(concerning, tracked, (): Change[] => []).push(change)
          }
        }
      }
      return index
    })
  }
}
