import type { SharedQuery } from '../query/query.js'
import type { Shape } from '../socket/frames.js'
import { pick } from '../write/conflict.js'
import type { Columns } from '../write/tx.js'
import { guessMatch, guessOrder } from './guess.js'
import { sameJoined } from './join.js'
import type { Store } from './store.js'

/** The inputs that choose another order or page, and with that another shape. */
const windowOf = ({ _input }: SharedQuery) => JSON.stringify(_input, ['order', 'reverse'])

/** The shape of a query that has no result: from another input's, or from its definition. */
function shapeOf(query: SharedQuery, queries: readonly SharedQuery[]): Shape | undefined {
  const shape =
    queries.find((other) => other.name === query.name && other._shape && windowOf(other) === windowOf(query))?._shape ??
    query._declared
  if (!shape || shape.policy) return undefined
  const params = Object.entries(shape.params ?? {}).map(([name, value]) => [
    name,
    name.startsWith('actor.') ? value : null,
  ])
  return { ...shape, params: { ...Object.fromEntries(params), ...(query._input as Columns) } }
}

function select(store: Store, query: SharedQuery, shape: Shape): readonly Columns[] {
  const columns = shape.columns.filter((column) => !shape.include?.[column])
  const rows = store
    ._all(shape)
    .filter((row) => guessMatch(shape, row))
    .sort(guessOrder(shape.order))
    .slice(0, shape.limit || undefined)
    .map((row) => Object.freeze(pick(row, columns)))
  return store._join({ name: query.name }, shape, rows)
}

/** Offline, answers the queries that have no result from the records that other queries hold. */
export function answerProvisionally(store: Store, queries: readonly SharedQuery[], offline: boolean): void {
  for (const query of queries) {
    const previous = query._provisional
    if (query._list || !(offline || query._overdue || previous.length)) continue
    const shape = shapeOf(query, queries)
    const rows = shape ? select(store, query, shape) : []
    if (rows.length === previous.length && rows.every((row, i) => shape && sameJoined(shape, row, previous[i] ?? {})))
      continue
    query._provisional = Object.freeze(rows)
    query._show()
  }
}
