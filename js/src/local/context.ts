import type { Columns, RecordId } from '../definitions/tx.js'
import type { CountedRows, WireRow } from '../protocol/frames.js'
import type { Level } from './level-index.js'
import type { RecordSet, Shown } from './record-set.js'

/** The row whose include is predicted. */
export interface Parent {
  readonly _id: unknown
  /** Its columns, after the writes. */
  readonly _row: Columns
  readonly _change: Shown | undefined
  /** Its row as the server has sent it with this include, if it has. */
  readonly _stored: WireRow | undefined
}

/** Applies the writes to included counts. */
export interface Counter {
  /** The count to show, or undefined if no write concerns it. A new parent lacks `stored`. */
  _value(rows: CountedRows, params: Columns, parent: Parent, stored: number | undefined): number | undefined
}

/**
 * What the page knows, as one query may use it. If that query follows the server, `_joining`,
 * `_implied` and the lists of `_elsewhere` come only from results that follow it too: any other may
 * still have rows that were deleted or revoked since.
 */
export interface Context {
  /** The parameters of the query. */
  readonly _params: Columns
  /** The records of an entity that writes change. */
  _changed(of: string): RecordSet
  /** The same for a level, with the records that writes to its subqueries may move in or out. */
  _affected(level: Level): RecordSet
  /** Whether a write to another entity than `of` has a key in any column. */
  _mentions(key: unknown, of: string): boolean
  /** A record as the server has it, from any result. */
  _server(of: string, id: RecordId): Columns | undefined
  /** The record whose primary key has the same text as `id`, from any result or write. */
  _record(of: string, id: RecordId): Shown | undefined
  /** The records of results whose columns equal those of `parent`, as `on` pairs them. */
  _joining(of: string, on: Readonly<Record<string, string>>, parent: Columns): Map<string, Shown>
  /** The links that included rows imply. They have no primary key. */
  _implied(of: string): RecordSet
  /** A record's row in another place, where the server has sent the same include for it. */
  _elsewhere(level: Level, name: string, member: string): WireRow | undefined
  /** The row of a record, or null if it lacks columns of the level. */
  _complete(level: Level, record: Shown): Columns | null
  /** A count after the writes, if it follows any. `stored` is the server's. */
  _count(rows: CountedRows, parent: Parent, stored: number | undefined): number | undefined
  /** The temporary key that a record had. */
  _first(name: string): string | undefined
}
