import { Webhook } from 'standardwebhooks'
import { describe, expect, it, vi } from 'vitest'
import { createBackend, type HandlerOptions, Refusal } from '../../src/server/index.js'

const SECRET = `whsec_${btoa('the-secret-that-the-backend-has')}`
const OTHER = `whsec_${btoa('another-secret-0123456789')}`

/** Signs a request with the `standardwebhooks` package. */
function signed(value: unknown, { secrets = [SECRET], age = 0 } = {}) {
  const body = JSON.stringify(value)
  const time = Math.floor(Date.now() / 1000) - age
  const signatures = secrets.map((secret) => new Webhook(secret).sign('msg_1', new Date(time * 1000), body))
  const headers = { 'webhook-id': 'msg_1', 'webhook-timestamp': `${time}`, 'webhook-signature': signatures.join(' ') }
  return { method: 'POST', headers, body }
}

function setUp(callbacks: HandlerOptions = {}, secret: string | string[] = SECRET) {
  const errors: string[] = []
  const handler = createBackend({ secret }).handler({ onError: (error) => errors.push(String(error)), ...callbacks })
  const send = (init: RequestInit) => handler(new Request('http://localhost/tidewire', init))
  const ask = async (...questions: object[]) => (await (await send(signed({ ask: questions }))).json()).answers
  return { send, ask, errors }
}

describe('signatures', () => {
  const call = { name: 'note', key: 'k', input: 'Möwe 🐦' }
  const good = signed(call)
  const withHeader = (name: string, value: string) => ({ ...good, headers: { ...good.headers, [name]: value } })
  const signature = good.headers['webhook-signature']

  it.each([
    ['a valid one', 200, good],
    ['the second of two', 200, signed(call, { secrets: [OTHER, SECRET] })],
    ['one from four minutes ago', 200, signed(call, { age: 240 })],
    ['one from six minutes ago', 401, signed(call, { age: 360 })],
    ['one from ten minutes ahead', 401, signed(call, { age: -600 })],
    ['another secret', 401, signed(call, { secrets: [OTHER] })],
    ['a changed body', 401, { ...good, body: `${good.body} ` }],
    ['a changed id', 401, withHeader('webhook-id', 'msg_2')],
    ['a changed timestamp', 401, withHeader('webhook-timestamp', `${Number(good.headers['webhook-timestamp']) + 1}`)],
    ['a timestamp that is no number', 401, withHeader('webhook-timestamp', 'now')],
    ['another version', 401, withHeader('webhook-signature', signature.replace('v1', 'v2'))],
    ['a truncated one', 401, withHeader('webhook-signature', signature.slice(0, 10))],
    ['an extended one', 401, withHeader('webhook-signature', `${signature}A`)],
    ['none', 401, { ...good, headers: {} }],
    ['a GET', 405, {}],
    ['an unknown body', 400, signed(null)],
    ['a body over the limit', 413, signed({ ...call, input: 'x'.repeat(1000) })],
  ])('%s gets %i', async (_, status, init) => {
    const note = vi.fn()
    const response = await setUp({ mutations: { note }, maxBodyBytes: 1000 }).send(init)
    expect(response.status).toBe(status)
    expect(note).toHaveBeenCalledTimes(status === 200 ? 1 : 0)
  })

  it.each([['the-secret-that-the-backend-has'], [[OTHER, SECRET]]])('accepts the secret %j', async (secret) => {
    expect((await setUp({}, secret).send(signed({ ask: [] }))).status).toBe(200)
  })

  it.each([
    ['', 'is missing'],
    ['short', 'fewer than 16 bytes'],
    ['whsec_!!!', 'not base64'],
  ])('rejects everything with the secret %j, and says why', async (secret, problem) => {
    const { send, errors } = setUp({}, secret)
    expect((await send(signed({ ask: [] }))).status).toBe(401)
    expect(errors).toEqual([expect.stringContaining(problem)])
  })
})

describe('questions', () => {
  it('fails only the questions of a batch whose callback fails', async () => {
    const results: Record<string, () => unknown> = {
      yes: () => true,
      throws: () => Promise.reject(new Error('database down')),
      no: () => undefined,
      refused: () => Promise.reject(new Refusal('BANNED', 'You are banned.')),
      bigint: () => ({ allow: ['presence'], presenceData: 1n }),
      detailed: () => ({ allow: ['publish'], presenceData: { name: 'Ann' }, for: '1m', id: 'yes' }),
    }
    const { ask, errors } = setUp({ subscribe: ({ channel }) => results[channel]?.() as true })
    const questions = Object.keys(results).map((id) => ({ id, type: 'subscribe', channel: id }))
    expect(await ask(...questions, { id: 'unhandled', type: 'state' }, { id: 'new', type: 'toString' })).toEqual([
      { id: 'yes', allow: ['subscribe', 'presence'] },
      { id: 'no', refuse: 'NOT_ALLOWED' },
      { id: 'refused', refuse: 'BANNED', message: 'You are banned.' },
      { id: 'detailed', allow: ['publish'], presenceData: { name: 'Ann' }, for: '1m' },
    ])
    expect(errors).toHaveLength(4)
  })

  const mistakes = [[], {}, 'no', 1, { refuse: 'NO' }, { allow: 'subscribe' }, { id: '' }, { data: undefined }]
  it.each(['connect', 'subscribe', 'object', 'query', 'mutate', 'publish'])(
    'takes no other truthy result of %s for a yes',
    async (type) => {
      for (const result of mistakes) {
        const { ask, errors } = setUp({ [type]: () => result })
        expect(await ask({ id: '1', type })).toEqual([])
        expect(errors).toEqual([expect.stringContaining(`${type} callback must return`)])
      }
    },
  )

  it.each([
    ['connect', { id: 7, claims: { a: 1 }, data: 2 }, { actor: { id: 7, claims: { a: 1 } }, data: 2 }],
    ['object', true, { allow: ['subscribe'] }],
    ['query', true, { allow: ['query'] }],
    ['mutate', true, { allow: ['mutate'] }],
    ['publish', true, { allow: ['publish'] }],
    ['publish', { data: null }, { allow: ['publish'], data: null }],
    ['publish', { key: 'k' }, { allow: ['publish'], key: 'k' }],
    ['publish', { handled: true }, { handled: true }],
    ['state', false, { data: false }],
    ['state', undefined, { data: null }],
  ])('answers %s for the result %j', async (type, result, answer) => {
    expect(await setUp({ [type]: () => result }).ask({ id: '1', type })).toEqual([{ id: '1', ...answer }])
  })

  it('survives an onError that throws', async () => {
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    const { ask } = setUp({ query: () => true, onError: () => JSON.parse('') })
    expect(await ask({ id: '1', type: 'state' }, { id: '2', type: 'query' })).toEqual([{ id: '2', allow: ['query'] }])
    expect(log).toHaveBeenCalledOnce()
    log.mockRestore()
  })
})

it.each([
  ['echo', 200, { id: undefined, claims: {} }],
  ['silent', 200, null],
  ['refused', 422, { reason: 'GONE', detail: 'It is gone.' }],
  ['broken', 500, { detail: "the handler failed; see the backend's log" }],
  ['constructor', 404, { detail: 'the handler has no mutation "constructor"' }],
])('the mutation %s responds with %i', async (name, status, body) => {
  const { send } = setUp({
    mutations: {
      echo: ({ actor }) => actor,
      silent: () => {},
      refused: () => Promise.reject(new Refusal('GONE', 'It is gone.')),
      broken: () => Promise.reject(new Error('a private detail')),
    },
  })
  const response = await send(signed({ name, key: 'k', actor: {} }))
  expect([response.status, await response.json()]).toEqual([status, body])
})

describe('webhooks', () => {
  const events = [1, 2, 3].map((seq) => ({ seq, type: 'vacated', channel: 'room.7', time: '2026-01-01T00:00:00Z' }))
  const request = signed({ partition: 3, epoch: 'e', events })

  it('delivers events one after the other, with their partition', async () => {
    const seen: unknown[] = []
    const { send } = setUp({
      async webhook(event) {
        await new Promise((resolve) => setTimeout(resolve, 3 - event.seq))
        seen.push(event)
      },
    })
    expect((await send(request)).status).toBe(204)
    expect(seen).toEqual(events.map((event) => ({ ...event, partition: 3, epoch: 'e' })))
  })

  it('acknowledges nothing if an event fails, or if there is no callback', async () => {
    const webhook = vi.fn().mockResolvedValueOnce(undefined).mockRejectedValueOnce(new Error('down'))
    expect((await setUp({ webhook }).send(request)).status).toBe(500)
    expect(webhook).toHaveBeenCalledTimes(2)
    expect((await setUp().send(request)).status).toBe(501)
  })
})
