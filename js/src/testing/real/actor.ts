import { type ClientOptions, createClient } from '../../client/client.js'
import type { QueryRef } from '../../definitions/definitions.js'
import type { RecordId } from '../../definitions/tx.js'
import type { MutationRef } from '../../mutation/types.js'
import { Attempts, type Outcome } from './attempts.js'
import { Explainer, type Facts } from './explain.js'
import { readNow } from './probe.js'
import type { ServerProcess } from './process.js'
import type { ActorClient, Named, TestActor } from './types.js'

type Action = MutationRef | QueryRef<unknown> | Named

function normalize(actor: TestActor): { readonly id: string | null; readonly claims: object } {
  if (actor === null) return { id: null, claims: {} }
  const { id, claims = {}, ...others } = typeof actor === 'object' ? actor : { id: actor }
  // An id that a test has failed to look up must not pass for an anonymous client.
  if (!id && id !== 0) throw new TypeError('an actor needs an id; pass null for an anonymous client')
  const [stray] = Object.keys(others)
  if (stray) throw new TypeError(`an actor is { id, claims }; move "${stray}" into claims`)
  return { id: String(id), claims }
}

/** Makes the client of an actor, with its assertions. */
export function createActorClient(
  server: ServerProcess,
  facts: Facts,
  given: TestActor,
  more: Partial<ClientOptions> = {},
): ActorClient {
  const actor = normalize(given)
  const encoded = Buffer.from(JSON.stringify(actor)).toString('base64url')
  const token = actor.id === null ? undefined : `${facts.secret}.${encoded}`
  const options: ClientOptions = { transports: ['websocket'], ...more, url: `${facts.url}/v1/socket`, token }
  // A WebSocket hides why its handshake failed, so a denial would look like a network failure.
  const probing: ClientOptions = { ...options, transports: more.transports ?? ['stream'] }
  const attempts = new Attempts(server, facts, probing, token, new Explainer(facts, actor))

  function attempt(action: Action, detail: unknown): Promise<Outcome> {
    if (typeof action !== 'object') {
      const forms = 'a called definition such as tasks({ team }), or { channel }, { stream } or { document }'
      throw new TypeError(`expected ${forms}, but got a ${typeof action}`)
    }
    if ('mutation' in action) return attempts._write(action)
    if ('query' in action) return attempts._query(action, detail as RecordId | undefined)
    return attempts._named(action, detail === 'write')
  }

  async function expect(expected: 'allowed' | 'denied', action: Action, detail?: unknown): Promise<never> {
    const { _verdict: verdict, _action: what, _result: result, _explain: explain } = await attempt(action, detail)
    if (verdict === expected) return result as never
    const who = actor.id === null ? 'an anonymous client' : JSON.stringify(actor.id)
    const happened = verdict === 'failed' ? 'it failed for another reason' : `it was ${verdict}`
    const reasons = (await explain()).map((line) => `\n  ${line}`).join('')
    throw new Error(`expected ${who} to be ${expected} to ${what}, but ${happened}:${reasons}`)
  }

  const assertions: Pick<ActorClient, 'expectAllowed' | 'expectDenied' | 'read'> = {
    expectAllowed: (action: Action, detail?: unknown) => expect('allowed', action, detail),
    expectDenied: (action: Action, detail?: unknown) => expect('denied', action, detail),
    async read(query, { signal } = {}) {
      const ref: QueryRef<unknown> = typeof query === 'string' ? { query } : query
      const { _rows: rows } = await readNow(probing, ref, signal)
      return (ref._names?.row.shown(rows) ?? rows) as never
    },
  }
  return Object.assign(createClient(options), assertions)
}
