import type { RecordRef } from '../definitions/tx.js'
import { TidewireError } from '../util/error.js'
import type { ReadOptions } from './read.js'
import { type Endpoint, request } from './request.js'

/** Options of `Backend.can`. */
export interface CanOptions {
  /** The user who is asked about: `{ id, claims }`, as handlers get it. */
  readonly actor: NonNullable<ReadOptions['actor']>
}

/** Asks whether the rules let a user read, update or delete a record. */
export async function can(
  endpoint: Endpoint,
  record: RecordRef<unknown>,
  operation: 'read' | 'update' | 'delete',
  options: CanOptions,
): Promise<boolean> {
  const { actor }: Partial<CanOptions> = options ?? {}
  if (!actor) throw new TidewireError('DATA_INVALID', { cause: 'can needs the option actor, such as { id, claims }' })
  const { allowed } = await request<{ allowed: unknown }>(endpoint, {
    method: 'POST',
    path: `entities/${encodeURIComponent(record.of)}/can`,
    body: JSON.stringify({ actor, operation, id: record.id }),
    expects: 'allowed',
  })
  return allowed === true
}
