/** Shows optimistic updates in the included rows of a result. Aggregates stay the server's. */
import { match } from '../match/index.js'
import { canonical } from '../query/checksum.js'
import { idOf, rowsIn } from '../query/included.js'
import type { RelatedShape, Shape, WireRow } from '../socket/frames.js'
import { firstKeys, isTemporary, nameOf } from '../write/keys.js'
import type { Columns, RecordId } from '../write/tx.js'
import { guessOrder, search } from './guess.js'
import { type LinkRecords, linksOf } from './links.js'
import { cached, keyedRow, type RecordSet, type Shown } from './record-set.js'

export type Level = Omit<Shape, 'params'>
type Compare = ReturnType<typeof guessOrder>

/** What a join needs of the store. */
export interface Records extends LinkRecords {
  /** The row of a known record, or null if it lacks columns of the shape. */
  _complete(shape: Level, record: Shown): Columns | null
  /** The temporary key that a record had. */
  _first(name: string): string | undefined
}

const nameIn = ({ of, key }: Level, row: Columns) => nameOf(of, idOf(key, row) as RecordId)

export const sameRows = (a: readonly unknown[], b: readonly unknown[]) =>
  a.length === b.length && a.every((row, i) => row === b[i])

/** Whether two JSON values are the same. */
export const same = (a: unknown, b: unknown) =>
  Object.is(a, b) || (!!a && typeof a === 'object' && canonical(a) === canonical(b))

/** Whether two joined rows are equal. Included rows that are one object are not visited. */
function sameJoined(shape: Level, a: WireRow, b: WireRow): boolean {
  if (a === b) return true
  return shape.columns.every((column) => {
    const include = shape.include?.[column]
    if (!include || !('of' in include)) return same(a[column], b[column])
    const [ours, theirs] = [rowsIn(a[column]), rowsIn(b[column])]
    return ours.length === theirs.length && ours.every((row, i) => sameJoined(include, row, theirs[i] as WireRow))
  })
}

const entities = /* @__PURE__ */ new WeakMap<Level, readonly string[]>()

/** The entities whose rows a shape shows or is linked by, on any level. */
export function entitiesOf(shape: Level): readonly string[] {
  return cached(entities, shape, () => {
    const nested = Object.values(shape.include ?? {}).flatMap((include) =>
      'of' in include ? [...entitiesOf(include), ...(include.through ?? []).map(({ of }) => of)] : [],
    )
    return [...new Set([shape.of, ...nested])]
  })
}

/** The last result for each row, so that an equal result is the same object. */
const joined = /* @__PURE__ */ new WeakMap<WireRow, WireRow>()

/** Returns the row itself if no write concerns its includes. */
export function join(records: Records, shape: Level, params: Columns, row: WireRow): WireRow {
  const name = nameIn(shape, row)
  const record = records._changed(shape.of).get(name)
  const changed = record && keyedRow(shape.key, record)
  const parent = changed ? { ...row, ...changed } : row
  let next = row
  for (const [member, include] of Object.entries(shape.include ?? {})) {
    let value = row[member] ?? (include.kind === 'count' ? 0 : null)
    if ('of' in include) {
      const before = rowsIn(value)
      const unread = !(member in row)
      const links = include.through && linksOf(records, include, idOf(shape.key, row), unread)
      const rows = related(records, include, params, parent, before, !!changed || unread || !!links?.size, links)
      if (include.kind === 'one') value = rows[0] ?? null
      else if (!value || !sameRows(rows, before)) value = Object.freeze(rows)
    }
    if (value !== row[member]) next = Object.freeze({ ...next, [member]: value })
  }
  if (next !== row) {
    const last = joined.get(row)
    if (last && sameJoined(shape, last, next)) next = last
    joined.set(row, next)
  }
  const id = idOf(shape.key, row)
  const first = isTemporary(id) ? id : records._first(name)
  if (first) firstKeys.set(next, first)
  return next
}

function related(
  records: Records,
  shape: RelatedShape,
  params: Columns,
  parent: Columns,
  before: readonly WireRow[],
  rejoin: boolean,
  links: ReadonlyMap<string, boolean> | undefined,
): WireRow[] {
  const changed = records._changed(shape.of)
  const rows = [...before]
  if (rejoin || changed.size) {
    const known = rejoin ? records._known(shape.of) : undefined
    const old = new Map(before.map((row) => [nameIn(shape, row), row]))
    const joining = (set?: RecordSet) =>
      links
        ? [...links.keys()].flatMap((id) => set?._joining(shape.key, { [shape.key[0] as string]: 'id' }, { id }) ?? [])
        : (set?._joining(shape.key, shape.on, parent) ?? [])
    let compare: Compare | undefined
    const order: Compare = (a, b) => {
      compare ??= guessOrder(shape.order)
      return compare(a, b)
    }
    let bound: Columns | undefined
    for (const name of new Set([...old.keys(), ...joining(changed), ...joining(known)])) {
      const [held, change, other] = [old.get(name), changed.get(name), known?.get(name)]
      if (!change && !rejoin) continue
      const record = change ? keyedRow(shape.key, change) : ((other && records._complete(shape, other)) ?? held)
      bound ??= shape.where ? withParent(params, parent) : params
      // Without proof either way, the row is where the server has it.
      const shown = record && (belongs(shape, bound, parent, record, links) ?? held)
      place(shape, order, rows, held, shown ? project(shape, record, held) : undefined)
    }
  }
  return rows.slice(0, shape.limit || undefined).map((row) => join(records, shape, params, row))
}

function withParent(params: Columns, parent: Columns): Columns {
  const bound: Record<string, unknown> = Object.assign({}, params)
  for (const column in parent) bound[`parent.${column}`] = parent[column]
  return bound
}

/** Undefined if a joined column is unknown, or `links` does not have the row. */
function belongs(
  { key, on, where }: RelatedShape,
  params: Columns,
  parent: Columns,
  row: Columns,
  links: ReadonlyMap<string, boolean> | undefined,
): boolean | undefined {
  const pairs = Object.entries(on ?? {}).map(([own, theirs]) => [row[own], parent[theirs]])
  const known = pairs.filter((pair) => !pair.includes(undefined))
  if (known.some(([a, b]) => a === null || String(a) !== String(b))) return false
  const truth = where && match(where, params, row)
  if (truth === false || truth === null) return false
  return on && known.length === pairs.length ? true : links?.get(String(idOf(key, row)))
}

function project({ columns, include }: Level, record: Columns, held: WireRow | undefined): WireRow {
  const own = columns.filter((column) => column in record && !include?.[column])
  if (held && own.every((column) => held[column] === record[column])) return held
  return Object.freeze({ ...held, ...Object.fromEntries(own.map((column) => [column, record[column]])) })
}

function place(
  { order }: Level,
  compare: Compare,
  rows: WireRow[],
  held: WireRow | undefined,
  next: WireRow | undefined,
): void {
  if (held === next) return
  let at = held ? rows.indexOf(held) : -1
  if (held) rows.splice(at, 1)
  if (!next) return
  if (!held || order?.keys.some(({ column }) => held[column] !== next[column])) at = search(rows, next, compare)
  rows.splice(at, 0, next)
}
