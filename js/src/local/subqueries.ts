/** Predicts `IN (SELECT …)` and `EXISTS` from the writes that the page has made. */

import type { Columns } from '../definitions/tx.js'
import { type InnerRows, match, type PredicateNode } from '../match/index.js'
import { isTemporary } from '../mutation/temporary.js'
import { leavesOf } from './conditions.js'
import type { Context } from './context.js'
import type { Level } from './level-index.js'
import { originalsOf } from './links.js'
import { hasWritten, keyedRow, type RecordSet } from './record-set.js'

/** Whether the subquery finds at most one record for a row, so that removing it is decisive. */
function isUnique({ key, on, where }: InnerRows): boolean {
  const root = where?.where
  const tests = root?.op === 'and' ? (root.args ?? []) : [root]
  return key.every(
    (column) => column in on || tests.some((test) => test?.op === '=' && test.column === column && !test.other),
  )
}

/** Whether each of the written records that join a row passes the subquery's condition. */
function passing(context: Context, inner: InnerRows, records: RecordSet, row: Columns) {
  const { of, key, on, where } = inner
  const read = [...Object.keys(on), ...leavesOf(where?.where).flatMap(({ column, other }) => [column, other])]
  return records._joining(key, on, row).flatMap((name) => {
    const record = records.get(name)
    const change = context._changed(of).get(name)
    if (!record || !change || !hasWritten(change, read)) return []
    return [where ? match(where, context._params, keyedRow(key, record) ?? {}) : true]
  })
}

/**
 * Whether a subquery finds anything for a row. Undefined if only the server can tell.
 *
 * A key that the database does not have yet is in no other table, unless a write puts it there.
 * `isNew` says that the row's own key is such a key.
 */
export function findsRows(
  context: Context,
  level: Level,
  { column, inner }: PredicateNode,
  row: Columns,
  isNew: () => boolean,
): boolean | undefined {
  const hasNewKey = (column: string) =>
    isTemporary(row[column]) || (level.key.length === 1 && level.key[0] === column && isNew())
  if (!inner) return column && hasNewKey(column) && !context._mentions(row[column], level.of) ? false : undefined

  const written = inner.flatMap((one) => passing(context, one, context._changed(one.of), row))
  if (written.includes(true)) return true
  if (written.includes(undefined)) return undefined
  const isRemoved = (one: InnerRows) =>
    isUnique(one) && passing(context, one, originalsOf(context, context._changed(one.of)), row).includes(true)
  return inner.some((one) => Object.values(one.on).some(hasNewKey) || isRemoved(one)) ? false : undefined
}
