/**
 * Live queries as collections of TanStack DB, for pages that join and group several of them.
 *
 * ```ts
 * const cards = createCollection(
 *   tidewireCollectionOptions({ query: board({ list: 7 }), getKey: (card) => card.id, insert: addCard, update: changeCard, delete: deleteCard }),
 * )
 * cards.update(12, (card) => { card.title = 'Mend the nets' })
 * ```
 *
 * # Writes
 * Each changed row is a write of its own. It shows at once, and until the live query has it. A
 * refused one is taken back, and rejects `isPersisted.promise`. The client needs `tidewire/local`.
 *
 * # Changes of others
 * TanStack DB shows them when no write of the page to this collection is under way. Where that
 * matters, use the live query itself.
 */
import type { CollectionConfig } from '@tanstack/db'
import { type Client, theClient } from '../../client/client.js'
import type { QueryRef } from '../../definitions/definitions.js'
import { isTemporary } from '../../mutation/temporary.js'
import type { MutationDefinition } from '../../mutation/define.js'
import type { MutationRef } from '../../mutation/types.js'
import { syncOnDemand } from './subsets.js'

/** A mutation; or a function that gives a write, for a mutation with another input. */
export type CollectionWrite = (...input: never[]) => MutationRef

/** What a collection is made of. A write that is left out is not possible. */
export interface TidewireCollection<Row extends object, Key extends string | number> {
  /** The live query whose rows it has. */
  readonly query: QueryRef<Row>
  /** The primary key of a row. */
  readonly getKey: (row: Row) => Key
  /** Gets the new row, as far as the mutation takes it from the client. */
  readonly insert?: CollectionWrite | undefined
  /** Gets the primary key and the changed columns. */
  readonly update?: CollectionWrite | undefined
  /** Gets the primary key. */
  readonly delete?: CollectionWrite | undefined
  /**
   * With `on-demand`, it has only the rows that queries of TanStack DB ask for. The query must list
   * their columns under `filter` and `sort`. Default: `eager`, which loads the query's result.
   */
  readonly syncMode?: 'eager' | 'on-demand' | undefined
  /** Default: the newest client that the page has made. */
  readonly client?: Client | undefined
}

type Columns = Readonly<Record<string, unknown>>
type Handlers<Row extends object, Key extends string | number> = Pick<CollectionConfig<Row, Key>, 'onInsert' | 'onUpdate' | 'onDelete'>

/** What `createCollection` takes, for a collection over a live query. */
export function tidewireCollectionOptions<Row extends object, Key extends string | number = string | number>({
  query,
  getKey,
  client,
  syncMode,
  ...writes
}: TidewireCollection<Row, Key>): CollectionConfig<Row, Key> {
  const owner = theClient(client)
  const { query: find, mutate, _context: context } = owner
  if (!context.plugin && (writes.insert || writes.update || writes.delete)) throw new Error('tidewire: a collection with writes needs a client with local')

  const handler = (write: CollectionWrite | undefined, inputOf: (change: { readonly original: Columns; readonly modified: Columns; readonly changes: Columns }, mutation: Partial<MutationDefinition>) => Columns) =>
    write &&
    (async ({ transaction }: { readonly transaction: { readonly mutations: readonly object[] } }) => {
      await Promise.all(transaction.mutations.map((change) => mutate(write(inputOf(change as never, write as never) as never)).settled))
    })

  return {
    getKey,
    ...(syncMode && { syncMode }),
    ...({
      onInsert: handler(writes.insert, ({ modified }, { options }) => taken(asInput(modified, options), options?.write)),
      onUpdate: handler(writes.update, ({ original, changes }, mutation) => ({ ...keyOf(original, mutation), ...changes })),
      onDelete: handler(writes.delete, ({ original }, mutation) => keyOf(original, mutation)),
    } as Handlers<Row, Key>),
    sync: {
      rowUpdateMode: 'full',
      sync(params) {
        if (syncMode === 'on-demand') return syncOnDemand(owner, query, getKey, params)
        const { begin, write, commit, markReady, markError } = params
        let before = new Map<Key, Row>()
        let ready = false
        return find(query).subscribe(({ status, rows, error, provisional }) => {
          const now = new Map(rows.map((row) => [getKey(row), row]))
          begin()
          for (const [key, value] of before) if (!now.has(key)) write({ type: 'delete', value })
          for (const [key, value] of now) if (before.get(key) !== value) write({ type: before.has(key) ? 'update' : 'insert', value })
          commit()
          before = now
          if (ready) return
          // Without `instant`, the provisional rows of a page that is offline are all that it gets.
          const isEarly = provisional && (context.plugin?.instant || (context.connection.connected && globalThis.navigator?.onLine !== false))
          ready = status === 'live' || (status === 'stale' && !isEarly)
          if (ready) markReady()
          else if (status === 'refused') markError(error)
        })
      },
    },
  }
}

/** A row with the server's names, if the mutation translates its input. */
const asInput = (row: Columns, options: MutationDefinition['options'] | undefined): Columns => options?._names?.input.to('server', row) ?? row

/** The columns of the primary key, as a mutation names them. */
const keyOf = (row: Columns, { options }: Partial<MutationDefinition>): Columns => Object.fromEntries((options?.write?.key ?? ['id']).map((column) => [column, asInput(row, options)[column]]))

/** What a declared insert takes from the client, and a key that the database will replace. */
function taken(row: Columns, declared: { readonly key: readonly string[]; readonly insert?: Columns } | undefined): Columns {
  if (!declared?.insert) return row
  const values = Object.values(declared.insert)
  return Object.fromEntries(Object.entries(row).filter(([column, value]) => values.includes(`$${column}`) || (declared.key.includes(column) && isTemporary(value))))
}
