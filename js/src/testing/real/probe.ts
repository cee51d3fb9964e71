/**
 * Requests on a connection of their own. Nothing that a client has cached or predicted can decide
 * them, and they do not become the client that hooks use.
 */
import type { ClientOptions, LinkedClient } from '../../client/client.js'
import { type Core, createCore } from '../../client/core.js'
import type { QueryRef } from '../../definitions/definitions.js'
import { createReach } from '../../mutation/reach.js'
import { Deferred } from '../../mutation/writing.js'
import { createHub } from '../../query/hub.js'
import type { List } from '../../query/list.js'
import { createSharedQuery } from '../../query/query.js'
import { withFallback } from '../../transport/race.js'
import { encodeInput } from '../../util/json.js'

type Run<T> = (core: Core, outcome: Deferred<T>) => void

async function connected<T>(options: ClientOptions, run: Run<T>, signal?: AbortSignal): Promise<T> {
  signal?.throwIfAborted()
  const core = createCore(options, undefined, { _fallback: async () => ({ withFallback }) })
  const outcome = new Deferred<T>()
  const abort = () => outcome._reject(signal?.reason)
  signal?.addEventListener('abort', abort)
  // A test server does not come back, so a failed connection is not tried again.
  core.connection.subscribe((state) => {
    const error = core._context.connection.stopped ?? ('error' in state && state.error)
    if (error) outcome._reject(error)
  })
  try {
    run(core, outcome)
    return await outcome._promise
  } finally {
    signal?.removeEventListener('abort', abort)
    core.close()
  }
}

/** Reads a query's rows once they include every earlier commit. */
export function readNow(options: ClientOptions, ref: QueryRef<unknown>, signal?: AbortSignal): Promise<List> {
  const run: Run<List> = (core, outcome) => {
    const hub = createHub(core._context)
    core._context.queries = hub
    const input = JSON.parse(encodeInput(ref.input ?? {}))
    const query = core._shared('query', ref.query, () =>
      createSharedQuery(core._context, hub, ref.query, input, undefined),
    )
    // The server may have had the result already, and its change feed may be behind.
    const reach = createReach({ ...core, _hub: hub } as unknown as LinkedClient, check)
    let barrier = 0
    function check(): void {
      const state = query.getSnapshot()
      if (state.error) outcome._reject(state.error)
      if (!query._list || !query._arrived(state)) return
      barrier ||= reach._ask()
      if (reach._has(barrier)) outcome._resolve(query._list)
    }
    query.subscribe(check)
  }
  return connected(options, run, signal)
}

/** Resolves if the server accepts a subscription to a channel. */
export function subscribeOnce(options: ClientOptions, name: string): Promise<void> {
  return connected<void>(options, (core, outcome) => {
    const channel = core._channel(name)
    channel.state.subscribe(({ status, error }) => {
      if (error) outcome._reject(error)
      else if (status === 'live') outcome._resolve()
    })
    channel.on('message', () => {})
  })
}

/** Resolves if the server accepts an empty message for a channel. */
export function publishOnce(options: ClientOptions, name: string): Promise<unknown> {
  return connected(options, (core, outcome) => {
    core._channel(name).publish({}).then(outcome._resolve, outcome._reject)
  })
}
