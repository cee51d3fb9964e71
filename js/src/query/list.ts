import { freeze } from '../util/freeze.js'
import type { ItemsFrame, PatchFrame, SnapshotFrame, WireRow } from '../protocol/frames.js'
import { canonical, checksum } from '../util/checksum.js'
import { edited, expand, reuse } from './edit.js'

interface Entry {
  readonly _key: string
  /** Another object with the same values may take its place, if that is what the page shows. */
  _row: WireRow
  /** That of the row, once it was needed. */
  _sum?: bigint
}

/** The rows of a live query at one version. It is not changed: a patch makes another. */
export interface List {
  readonly _version: number
  readonly _epoch: string
  readonly _key: readonly string[] // the columns of the primary key
  readonly _entries: readonly Entry[]
  /** That of all rows, once it was needed: rows from the disk are shown before. */
  _sum?: bigint | undefined
  _rows: readonly WireRow[]
}

/** The epoch of a list that a denial has emptied. */
export const WITHDRAWN = 'withdrawn'

/** The epoch of a list that the client has changed. No patch of the server fits it. */
export const CORRECTED = 'corrected'

// As the server writes the key of a deleted row.
function keyOf(columns: readonly string[], row: WireRow): string {
  return canonical(columns.length > 1 ? columns.map((column) => row[column]) : row[columns[0] as string])
}

/**
 * The entry of a row. One that is the same as before keeps its object, and so do the unchanged
 * objects inside a row, so that who compares by reference does nothing. An edited row has kept
 * those already.
 */
function entryOf(key: string, row: WireRow, before: Entry | undefined, isEdited?: boolean): Entry {
  if (row === before?._row) return before
  const entry = { _key: key, _row: row }
  if (before && sumOf(before) === sumOf(entry)) return before
  entry._row = freeze(isEdited ? row : (reuse(before?._row, row) as WireRow))
  return entry
}

const sumOf = (entry: Entry) => (entry._sum ??= checksum(canonical(entry._row)))

const total = (list: List) => (list._sum ??= list._entries.reduce((sum, entry) => sum + sumOf(entry), 0n))

const made = (list: Omit<List, '_rows'>): List => ({ ...list, _rows: Object.freeze(list._entries.map(({ _row }) => _row)) })

export function fromSnapshot({ version, epoch, key, rows }: Omit<SnapshotFrame, 'type' | 'qid'>, before: List | undefined): List {
  const known = new Map(before?._entries.map((entry) => [entry._key, entry]))
  const entries = rows.map((row) => {
    const name = keyOf(key, row)
    return entryOf(name, row, known.get(name))
  })
  return made({ _version: version, _epoch: epoch, _key: key, _entries: entries })
}

/** The list of a snapshot that refers to the rows of `earlier`; undefined if that does not fit. */
export function fromItems(frame: ItemsFrame, earlier: List | undefined): List | undefined {
  try {
    const rows = expand(earlier?._entries.map(({ _row }) => _row) ?? [], frame.items) as WireRow[]
    const list = fromSnapshot({ ...frame, rows }, earlier)
    // The sum is the same for any order.
    const inOrder = BigInt(`0x${frame.orderSum}`) === checksum(shortSums(list, rows.length))
    return inOrder && digest(list) === frame.sum ? list : undefined
  } catch {
    return
  }
}

/** The list after a patch; undefined if that does not fit. */
export function patched(list: List, { version, ops }: PatchFrame): List | undefined {
  const entries = [...list._entries]
  let sum = total(list)
  // A row that is taken out first and put in elsewhere is the same one.
  const gone = new Map<string, Entry>()
  for (const op of ops) {
    const put = 'at' in op
    const key = 'put' in op ? keyOf(list._key, op.put) : canonical(put ? op.edit : op.del)
    // Most rows change where they stand.
    const index = put && entries[op.at]?._key === key ? op.at : entries.findIndex(({ _key }) => _key === key)
    if (index >= 0) {
      const [entry] = entries.splice(index, 1) as [Entry]
      sum -= sumOf(entry)
      gone.set(key, entry)
    } else if (!put) return
    if (put) {
      if (!(op.at >= 0 && op.at <= entries.length)) return
      const before = gone.get(key)
      let row: WireRow
      try {
        row = 'put' in op ? op.put : (edited((before as Entry)._row, op) as WireRow)
      } catch {
        return
      }
      const entry = entryOf(key, row, before, 'edit' in op)
      entries.splice(op.at, 0, entry)
      sum += sumOf(entry)
    }
  }
  return made({ ...list, _version: version, _entries: entries, _sum: sum })
}

/** Whether a frame is known to leave all rows of a list as they are. */
export function keepsRows(list: List, frame: SnapshotFrame | ItemsFrame | PatchFrame): boolean {
  if (frame.sum === digest(list)) return true
  if (frame.type === 'patch') {
    const keys = new Set(list._entries.map(({ _key }) => _key))
    return frame.ops.every((op) => 'put' in op && !keys.has(keyOf(list._key, op.put)))
  }
  const rows = new Set('items' in frame ? [] : frame.rows.map((row) => canonical(row)))
  return list._entries.every(({ _row }) => rows.has(canonical(_row)))
}

/** The checksum of the rows, as the server writes it. */
export function digest(list: List): string {
  return BigInt.asUintN(64, total(list)).toString(16).padStart(16, '0')
}

/** The member `have` of a subscribe, for at most `count` rows. */
export function shortSums(list: List, count: number): string {
  return list._entries
    .slice(0, count)
    .map((entry) => sumOf(entry).toString(16).padStart(16, '0').slice(8))
    .join('')
}
