import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { ClientWithStreams } from '../../src/client/client.js'
import { chatTransport } from '../../src/integrations/ai/index.js'
import { createStream } from '../../src/server/index.js'
import { settle, World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const channel = 'stream/reply'

/** A client that follows a stream, and the server's side of its latest subscription. */
async function follow() {
  const world = new World()
  const stream = (world.client as ClientWithStreams).stream('reply')
  stream.subscribe(() => {})
  const socket = await world.connect({ streams: true })
  const say = (frame: { type: string; [member: string]: unknown }) =>
    socket.reply({ sid: socket.of('subscribe').at(-1)?.sid, channel, ...frame })
  function serve(epoch: string, ...values: string[]): void {
    say({ type: 'subscribed', offset: 0, epoch })
    for (const [i, value] of values.entries())
      socket.reply({ type: 'message', channel, after: 64 * i, offset: 64 * (i + 1), data: [value] })
  }
  return { world, socket, state: stream.getSnapshot, say, serve }
}

it.each([
  [['a', 'b', 'c'], { status: 'live', text: 'abc' }],
  [['a', 'x', 'c'], { status: 'refused', text: '', error: { code: 'HISTORY_GAP' } }],
])('after a failover, reads again and compares: %j', async (values, expected) => {
  const { state, say, serve } = await follow()
  serve('before', 'a', 'b')
  say({ type: 'unsubscribed', code: 'HISTORY_GAP' })
  expect(state()).toMatchObject({ status: 'stale', text: 'ab' })
  await vi.advanceTimersByTimeAsync(4000)
  serve('after', ...values)
  expect(state()).toMatchObject(expected)
})

it('waits in standby without asking, and says when the connection has too many streams', async () => {
  const { socket, state, say, serve } = await follow()
  say({ type: 'refused', code: 'TOPIC_FORBIDDEN', standby: true })
  await vi.advanceTimersByTimeAsync(10_000)
  expect([state().status, socket.of('subscribe').length]).toEqual(['refused', 1])
  say({ type: 'granted' })
  await vi.advanceTimersByTimeAsync(1000)
  say({ type: 'refused', code: 'SUBSCRIPTION_LIMIT' })
  expect(state().error?.code).toBe('SUBSCRIPTION_LIMIT')
  await vi.advanceTimersByTimeAsync(5000)
  serve('e', 'a')
  expect(state()).toMatchObject({ status: 'live', text: 'a' })
})

it('waits for a stream to be created, and chatTransport then takes a missing one for none', async () => {
  const { world, socket, state, say } = await follow()
  const fetch = async () => ({ ok: true, json: async () => ({ streamUrl: '/v1/durable-streams/reply' }) }) as Response
  const resumed = chatTransport({ client: world.client, fetch }).reconnectToStream({ chatId: 'c' })
  await settle()
  for (const wait of [100, 200, 400, 800, 1600]) {
    say({ type: 'refused', code: 'STREAM_UNKNOWN' })
    await vi.advanceTimersByTimeAsync(wait)
    expect(state().status).toBe('loading')
  }
  expect(socket.of('subscribe')).toHaveLength(6)
  say({ type: 'refused', code: 'STREAM_UNKNOWN' })
  expect(await resumed).toBeNull()
})

it('sends the writes of all streams in one request, and retries it also with retryMs 0', async () => {
  const requests: { seq: number; data?: number[] }[][] = []
  vi.stubGlobal('fetch', async (_: string, { body }: { body: string }) => {
    const { writes } = JSON.parse(body)
    if (!writes[0].create && requests.push(writes) === 1) throw new TypeError('the server is restarting')
    const results = writes.map(({ close }: { close?: string }) => ({ closedBy: close }))
    const arrayBuffer = async () => new TextEncoder().encode(JSON.stringify({ results })).buffer
    return { ok: true, status: 200, headers: new Headers(), arrayBuffer }
  })
  const server = { url: 'http://localhost', key: 'key', retryMs: 0 }
  const writers = await Promise.all([0, 1, 2].map((i) => createStream(`reply.${i}`, server, { lease: true })))
  for (const [i, writer] of writers.entries()) void writer.write(i)
  const closed = Promise.all(writers.map((writer) => writer.close()))
  await vi.advanceTimersByTimeAsync(1000)
  expect(await closed).toEqual(['writer', 'writer', 'writer'])
  expect(requests[0]).toMatchObject([0, 1, 2].map((i) => ({ seq: 0, data: [i] })))
  expect(requests.slice(1).flat()).toEqual(expect.arrayContaining(requests[0] ?? []))
})
