/** How `tidewire/orm` reaches the parts of the client that no generated definition passes. */
import type { RowCodec } from '../definitions/definitions.js'
import type { Columns, Tx } from '../definitions/tx.js'
import { pageWide } from '../util/page.js'

/** It is empty unless the page has imported a file of `tidewire types --orm`. */
export const orm = /* @__PURE__ */ pageWide('orm', (): Partial<OrmHooks> => ({}))

interface OrmHooks {
  _tx(tx: Tx): Tx
  _columns(record: string | undefined, columns: Columns): Columns
  _record<T>(of: string, record: T): T
  _outbox<T>(outbox: T): T
  _origin(row: object): object | undefined
  _rowsOf(query: string): RowCodec | undefined
}
