/** Predicts which rows one parent includes. */

import type { Columns, RecordId } from '../definitions/tx.js'
import { nameOf } from '../mutation/keys.js'
import type { RelatedShape, WireRow } from '../protocol/frames.js'
import { idOf } from '../query/included.js'
import { readsOf } from './conditions.js'
import type { Context, Parent } from './context.js'
import { guessOrder, search } from './guess.js'
import { nameIn } from './level-index.js'
import { linksOf } from './links.js'
import { mayMove, mayPass, passes } from './membership.js'
import { columnsOver, hasWritten, type Shown, same } from './record-set.js'

const PARENT = 'parent.'

/** An included row, and the server's version of it under the same parent. */
interface Child {
  readonly _row: WireRow
  readonly _held: WireRow | undefined
}

/** Whether the server's rows are those of other values than the parent has now. */
function isRelinked(shape: RelatedShape, { _row: row, _change: change, _stored: stored }: Parent): boolean {
  if (!stored) return true
  if (!change) return false
  const params = readsOf(shape)._params.filter((name) => name.startsWith(PARENT))
  const columns = [...Object.values(shape.on ?? {}), ...params.map((name) => name.slice(PARENT.length))]
  return columns.some((column) => hasWritten(change, [column]) && !same(row[column], stored[column]))
}

/** The primary key that a parent refers to, if the include follows a foreign key. */
function referredKey({ key, on }: RelatedShape, parent: Columns): RecordId | undefined {
  if (!on || !key.every((column) => column in on)) return undefined
  const values = key.map((column) => parent[on[column] as string] ?? null)
  return (values.length > 1 ? values : values[0]) as RecordId
}

/** Whether the joined columns are equal. Undefined if one is unknown, or there are none. */
function joins({ on }: RelatedShape, parent: Columns, row: Columns): boolean | undefined {
  const pairs = Object.entries(on ?? {}).map(([own, theirs]) => [row[own], parent[theirs]])
  const known = pairs.filter((pair) => !pair.includes(undefined))
  if (known.some(([a, b]) => a === null || String(a) !== String(b))) return false
  return on && known.length === pairs.length ? true : undefined
}

export function withParent(params: Columns, parent: Columns): Columns {
  const bound: Record<string, unknown> = { ...params }
  for (const column in parent) bound[PARENT + column] = parent[column]
  return bound
}

/** One parent's include, while writes are applied to the server's rows. */
class Relation {
  readonly #context: Context
  readonly #shape: RelatedShape
  readonly #parent: Parent
  readonly #before: readonly WireRow[]
  readonly #relinked: boolean
  /** Through a junction table: whether rows are linked, by the text of their key. */
  readonly #links: ReadonlyMap<string, boolean> | undefined
  #compare: ReturnType<typeof guessOrder> | undefined

  constructor(context: Context, shape: RelatedShape, parent: Parent, before: readonly WireRow[]) {
    this.#context = context
    this.#shape = shape
    this.#parent = parent
    this.#before = before
    this.#relinked = isRelinked(shape, parent)
    this.#links = shape.through && linksOf(context, shape, parent._id, !parent._stored)
  }

  _children(): Child[] {
    const shape = this.#shape
    const affected = this.#context._affected(shape)
    if (!this.#relinked && !affected.size && !this.#links?.size) {
      return this.#before.map((row) => ({ _row: row, _held: row }))
    }
    const held = new Map(this.#before.map((row) => [nameIn(shape, row), row]))
    const rows = [...this.#before]
    for (const [name, row] of held) this.#place(rows, row, this.#kept(row, affected.get(name)))
    for (const [name, record] of this.#candidates()) {
      if (!held.has(name)) this.#place(rows, undefined, this.#entered(affected.get(name), record))
    }
    const unchanged = new Set(this.#before)
    return rows
      .slice(0, shape.limit || undefined)
      .map((row) => ({ _row: row, _held: unchanged.has(row) ? row : held.get(nameIn(shape, row)) }))
  }

  get #isFull(): boolean {
    return this.#before.length === this.#shape.limit
  }

  /** The records that writes may have brought under this parent, by name. */
  #candidates(): Map<string, Shown> {
    const [context, shape, parent] = [this.#context, this.#shape, this.#parent._row]
    const referred = referredKey(shape, parent)
    const searches = this.#relinked && shape.on && referred === undefined
    const found = searches ? context._joining(shape.of, shape.on, parent) : new Map<string, Shown>()
    // A write names these records, so even a result that is closed may supply them.
    const named: RecordId[] = [...(this.#links?.keys() ?? [])]
    if (this.#relinked && referred !== undefined) named.push(referred)
    for (const id of named) {
      const record = context._record(shape.of, id)
      if (record) found.set(nameOf(record.of, record.id), record)
    }
    const affected = context._affected(shape)
    for (const name of affected._joining(shape.key, shape.on, parent)) {
      const record = affected.get(name) as Shown
      if (mayMove(shape, record, this.#isFull)) found.set(name, record)
    }
    return found
  }

  /** What becomes of a row that the server has here. */
  #kept(held: WireRow, change: Shown | undefined): WireRow | undefined {
    const shape = this.#shape
    const id = idOf(shape.key, held) as RecordId
    if (change?.row === null || this.#links?.get(String(id)) === false) return undefined
    const row = change ? (columnsOver(shape.key, change, held) as Columns) : held
    if (this.#relinked || (change && mayMove(shape, change, false))) {
      // The row may lack the joined columns, which another result can have.
      const known = change ? row : { ...this.#context._server(shape.of, id), ...held }
      if (joins(shape, this.#parent._row, known) === false || !this.#passes(change, known, true)) return undefined
    }
    return change ? project(shape, row, held) : held
  }

  /** The row of a record that the server does not have here, if it enters. */
  #entered(change: Shown | undefined, record: Shown): WireRow | undefined {
    const shape = this.#shape
    const row = change ? columnsOver(shape.key, change, undefined) : this.#context._complete(shape, record)
    if (!row) return undefined
    const linked = this.#links ? this.#links.get(String(record.id)) : joins(shape, this.#parent._row, row)
    if (!linked || !this.#passes(change, row, false)) return undefined
    // Behind the last row of a full list there may be others that the page does not know.
    const edge = shape.kind === 'many' && this.#isFull && !this.#relinked ? this.#before.at(-1) : undefined
    return edge && this.#order(edge, row) < 0 ? undefined : project(shape, row, undefined)
  }

  #passes(change: Shown | undefined, row: Columns, held: boolean): boolean {
    const params = withParent(this.#context._params, this.#parent._row)
    const candidate = { _record: change, _row: row, _held: held, _wasExcluded: () => this.#wasExcluded(row) }
    return passes(this.#context, this.#shape, params, candidate)
  }

  #wasExcluded(row: Columns): boolean {
    const [context, shape, parent] = [this.#context, this.#shape, this.#parent._stored]
    const stored = context._server(shape.of, idOf(shape.key, row) as RecordId)
    if (!stored) return false
    // Without the server's list, only a row that the parent refers to is presumed to pass.
    if (!parent) return referredKey(shape, this.#parent._row) === undefined
    return joins(shape, parent, stored) === true && mayPass(shape, withParent(context._params, parent), stored)
  }

  readonly #order = (a: Columns, b: Columns): number => {
    this.#compare ??= guessOrder(this.#shape.order)
    return this.#compare(a, b)
  }

  #place(rows: WireRow[], held: WireRow | undefined, next: WireRow | undefined): void {
    if (held === next) return
    let at = held ? rows.indexOf(held) : -1
    if (held) rows.splice(at, 1)
    if (!next) return
    const moved = !held || this.#shape.order?.keys.some(({ column }) => !same(held[column], next[column]))
    if (moved) at = search(rows, next, this.#order)
    rows.splice(at, 0, next)
  }
}

function project({ columns, include }: RelatedShape, record: Columns, held: WireRow | undefined): WireRow {
  const own = columns.filter((column) => column in record && !include?.[column])
  if (held && own.every((column) => same(held[column], record[column]))) return held
  return Object.freeze({ ...held, ...Object.fromEntries(own.map((column) => [column, record[column]])) })
}

/** The rows that a parent includes after the writes. `before` are those of the server. */
export function related(context: Context, shape: RelatedShape, parent: Parent, before: readonly WireRow[]): Child[] {
  return new Relation(context, shape, parent, before)._children()
}
