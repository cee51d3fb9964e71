import type { AnyRow } from '../definitions/definitions.js'
import type { GivenId, RecordId, RecordRef, Tx } from '../definitions/tx.js'

/** The row types of entities whose names and columns are not known to the type checker. */
export type AnyEntities = Readonly<Record<string, AnyRow>>

/** What `defineEntity` returns. */
type Entity<Row> = (id: RecordId) => RecordRef<Row>

type Change<Row> = Partial<Row> | ((row: Row) => Partial<Row>)

/**
 * A {@link Tx} that knows the entities' names and columns. A record is named by its entity's name
 * or definition with a primary key, or by a reference such as `cardRecord(7)`.
 */
export interface EntityTx<Entities = AnyEntities> extends Pick<Tx, 'now'> {
  /** The record as it is shown: frozen. Undefined if no list has it. */
  get<Row>(record: RecordRef<Row>): Row | undefined
  get<Row>(of: Entity<Row>, id: GivenId): Row | undefined
  get<Name extends keyof Entities>(of: Name, id: GivenId): Entities[Name] | undefined
  /** A new record. The columns of its primary key are set from the id. */
  insert<Row>(record: RecordRef<Row>, row: Partial<Row>): void
  insert<Row>(of: Entity<Row>, id: GivenId, row: Partial<Row>): void
  insert<Name extends keyof Entities>(of: Name, id: GivenId, row: Partial<Entities[Name]>): void
  /** Changes columns of a record. Does nothing if no list has it. */
  update<Row>(record: RecordRef<Row>, change: Change<Row>): void
  update<Row>(of: Entity<Row>, id: GivenId, change: Change<Row>): void
  update<Name extends keyof Entities>(of: Name, id: GivenId, change: Change<Entities[Name]>): void
  delete(record: RecordRef<unknown>): void
  delete(of: Entity<unknown> | keyof Entities, id: GivenId): void
}

/** Lets a `Tx` take definitions and references. */
export function entityTx(tx: Tx): EntityTx<never> {
  const adapt =
    (method: (of: string, id: RecordId, value: never) => unknown) =>
    (first: string | Entity<unknown> | RecordRef, second: never, third: never) => {
      if (typeof first === 'object') return method(first.of, first.id, second)
      return method(typeof first === 'string' ? first : first(second).of, second, third)
    }
  const { now, get, insert, update } = tx
  return { now, get: adapt(get), insert: adapt(insert), update: adapt(update), delete: adapt(tx.delete) } as never
}
