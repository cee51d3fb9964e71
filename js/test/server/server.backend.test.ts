import { afterEach, beforeEach, expect, expectTypeOf, it, vi } from 'vitest'
import * as generated from '../../../internal/cli/testdata/types-channels.gen.js'
import { defineChannel, defineEntity, defineMutation, type QueryRef } from '../../src/index.js'
import { type Backend, createBackend } from '../../src/server/index.js'

const room = defineChannel('room.{id}').types<{
  message: { text: string }
  presence: { name: string }
  state: number
}>()
const options = { url: 'http://127.0.0.1:1/', key: 'key' }
const tw = createBackend(options)
const fetch = vi.fn<(url: string, init: RequestInit) => Promise<Response>>()
const respond = (status: number, body: object) => async () => Response.json(body, { status })

beforeEach(() => {
  vi.useFakeTimers()
  vi.stubGlobal('fetch', fetch.mockReset())
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Lets time pass, and returns the result or the error. */
async function outcome(promise: Promise<unknown>): Promise<unknown> {
  const settled = promise.catch((error) => error)
  await vi.advanceTimersByTimeAsync(200_000)
  return settled
}

it('retries a publication with the same id and data, as late as the server asks', async () => {
  const times: number[] = []
  const attempts = [
    () => Promise.reject(new TypeError('fetch failed')),
    () => Promise.reject(new DOMException('', 'TimeoutError')),
    async () => new Response('<html>', { status: 502 }),
    respond(503, { code: 'DRAINING', retryAfterMs: 3000 }),
    respond(200, { id: 'm' }),
  ]
  fetch.mockImplementation(() => attempts[times.push(Date.now()) - 1]?.() as Promise<Response>)
  const data = { text: 'hi' }
  const published = tw.publish(room({ id: 'a.b' }), data)
  data.text = 'changed'
  expect(await outcome(published)).toEqual({ id: 'm' })
  const requests = new Set(fetch.mock.calls.map(([url, { body }]) => `${url} ${body}`))
  expect([...requests]).toEqual([
    expect.stringMatching(/:1\/v1\/channels\/room.a=2Eb\/messages {"data":{"text":"hi"},"id":".+"}$/),
  ])
  expect(Number(times[4]) - Number(times[3])).toBe(3000)
})

it.each([
  ['a rejection', {}, respond(403, { code: 'TOPIC_FORBIDDEN' }), 'TOPIC_FORBIDDEN'],
  ['a wrong address', {}, respond(404, {}), 'CONNECTION_FAILED'],
  ["another server's success", {}, respond(200, {}), 'CONNECTION_FAILED'],
  ['a delay beyond retryMs', {}, respond(503, { code: 'DRAINING', retryAfterMs: 20_000 }), 'DRAINING'],
  ['with retryMs 0', { retryMs: 0 }, respond(503, { code: 'DRAINING' }), 'DRAINING'],
])('does not retry %s', async (_, more, response, code) => {
  fetch.mockImplementation(response)
  expect(await outcome(createBackend({ ...options, ...more }).publish('a', 1))).toMatchObject({ code })
  expect(fetch).toHaveBeenCalledOnce()
})

it('stops retrying while the server still recognizes the id', async () => {
  fetch.mockImplementation(respond(503, { code: 'DRAINING', retryAfterMs: 40_000 }))
  const patient = createBackend({ ...options, retryMs: Number.POSITIVE_INFINITY })
  expect(await outcome(patient.publish('a', 1))).toMatchObject({ code: 'DRAINING' })
  expect(fetch).toHaveBeenCalledTimes(3)
})

it('stops waiting for a retry when the signal aborts', async () => {
  fetch.mockImplementation((_, { signal }) =>
    signal?.aborted ? Promise.reject(signal.reason) : respond(503, { code: 'DRAINING', retryAfterMs: 5000 })(),
  )
  const controller = new AbortController()
  const published = tw.publish('a', 1, { signal: controller.signal })
  await vi.advanceTimersByTimeAsync(1000)
  controller.abort()
  await expect(published).rejects.toMatchObject({ code: 'CANCELLED' })
})

it.each<[string, () => Promise<unknown>]>([
  ['CONFIG_INVALID', () => createBackend({ key: 'key' }).presence('a')],
  ['CONFIG_INVALID', () => createBackend({ url: options.url }).read('a')],
  ['CHANNEL_INVALID', () => tw.publish(room({ id: '' }), { text: '' })],
  ['CHANNEL_INVALID', () => tw.unsubscribe('ann', 'a/b')],
  ['DATA_INVALID', () => tw.publish('a', 1n)],
  ['DATA_INVALID', () => tw.reauthorize(undefined as never)],
  ['DATA_INVALID', () => tw.disconnect('..')],
])('rejects bad input with %s, and sends nothing (%#)', async (code, call) => {
  await expect(call()).rejects.toMatchObject({ name: 'TidewireError', code })
  expect(fetch).not.toHaveBeenCalled()
})

it('generates channels that leave the names of queries alone', () => {
  expect(generated.orgFeedChannel({ org: 'a.b', kind: 1 })).toEqual({ channel: 'org.a=2Eb.feed:1' })
  expect([generated.newsChannel_().channel, generated.newsChannel().query]).toEqual(['news', 'newsChannel'])
  expectTypeOf(generated.room()).toEqualTypeOf<QueryRef<generated.RoomRow>>()
})

// Checked by the compiler, never called.
expectTypeOf(async (tw: Backend) => {
  await tw.publish('any.name', 1)
  await tw.publish(generated.roomChannel({ id: 7 }), 1)
  // @ts-expect-error: a parameter is missing
  generated.docIdPageChannel({ id: 7 })
  // @ts-expect-error: not the channel's message
  await tw.publish(room({ id: 7 }), { text: 1 })
  // @ts-expect-error: not the channel's message
  await tw.publish(generated.roomChannel.types<{ message: string }>()({ id: 7 }), 1)
  // @ts-expect-error: either last or after
  await tw.history('a', { last: 1, after: { offset: 1, epoch: 'e' } })
  const [member] = (await tw.presence(room({ id: 7 }))).members
  expectTypeOf(member?.data).toEqualTypeOf<{ name: string } | undefined>()
  expectTypeOf(member?.states.session).toEqualTypeOf<number | undefined>()
  expectTypeOf((await tw.history(room({ id: 7 }))).messages[0]?.data).toEqualTypeOf<{ text: string } | undefined>()
  expectTypeOf(await tw.read(generated.room())).toHaveProperty('rows')
  expectTypeOf(await tw.read(room({ id: 7 }))).toHaveProperty('messages')

  const handler = tw.handler<{ user: number }>({
    connect: ({ context }) => ({ id: context.user }),
    // @ts-expect-error: an object needs allow
    subscribe: () => ({ for: '1m' }),
    // @ts-expect-error: objects have no presence
    object: () => ({ allow: ['presence'] }),
    mutations: { checkout: ({ input }) => expectTypeOf(input).toBeUnknown() },
    webhook(event) {
      if (event.type === 'joined') expectTypeOf([event.channel, event.actor]).toEqualTypeOf<string[]>()
      if (event.type === 'connected') expectTypeOf(event).not.toHaveProperty('channel')
    },
  })
  expectTypeOf(handler).toExtend<(request: Request) => Promise<Response>>()
}).toBeFunction()

it('asks what a user may do with a record', async () => {
  const card = defineEntity<{ id: number }>('card')
  const actor = { id: 'ann' }
  fetch.mockImplementationOnce(respond(200, { allowed: true }))
  fetch.mockImplementationOnce(respond(200, { allowed: false }))
  expect(await outcome(tw.can(card(7), 'update', { actor }))).toBe(true)
  expect(await outcome(tw.can(card(8), 'delete', { actor }))).toBe(false)
  expect(fetch.mock.calls[0]).toMatchObject([
    'http://127.0.0.1:1/v1/entities/card/can',
    { method: 'POST', body: JSON.stringify({ actor, operation: 'update', id: 7 }) },
  ])
  // @ts-expect-error A question without an actor would be about an anonymous user by mistake.
  expect(await outcome(tw.can(card(7), 'read', {}))).toMatchObject({ code: 'DATA_INVALID' })
  expect(fetch).toHaveBeenCalledTimes(2)
})

it('retries a mutation as a user under one key, and rejects what the rules reject', async () => {
  const add = defineMutation<{ title: string }, { id: number }>('add')
  const actor = { id: 'ann', claims: { org: 'acme' } }
  fetch.mockImplementationOnce(respond(503, { code: 'DATABASE_UNAVAILABLE' }))
  fetch.mockImplementationOnce(respond(200, { result: null, row: { id: 7 } }))
  const added = tw.mutate(add({ title: 'x' }), { actor })
  expectTypeOf(added).toEqualTypeOf<Promise<{ id: number }>>()
  expect(await outcome(added)).toEqual({ id: 7 })
  const [first, second] = fetch.mock.calls.map(([url, { body, headers }]) => ({ url, body, headers }))
  expect(second).toEqual(first)
  expect(first).toMatchObject({
    url: 'http://127.0.0.1:1/v1/mutations/add/as',
    body: JSON.stringify({ actor, input: { title: 'x' } }),
    headers: { 'idempotency-key': expect.stringMatching(/^[\w-]{36}$/) },
  })

  fetch.mockImplementationOnce(respond(403, { code: 'WRITE_FORBIDDEN' }))
  expect(await outcome(tw.mutate(add({ title: 'x' }), { actor }))).toMatchObject({ code: 'WRITE_FORBIDDEN' })
  // @ts-expect-error A write without an actor would be anonymous by mistake.
  expect(await outcome(tw.mutate(add({ title: 'x' }), {}))).toMatchObject({ code: 'DATA_INVALID' })
  expect(fetch).toHaveBeenCalledTimes(3)
})

it('with asRefusal, turns a rejection into a refusal, but not an outage', async () => {
  const write = () => outcome(tw.mutate(defineMutation('add')({}), { actor: { id: 'ann' }, asRefusal: true }))
  fetch.mockImplementation(respond(403, { code: 'WRITE_FORBIDDEN', detail: 'no' }))
  expect(await write()).toMatchObject({ name: 'TidewireRefusal', reason: 'WRITE_FORBIDDEN', message: 'no' })
  fetch.mockImplementation(respond(503, { code: 'DATABASE_UNAVAILABLE' }))
  expect(await write()).toMatchObject({ name: 'TidewireError', code: 'DATABASE_UNAVAILABLE' })
})

it.each([
  ['workerd', new Error('Network connection lost.')],
  ['Bun', Object.assign(new Error('Unable to connect.'), { code: 'ConnectionRefused' })],
])('retries a network error of %s', async (_, error) => {
  fetch.mockRejectedValueOnce(error).mockImplementation(respond(200, { id: 'm' }))
  expect(await outcome(tw.publish(room({ id: 'a' }), { text: 'hi' }))).toEqual({ id: 'm' })
})

it.each([
  Object.assign(new Error('dynamic'), { digest: 'DYNAMIC_SERVER_USAGE' }),
  Object.assign(new Error('static'), { code: 'NEXT_STATIC_GEN_BAILOUT' }),
  Object.assign(new Error('postponed'), { $$typeof: Symbol.for('react.postpone') }),
  new DOMException('aborted', 'AbortError'),
  { status: 302, location: '/' },
])("passes on a framework's signal: %s", async (signal) => {
  fetch.mockRejectedValue(signal)
  await expect(tw.publish(room({ id: 'a' }), { text: 'hi' })).rejects.toBe(signal)
})
