/** A record whose columns are not known to the type checker. */
export type Columns = Readonly<Record<string, unknown>>

/** The primary key of a record, as rows have it; an array if it has several columns. */
export type RecordId = string | number | readonly (string | number)[]

/** A primary key as an optimistic update may give it. */
export type GivenId = RecordId | bigint | readonly (string | number | bigint)[]

/** What the user saw in the columns that a write changes. */
export type Before = Columns

/** What a prediction can do. Records are named by their entity and primary key. */
export interface Tx<Id = RecordId> {
  /**
   * When the user did it, as the server's clock has it: the same in each replay. For columns that
   * the database sets by its own clock. A text such as `2026-12-23T15:50:00.000Z`.
   */
  readonly now: string
  /** The record as it is shown: frozen. Undefined if no list has it. */
  get<Row = Columns>(of: string, id: Id): Row | undefined
  /** A new record. The columns of its primary key are set from `id`. */
  insert(of: string, id: Id, row: Columns): void
  /** Changes the columns that are not undefined. Does nothing if no list has the record. */
  update<Row = Columns>(of: string, id: Id, change: Partial<Row> | ((row: Row) => Partial<Row>)): void
  delete(of: string, id: Id): void
}

/**
 * When somebody else has changed the same columns since the user saw them:
 * - `server-wins`: the write has no effect, and fails with CONFLICT.
 * - `merge`: gives the input of another write from the user's input, the record as it is, and what
 *   the user saw; or nothing, and the write fails. At most three times.
 *
 * The server decides whether there is a conflict, and only of mutations that are declared so.
 */
export type Conflict<Input> = 'server-wins' | { readonly merge: (mine: Input, theirs: Columns, before: Before) => Input | undefined }

/** A record of an entity. */
export interface RecordRef<Row = Columns> {
  readonly of: string
  readonly id: RecordId
  /** Only for the type checker. */
  readonly row?: Row
}

