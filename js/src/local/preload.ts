/**
 * Subscribes to queries that no view shows yet.
 *
 * The server rounds the `limit` of a paginated query up, and lets a connection subscribe to each
 * window only once. A preloaded query therefore stands for all spellings of its window. With pages
 * of 40, `{ limit: 70 }` is also the `{ limit: 80, reverse: false }` that `loadMore` asks for.
 */
import { type Client, type LinkedClient, theClient } from '../client/client.js'
import type { QueryRef } from '../definitions/definitions.js'
import type { Columns } from '../definitions/tx.js'
import { queriesOf, type SharedQuery } from '../query/shared-query.js'
import { canonical } from '../util/checksum.js'
import type { Unsubscribe } from '../util/dispose.js'
import { limitOf } from './template.js'

/** A query stays here after its preload has stopped, because views may still share it. */
const preloaded = /* @__PURE__ */ new WeakSet<SharedQuery>()

export function preload(ref: QueryRef<unknown>, given?: Client): Unsubscribe {
  const client = theClient(given)
  client._context.findPreloaded ??= (name, input) =>
    queriesOf(client).find((query) => preloaded.has(query) && isWindow(query, name, input))
  const query = sharedWindow(client, client.query({ ...ref, _names: undefined }) as unknown as SharedQuery)
  preloaded.add(query)
  return query.subscribe(() => {}) as Unsubscribe
}

/** The spelling of a window that a view uses, or else the given one. */
function sharedWindow(client: LinkedClient, own: SharedQuery): SharedQuery {
  const equal = queriesOf(client).filter((query) => isWindow(query, own.name, own._input))
  // A view that has rendered its first window may not have subscribed yet.
  const first = equal.find(({ _input }) => (_input as Columns).limit === undefined)
  return equal.find(({ _listening }) => _listening) ?? first ?? own
}

/** Whether a query is the window of a paginated list that a name and an input select. */
function isWindow(query: SharedQuery, name: string, input: unknown): boolean {
  const page = (query._shape ?? query._template?.shape ?? query._declared)?.page
  if (query.name !== name || !page) return false
  const spell = ({ limit = page.size, reverse = false, ...rest }: Columns) => {
    const isRounded = Number.isInteger(limit) && Number(limit) > 0 && Number(limit) <= page.max && !rest.pageSize
    return canonical([rest, reverse, isRounded, isRounded ? limitOf(page, limit) : limit])
  }
  return spell(Object(query._input)) === spell(Object(input))
}
