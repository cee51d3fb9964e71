/** Conflict rules that hold with and without an outbox. */

import type { Columns } from '../definitions/tx.js'
import type { Shape } from '../protocol/frames.js'
import { type QueryHost, queriesOf } from '../query/shared-query.js'
import { attempt } from '../util/observable.js'
import { isSupplied } from './declared.js'
import { orm } from './orm-hooks.js'
import type { Attempt } from './request.js'
import type { AnyOptions } from './types.js'
import { copyInput } from './writing.js'

const MAX_MERGES = 3

export const pick = (row: Columns, columns: readonly string[]): Columns =>
  Object.fromEntries(columns.filter((column) => column in row).map((column) => [column, row[column]]))

type Level = Pick<Shape, 'of' | 'key' | 'include'>

const withIncludes = (level: Level): Level[] => [
  level,
  ...Object.values(level.include ?? {}).flatMap((include) => ('of' in include ? withIncludes(include) : [])),
]

/** Completes a definition that does not know that the server compares its write with `before`. */
export function withConflicts(client: QueryHost, name: string, options: AnyOptions): AnyOptions {
  const compared = client._context.connection.conflicts.get(name)
  const { conflict, local, send, steps } = options
  const isComplete = conflict && (local ?? options.write ?? steps)
  if (!compared || send || isComplete) return options
  // Without a query of the entity, the user has seen nothing to compare.
  const levels = queriesOf(client).flatMap(({ _shape }) => (_shape ? withIncludes(_shape) : []))
  const key = levels.find(({ of }) => of === compared.of)?.key
  return key ? { write: { ...compared, key }, ...options, conflict: conflict ?? 'server-wins' } : options
}

/** Of the columns that a write changes, those that are compared: not `$now` and the like. */
export function comparedColumns({ write }: AnyOptions, changed: readonly string[]): readonly string[] {
  return changed.filter((column) => !write?.update || isSupplied(write.update[column]))
}

interface Mergeable {
  readonly input: unknown
  readonly before?: Columns | undefined
  readonly merges?: number
}

/** What the mutation's `merge` makes of a conflict about a record. Undefined: the write fails. */
export function mergeConflict(
  { conflict }: AnyOptions,
  { input, before = {}, merges = 0 }: Mergeable,
  { no, theirs }: Attempt,
  record: string | undefined,
) {
  if (no?.code !== 'CONFLICT' || !theirs || typeof conflict !== 'object' || merges >= MAX_MERGES) return undefined
  return attempt(() => {
    const shown = (columns: Columns) => orm._columns?.(record, columns) ?? columns
    const merged = conflict.merge(input, shown(theirs), shown(before))
    if (merged === undefined) return undefined
    return { input: copyInput(merged), before: pick(theirs, Object.keys(before)), merges: merges + 1 }
  })
}
