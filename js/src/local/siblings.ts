/** A declared write names one entity, but changes the same row in all entities of its table. */
import type { DeclaredWrite } from '../mutation/declared.js'
import type { AnyOptions } from '../mutation/types.js'
import type { Touch } from './store.js'

const writesOf = ({ steps, write }: AnyOptions): readonly DeclaredWrite[] => steps ?? (write ? [write] : [])

/** An entity that a mutation writes, and the others of its table. */
export const withSiblings = (options: AnyOptions, of: string): string[] => [
  of,
  ...(writesOf(options).find((write) => write.of === of)?.also ?? []),
]

/** The records that the server will name. Conflicts and dependencies go by these alone. */
export function withoutSiblings(options: AnyOptions, touched: Map<string, Touch>): Map<string, Touch> {
  const writes = writesOf(options)
  if (options.local || !writes.some(({ also }) => also)) return touched
  return new Map([...touched].filter(([, touch]) => writes.some(({ of }) => of === touch.of)))
}
