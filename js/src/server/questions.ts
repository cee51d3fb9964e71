import { type Actor, actorOf, type Exchange } from './callbacks.js'
import { isRefusal } from './refusal.js'

/** An entry of a request's `ask`. */
export interface Question {
  readonly id: string
  readonly type: string
  readonly actor?: Partial<Actor>
  readonly channel?: string
  readonly params?: Record<string, string>
  readonly input?: unknown
  readonly data?: unknown
  readonly key?: string
  readonly messageId?: string
}

type Answer = Readonly<Record<string, unknown>>

const NOT_ALLOWED = { refuse: 'NOT_ALLOWED' }

/**
 * Answers a batch concurrently. A question whose callback fails gets no answer, which the server
 * takes as a temporary failure of that question alone.
 */
export async function answerAll<Context>(
  questions: readonly Question[],
  exchange: Exchange<Context>,
): Promise<Response> {
  const answers = await Promise.all(questions.map((question) => encodedAnswer(question, exchange)))
  const body = `{"answers":[${answers.filter(Boolean).join(',')}]}`
  return new Response(body, { headers: { 'content-type': 'application/json' } })
}

/** Each answer is encoded by itself, so that a value which is not JSON fails only its question. */
async function encodedAnswer<Context>(question: Question, exchange: Exchange<Context>): Promise<string | undefined> {
  try {
    return JSON.stringify({ id: question.id, ...(await answer(question, exchange)) })
  } catch (error) {
    if (isRefusal(error)) return JSON.stringify({ id: question.id, refuse: `${error.reason}`, message: error.message })
    exchange.report(error)
    return undefined
  }
}

async function answer<Context>(question: Question, { callbacks, source }: Exchange<Context>): Promise<Answer> {
  const { type, channel = '', params = {}, input, data, key, messageId } = question
  const actor = actorOf(question.actor)
  const aboutChannel = { ...source, actor, channel, params }
  const aboutName = { ...source, actor, name: channel }
  function missing(): never {
    throw new Error(`tidewire: the server asks "${type}", but the handler has no such callback`)
  }
  switch (type) {
    case 'connect':
      return identity(await (callbacks.connect ?? missing)(source))
    case 'subscribe':
      return permission(type, await (callbacks.subscribe ?? missing)(aboutChannel), ['subscribe', 'presence'])
    case 'object':
    case 'stream':
    case 'document':
      return permission(type, await (callbacks[type] ?? missing)(aboutChannel), ['subscribe'])
    case 'query':
      return permission(type, await (callbacks.query ?? missing)({ ...aboutName, input }), ['query'])
    case 'mutate':
      return permission(type, await (callbacks.mutate ?? missing)(aboutName), ['mutate'])
    case 'publish':
      return publication(await (callbacks.publish ?? missing)({ ...aboutChannel, data, key, messageId }))
    case 'state':
      return { data: (await (callbacks.state ?? missing)(aboutChannel)) ?? null }
    case 'seed':
      return seed(await (callbacks.seed ?? missing)({ ...source, document: channel, params }))
    default:
      return missing()
  }
}

// The functions below accept only the documented results. Any other truthy value, such as the empty
// array of a database query, is an error and never a permission.

function identity(result: unknown): Answer {
  if (!result) return NOT_ALLOWED
  const { id, claims, data, for: lifetime } = result as Answer
  const named = typeof id === 'string' ? id !== '' : Number.isSafeInteger(id)
  if (!named) throw wrongResult('connect', '{ id, claims }')
  return { actor: { id, claims }, data, for: lifetime }
}

function permission(type: string, result: unknown, whenTrue: readonly string[]): Answer {
  if (!result) return NOT_ALLOWED
  if (result === true) return { allow: whenTrue }
  const { allow, presenceData, for: lifetime } = result as Answer
  if (!Array.isArray(allow)) throw wrongResult(type, 'true, { allow: [...] }')
  return { allow, presenceData, for: lifetime }
}

function publication(result: unknown): Answer {
  if (!result) return NOT_ALLOWED
  if (result === true) return { allow: ['publish'] }
  const { handled, data, key } = result as Answer
  if (handled === true) return { handled }
  // Undefined data would let the client's own data through.
  const changed = Object.hasOwn(result, 'data') ? data !== undefined : typeof key === 'string'
  if (!changed) throw wrongResult('publish', 'true, { data }, { key }, { handled: true }')
  return { allow: ['publish'], data, key }
}

/** A forgotten return is an error: an empty document would be edited, and then never be seeded. */
function seed(result: unknown): Answer {
  if (result === null) return { data: null }
  if (!(result instanceof Uint8Array))
    throw new TypeError("tidewire: the handler's seed callback must return a Yjs update as a Uint8Array, or null")
  return { data: btoa(Array.from(result, (byte) => String.fromCharCode(byte)).join('')) }
}

function wrongResult(callback: string, expected: string): TypeError {
  return new TypeError(`tidewire: the handler's ${callback} callback must return ${expected} or false`)
}
