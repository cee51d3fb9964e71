/**
 * Lets a backlog of checked edits of one record share one `before`.
 *
 * Each applied edit changes the `before` of all that wait, so n edits would be stored n²/2 times.
 * Instead a write refers to an earlier one with the same `before`, and takes over its value when
 * that one ends. An earlier client ignores the reference, and at worst reports a conflict.
 */
import { TEMPORARY } from '../mutation/temporary.js'
import type { Write } from './write.js'

export interface Sharing extends Write {
  /** The key of an earlier pending write whose `before` counts in place of this one's. */
  readonly beforeOf?: string
  readonly done?: unknown
  readonly error?: unknown
}

/** Shorter backlogs are cheap to rewrite. */
export const SHARE_ABOVE = 16

// A merge replaces `before` with values that the user has not seen.
const canShare = (row: Sharing | undefined) => !!row?.before && !row.done && !row.error && !row.merges

/** Refers to the last write with the same `before`, if any. `last` collects their keys. */
export function shared<Row extends Sharing>(row: Row, last: Map<string, string>): Row {
  // A coalescing write passes its own `before` on, and temporary keys are replaced in each write.
  if (!canShare(row) || row.merge || row.sentAt || JSON.stringify(row).includes(TEMPORARY)) return row
  const group = JSON.stringify([row.identity, row.needs, Object.keys(row.before ?? {}), row.before])
  const beforeOf = last.get(group)
  last.set(group, row.key)
  // With a spread, V8 gives each row a hidden class of its own, which slows every pass over them.
  return beforeOf ? Object.assign({}, row, { beforeOf }) : row
}

/** Replaces a reference with the `before` of the write that it leads to. */
export function detached<Row extends Sharing>(row: Row, source: Sharing | undefined): Row {
  const { beforeOf, ...own } = row
  return (source && canShare(source) ? { ...own, before: source.before } : own) as Row
}

/** After a change of the rows, detaches those that refer to a write which has ended. */
export function handedOver<Row extends Sharing>(previous: readonly Row[], rows: readonly Row[]): readonly Row[] {
  if (rows === previous || !rows.some(({ beforeOf }) => beforeOf)) return rows
  const pending = new Set<string>()
  let sources: Map<string, Row> | undefined
  return rows.map((row) => {
    if (canShare(row)) pending.add(row.key)
    if (!row.beforeOf || (canShare(row) && pending.has(row.beforeOf))) return row
    sources ??= sourcesOf(previous)
    return detached(row, sources.get(row.key))
  })
}

/** By key, the write that holds each pending write's `before`. */
function sourcesOf<Row extends Sharing>(rows: readonly Row[]): Map<string, Row> {
  const sources = new Map<string, Row>()
  for (const row of rows) if (canShare(row)) sources.set(row.key, sources.get(row.beforeOf ?? '') ?? row)
  return sources
}
