/** The types of the webhook `committed`, to which files of `tidewire types` refer. */

import type { Columns, RecordId } from '../definitions/tx.js'
import type { MutationDefinition } from './define.js'

/** A row that a mutation has written. `old` and `row` are missing in a truncated event. */
export interface CommittedRecord<Entity = string, Id = RecordId, Row = Columns> {
  readonly of: Entity
  readonly id: Id
  /** The row before the mutation, or null for an insert. */
  readonly old?: Row | null
  /** The row after the mutation, or null for a delete. */
  readonly row?: Row | null
}

/** What the event of a declared write has. */
export interface CommittedRecords<Name, Definition, Written> {
  readonly mutation: Name
  readonly input: Definition extends MutationDefinition<infer Input, infer _Result> ? Input : never
  readonly records: readonly Written[]
}

/** What the event of a mutation with `sql` has. `result` is missing in a truncated event. */
export interface CommittedResult<Name, Definition> {
  readonly mutation: Name
  readonly input: Definition extends MutationDefinition<infer Input, infer _Result> ? Input : never
  readonly result?: Definition extends MutationDefinition<infer _Input, infer Result> ? Result : never
}

/** What the event of any mutation has. */
export interface AnyCommitted {
  readonly mutation: string
  readonly input: Columns
  readonly records?: readonly CommittedRecord[]
  readonly result?: unknown
}
