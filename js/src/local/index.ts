/**
 * Writes that show at once, wait for a connection, and outlive the page.
 *
 * ```ts
 * const renameCard = defineMutation<{ id: number; title: string }>('renameCard', {
 *   local: (tx, { id, title }) => tx.update('card', id, { title }),
 * })
 * const client = createClient({ url: '/v1/socket', token, local: local() })
 * client.mutate(renameCard({ id: 7, title: 'b' })) // all lists show it when this returns
 * ```
 *
 * # What is shown
 * The rows of the server, with the predictions of the writes that wait replayed over them, in their
 * order. A prediction is shown until the lists have what the write has done, not until it is
 * answered: so no old value comes back. Rows that no write touches are those of the server, also
 * while writes wait.
 *
 * # What becomes of a write
 * It is sent when there is a connection, in the order of the user's actions, and done once. One
 * that is refused goes to the failed list, and does not hold up the next.
 */
import { type Client, type LocalOption, theClient } from '../client/client.js'
import type { Observable } from '../util/observable.js'
import { keyOf, newId, temporary } from '../mutation/keys.js'
import { createLocal } from './local.js'
import { createOutbox } from './outbox.js'
import { isPending } from './pending-rows.js'
import { preload } from './preload.js'
import type { Columns, RecordRef } from '../definitions/tx.js'
import { checkStorage } from './storage.js'
import type { Local, LocalOptions, OutboxView, RecordState } from './types.js'

export type { DeclaredStep, DeclaredWrite } from '../mutation/declared.js'
export type { FailedItem, InstantOptions, LocalOptions, OutboxView, PendingItem, RecordState } from './types.js'
export type { Before, Columns, Conflict, RecordId, RecordRef, Tx } from '../definitions/tx.js'
export type { FailedWrite, OutboxStorage, Write } from './write.js'

function localOption(options: LocalOptions = {}): LocalOption {
  checkStorage(options.storage)
  return (client) => createLocal(client, options, createOutbox)
}

/** Makes the option `local` of `createClient`. */
export const local = /* @__PURE__ */ Object.assign(localOption, {
  /** A primary key for a new record, where the table takes one from the client: a UUIDv7. */
  id: newId,
  /**
   * A primary key for a new record that the database will number. It stands for the real one until
   * the server has named that, also in later writes.
   */
  temporary,
  /** The key of a row for lists of a framework: it stays when the database names the row. */
  keyOf,
  /**
   * Whether a row of a query, or a row that it includes, has a write that waits for its response.
   * It needs the option `markPending`, and the row itself: a copy is never pending.
   */
  isPending,
  /**
   * Subscribes to a query without showing it, so that it can answer others. Returns a function that
   * stops that; with `instant`, the result is then kept like that of any closed query.
   */
  preload,
  /** What waits to be sent, and what was refused: of the client given, or of the newest. */
  outbox: (client?: Client): Observable<OutboxView> => localOf(client)._shownOutbox(),
  /**
   * Takes back the user's last write whose mutation is declared or has `undo`: one that was not
   * sent never was, for any other its reverse is written. Resolves with false if there is none, or
   * if somebody else has changed the same since.
   */
  undo: (client?: Client): Promise<boolean> => localOf(client)._undo(),
  /** All that is known of a record. */
  record: <Row = Columns>(record: RecordRef<Row>, client?: Client): Observable<RecordState<Row>> => localOf(client)._record(record as RecordRef) as Observable<RecordState<Row>>,
})

function localOf(client?: Client): Local {
  const local = theClient(client)._context.plugin as Local | undefined
  if (!local) throw new Error('tidewire: the client was made without local')
  return local
}
