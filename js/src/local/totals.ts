/** Applies the writes to the `count(*)` values of a query with `values`. */

import type { Columns } from '../definitions/tx.js'
import { pick } from '../mutation/conflict.js'
import type { Totals, WireRow } from '../protocol/frames.js'
import { guessOrder, search } from './guess.js'
import { equal } from './record-set.js'

/** Identifies a row's group, in which null is a value. Undefined if the row lacks a column. */
export function groupKey(row: Columns, columns: readonly string[]): string | undefined {
  const values = columns.map((column) => row[column])
  if (values.includes(undefined)) return undefined
  return JSON.stringify(values.map((value) => (value === null ? null : String(value))))
}

/** The groups that writes concern, by their keys, each with one of the written rows. */
export type WrittenGroups = ReadonlyMap<string | undefined, Columns>

/**
 * The rows to show in place of the server's. A group leaves when its count is 0. A new one appears
 * only if the page knows all its values, and that no limit has cut it off. Rows that equal those in
 * `shown` stay the same objects.
 */
export function totalsOver(
  totals: Totals,
  stored: readonly WireRow[],
  shown: readonly WireRow[],
  written: WrittenGroups,
  countOf: (group: Columns, stored: number) => number,
): WireRow[] {
  const { counts, order, limit, partial } = totals
  const columns = Object.keys(totals.on)
  const canAdd = !partial && !(limit && stored.length >= limit)
  const isSortedByCount = order?.keys.some(({ column }) => counts.includes(column))
  const byGroup = (all: readonly WireRow[]) => new Map(all.map((row) => [groupKey(row, columns), row]))
  const groups = byGroup(stored)
  const earlier = byGroup(shown)
  const placed: WireRow[] = []
  for (const [key, sample] of written) {
    const held = groups.get(key)
    const group = held ?? pick(sample, columns)
    const before = Number(held?.[counts[0] as string] ?? 0)
    const count = countOf(group, before)
    if (count === before || (!held && !canAdd)) continue
    const next = Object.freeze({ ...group, ...Object.fromEntries(counts.map((name) => [name, count])) }) as WireRow
    const last = earlier.get(key)
    const row = last && equal(last, next) ? last : next
    const keepsPlace = !columns.length || (held && count && !isSortedByCount)
    if (keepsPlace) groups.set(key, row)
    else groups.delete(key)
    if (count && !keepsPlace) placed.push(row)
  }
  const rows = [...groups.values()]
  const compare = guessOrder(order)
  for (const row of placed) rows.splice(search(rows, row, compare), 0, row)
  return rows.slice(0, limit)
}
