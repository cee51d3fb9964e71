import type { Columns } from '../definitions/tx.js'
import type { Order } from '../match/index.js'
import { firstKeys, isTemporary } from '../mutation/keys.js'
import type { Shape, WireRow } from '../protocol/frames.js'
import type { List } from '../query/list.js'
import type { Context } from './context.js'
import { guessOrder, search } from './guess.js'
import { join } from './join.js'
import { type LevelIndex, nameIn } from './level-index.js'
import { mayMove, mayPass, passes, precedesCursor } from './membership.js'
import { cached, columnsOver, equal, type Shown, same, sameRows, unchanged } from './record-set.js'
import type { View } from './view.js'

/** After this many linear searches of a list, indexing it is cheaper. */
const MAX_SEARCHES = 50

/** The row that shows a written record, and what it was made of. */
interface Made {
  readonly _row: WireRow
  readonly _from: readonly unknown[]
}

interface Joined {
  readonly _rows: readonly WireRow[]
  /** The result for each row, unless it depends on the results of other queries. */
  readonly _reusable: readonly (WireRow | undefined)[]
  readonly _writes: readonly unknown[]
}

/**
 * Computes the rows that one query shows, and keeps their objects while they do not change.
 *
 * # The end of a full list
 * Behind its last row there may be others that the page does not know. A row that would stand there
 * is left out, so the list may lack its last row until the server sends it.
 */
export class ListRows {
  /** The rows of written records, without their includes' writes, by name. */
  #made = new Map<string, Made>()
  /** The last row of the list, if that was full. */
  #edge: WireRow | undefined
  #last: Joined | undefined
  /** The positions of the rows that the last computation has made or joined. */
  _telling: number[] = []

  /** The server's rows with the writes to their own columns. `index` is that of the top level. */
  _over(context: Context, shape: Shape, list: List, index: () => LevelIndex): readonly WireRow[] {
    const records = context._affected(shape)
    const before = this.#made
    this._telling = []
    if (!records.size && !before.size) return list._rows
    this.#confirm(list, index())
    const stored = index()

    this.#made = new Map()
    const rows = [...list._rows]
    const last = shape.limit && rows.length >= shape.limit ? rows.at(-1) : undefined
    // A hidden row must not push out the optimistic row that is shown in its place.
    const edge = last && records.get(nameIn(shape, last))?._isHidden ? this.#edge : last
    this.#edge = edge
    const moves: (readonly [old: WireRow | undefined, next: WireRow | undefined])[] = []
    for (const [name, record] of records) {
      const old = stored._get(name)
      const made = shows(context, shape, record, old, !!edge) ? make(shape, record, old, before.get(name)) : undefined
      const next = made?._row
      if (made) {
        this.#made.set(name, made)
        const first = isTemporary(record.id) ? record.id : context._first(name)
        if (first) firstKeys.set(made._row, first)
      }
      if (old && next && !moved(shape.order, old, next)) {
        const at = rows.indexOf(old)
        rows[at] = next
        this._telling.push(at)
      } else if (old || next) moves.push([old, next])
    }
    const compare = moves.length ? comparisonOf(context, shape) : () => 0
    for (const [old, next] of moves) {
      if (old) rows.splice(rows.indexOf(old), 1)
      const to = next ? search(rows, next, compare, edge) : -1
      if (next && to >= 0) rows.splice(to, 0, next)
    }
    if (shape.limit && rows.length > shape.limit) rows.length = shape.limit
    return rows
  }

  /**
   * Rows with the writes to their includes. Only new rows and those that looked into other results
   * are joined again, unless the writes or `names`, the replaced temporary keys, have changed.
   */
  _join(view: View, shape: Shape, rows: readonly WireRow[], index: LevelIndex, names: unknown[]): WireRow[] {
    const writes = [shape, ...names, ...view._writes()]
    const last = this.#last && sameWrites(writes, this.#last._writes) ? this.#last : undefined
    // Engines read the elements of frozen arrays slowly, but copy them fast.
    const inputs = [...rows]
    const reusable = last ? carryOver(last, inputs) : inputs.map(() => undefined)
    const joined = reusable.slice()
    for (let i = joined.indexOf(undefined); i >= 0; i = joined.indexOf(undefined, i + 1)) {
      const row = inputs[i] as WireRow
      this._telling.push(i)
      const lookups = view._lookups
      joined[i] = join(view, shape, row, index._get(nameIn(shape, row)))
      if (view._lookups === lookups) reusable[i] = joined[i]
    }
    this.#last = { _rows: inputs, _reusable: reusable, _writes: writes }
    return joined as WireRow[]
  }

  /** Like `_join` when no included record is written, so that only the written rows can change. */
  _joinWritten(view: View, shape: Shape, rows: readonly WireRow[], index: LevelIndex): readonly WireRow[] {
    this.#last = undefined
    if (!this.#made.size) return rows
    const joined = [...rows]
    for (const [name, { _row: row }] of this.#made) {
      const at = joined.indexOf(row)
      if (at < 0) continue
      joined[at] = join(view, shape, row, index._get(name))
      this._telling.push(at)
    }
    return joined
  }

  /** Rows that the server has sent just as they were shown stay the same objects. */
  #confirm(list: List, index: LevelIndex): void {
    let confirmed = false
    for (const [name, { _row: shown }] of this.#made) {
      const stored = index._get(name)
      const entry = stored && stored !== shown && equal(stored, shown) && list._entries[list._rows.indexOf(stored)]
      if (!entry) continue
      entry._row = shown
      confirmed = true
    }
    if (confirmed) list._rows = Object.freeze(list._entries.map(({ _row }) => _row))
  }
}

/** The reusable results of the last join, at the positions that their rows have now. */
function carryOver({ _rows: before, _reusable: results }: Joined, rows: readonly WireRow[]): (WireRow | undefined)[] {
  const carried: (WireRow | undefined)[] = rows.slice()
  let searches = 0
  let positions: Map<WireRow, number> | undefined
  function find(row: WireRow): number {
    searches++
    if (searches < MAX_SEARCHES) return before.indexOf(row)
    positions ??= new Map(before.map((row, i) => [row, i]))
    return positions.get(row) ?? -1
  }
  let next = 0
  for (let i = 0; i < rows.length; i++) {
    // Most rows follow the same row as before.
    const at = before[next] === rows[i] ? next : find(rows[i] as WireRow)
    carried[i] = at < 0 ? undefined : results[at]
    if (at >= 0) next = at + 1
  }
  return carried
}

function sameWrites(a: readonly unknown[], b: readonly unknown[]): boolean {
  const isSame = (x: unknown, y: unknown) =>
    x === y || (typeof x === 'object' && typeof y === 'object' && unchanged(x as Columns, y as Columns))
  return a.length === b.length && a.every((one, i) => isSame(one, b[i]))
}

/** A row with the includes that its list is sorted by. One that enters the list has none yet. */
function sortable(context: Context, shape: Shape, row: Columns): Columns {
  const members = shape.order?.keys.map(({ column, include = column }) => include) ?? []
  const lacks = members.some((member) => shape.include?.[member] && !(member in row))
  return lacks ? join(context, shape, row, undefined) : row
}

function comparisonOf(context: Context, shape: Shape): (a: Columns, b: Columns) => number {
  const compare = guessOrder(shape.order)
  if (!shape.include) return compare
  const rows = new Map<Columns, Columns>()
  const completed = (row: Columns) => cached(rows, row, () => sortable(context, shape, row))
  return (a, b) => compare(completed(a), completed(b))
}

/** Whether a list shows a written record. `old` is the server's row of it in that list. */
function shows(context: Context, shape: Shape, record: Shown, old: WireRow | undefined, isFull: boolean): boolean {
  if (!record.row) return false
  if (!mayMove(shape, record, isFull && !old)) return !!old
  const row = columnsOver(shape.key, record, old) as Columns
  const isPlaced = !old || moved(shape.order, old, row)
  if (isPlaced && precedesCursor(shape, sortable(context, shape, row))) return false
  function wasExcluded(): boolean {
    const stored = context._server(record.of, record.id)
    return !!stored && mayPass(shape, shape.params, stored) && !precedesCursor(shape, stored)
  }
  return passes(context, shape, shape.params, { _record: record, _row: row, _held: !!old, _wasExcluded: wasExcluded })
}

/** The row of a record in a list, as the same object while it does not change. */
function make(shape: Shape, record: Shown, old: WireRow | undefined, before: Made | undefined): Made {
  const from = [record.row, record._written?.size, shape, old]
  if (before && sameRows(from, before._from)) return before
  const all: Record<string, unknown> = { ...columnsOver(shape.key, record, old) }
  // Another query may include something else under the same name.
  for (const member in shape.include) {
    if (old) all[member] = old[member]
    else delete all[member]
  }
  const next = Object.fromEntries(
    shape.columns.filter((column) => column in all).map((column) => [column, all[column]]),
  )
  return { _row: [old, before?._row].find((one) => one && equal(one, next)) ?? Object.freeze(next), _from: from }
}

const moved = (order: Order | undefined, old: WireRow, next: Columns) =>
  !!order?.keys.some(({ column }) => !same(old[column], next[column]))
