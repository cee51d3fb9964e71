/** Works out the shape of a query that the server has not answered. */
import type { SharedQuery } from '../query/query.js'
import type { Shape } from '../socket/frames.js'
import type { Columns } from '../write/tx.js'
import { leavesOf, readsOf } from './conditions.js'
import { wordsOf } from './words.js'

const isClaim = (name: string) => name.startsWith('actor.')

/** The claims that the server has named in the shapes of held results. */
function claimsOf(queries: readonly SharedQuery[]): Columns {
  const params = queries.flatMap(({ _list, _shape }) => Object.entries((_list && _shape?.params) || {}))
  return Object.fromEntries(params.filter(([name]) => isClaim(name)))
}

/** The limit of a window, which the server rounds up. It includes the row behind the window. */
export function limitOf({ size, max }: NonNullable<Shape['page']>, wanted: unknown): number {
  let limit = size
  while (limit < Math.min(Number(wanted), max)) limit *= 2
  return Math.min(limit, max) + 1
}

/** The shape from a query's template. Undefined for a later window, or if a value is missing. */
export function bind(query: SharedQuery, input: Columns, queries: readonly SharedQuery[]): Shape | undefined {
  const { _template: template } = query
  const shape = template?.shape ?? query._declared
  if (!template || !shape || (shape.page && (input.from || input.reverse || input.pageSize))) return undefined
  const params = { ...template.defaults, ...input, ...claimsOf(queries) }
  const order = template.orders && input.order ? template.orders[input.order as string] : shape.order
  if (!order?.keys || readsOf(shape)._params.some((name) => params[name] === undefined)) return undefined
  const search = leavesOf(shape.where?.where).find(({ search }) => search)?.search
  const isUnranked = search && !wordsOf(params[search.param]).length && !shape.columns.includes('relevance')
  const keys = order.keys.filter(({ column }) => !isUnranked || column !== 'relevance')
  return { ...shape, params, order: { ...order, keys }, ...(shape.page && { limit: limitOf(shape.page, input.limit) }) }
}

/** The inputs that choose another order or page, and with that another shape. */
const windowOf = ({ _input }: SharedQuery) => JSON.stringify(_input, ['order', 'reverse'])

/** The shape without a template: from the result of another input, or from the definition. */
export function borrow(query: SharedQuery, input: Columns, queries: readonly SharedQuery[]): Shape | undefined {
  const isSibling = (other: SharedQuery) => other.name === query.name && windowOf(other) === windowOf(query)
  const shape = queries.find((other) => other._shape?.of && isSibling(other))?._shape ?? query._declared
  if (!shape || shape.policy) return undefined
  const params = Object.entries(shape.params ?? {}).map(([name, value]) => [name, isClaim(name) ? value : null])
  return { ...shape, params: { ...Object.fromEntries(params), ...input } }
}
