/** Works out the shape of a query that the server has not answered. */

import type { Columns } from '../definitions/tx.js'
import type { Predicate } from '../match/index.js'
import type { Shape } from '../protocol/frames.js'
import type { SharedQuery } from '../query/shared-query.js'
import { choicesOf, FILTER_PARAM, filtered, sorted } from './choices.js'
import { leavesOf, mapLeaves, readsOf } from './conditions.js'
import { same } from './record-set.js'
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

/**
 * Names the subqueries of a template as the server does: by `prefix` and their position. Only the
 * server knows which inputs a subquery reads, so one that no held result has stays unnamed.
 */
function withSubqueryIds(where: Predicate, prefix: string, queries: readonly SharedQuery[]): Predicate {
  let position = 0
  const named = mapLeaves(where.where, (leaf) => {
    if (!leaf.op.endsWith('set')) return leaf
    const id = prefix + position
    position++
    const served = queries.flatMap(({ _shape }) => leavesOf(_shape?.where?.where)).find((one) => one.id === id)
    return served?.op === leaf.op && served.column === leaf.column ? { ...leaf, id, reads: served.reads ?? [] } : leaf
  })
  return { ...where, where: named }
}

/** Returns a shape whose order leaves out the relevance of a search that has no words. */
function unranked(shape: Shape): Shape {
  const { order, params, columns } = shape
  const search = leavesOf(shape.where?.where).find(({ search }) => search)?.search
  if (!order || !search || wordsOf(params[search.param]).length || columns.includes('relevance')) return shape
  return { ...shape, order: { ...order, keys: order.keys.filter(({ column }) => column !== 'relevance') } }
}

/**
 * The shape from a query's template. Undefined for a later window, if a value is missing, or if the
 * page cannot apply the filter or the sort.
 */
export function bind(query: SharedQuery, input: Columns, queries: readonly SharedQuery[]): Shape | undefined {
  const { name, _template: template } = query
  const shape = template?.shape ?? query._declared
  if (!template || !shape || (shape.page && (input.from || input.reverse || input.pageSize))) return undefined
  const params = { ...template.defaults, ...input, ...claimsOf(queries) }
  const order = template.orders && input.order ? template.orders[input.order as string] : shape.order
  if (!order?.keys || readsOf(shape)._params.some((name) => params[name] === undefined)) return undefined
  const declared: Shape = {
    ...shape,
    params,
    order,
    ...(shape.where && { where: withSubqueryIds(shape.where, `${name} ${template.fingerprint} `, queries) }),
    ...(shape.page && { limit: limitOf(shape.page, input.limit) }),
  }
  const [filter, sort] = choicesOf(shape, template, input)
  const narrowed = filtered(declared, template, filter)
  const chosen = narrowed && sorted(narrowed, template, sort, input.order)
  return chosen && unranked(chosen)
}

/** The inputs that choose another filter, order or page, and with that another shape. */
function windowOf(query: SharedQuery, shape: Shape, template: SharedQuery['_template']): unknown[] {
  const input: Columns = Object(query._input)
  return [input.order, input.reverse, ...choicesOf(shape, template, input)]
}

/** The shape without a template: from the result of another input, or from the definition. */
export function borrow(query: SharedQuery, input: Columns, queries: readonly SharedQuery[]): Shape | undefined {
  const { name, _template: template, _declared: declared } = query
  function isSibling(other: SharedQuery): boolean {
    const { _shape: shape } = other
    if (other.name !== name || !shape?.of) return false
    return same(windowOf(other, shape, template), windowOf(query, shape, template))
  }
  // The shape in a definition has neither a filter nor a sort.
  const isPlain = declared && choicesOf(declared, template, input).every((choice) => choice === undefined)
  const shape = queries.find(isSibling)?._shape ?? (isPlain ? declared : undefined)
  if (!shape || shape.policy) return undefined
  // A sibling has the same claims and the same filter, so their values stay.
  const stays = (name: string) => isClaim(name) || name.startsWith(FILTER_PARAM)
  const params = Object.entries(shape.params ?? {}).map(([name, value]) => [name, stays(name) ? value : null])
  return { ...shape, params: { ...Object.fromEntries(params), ...input } }
}
