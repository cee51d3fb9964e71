import { stream as readWithPublishedClient } from '@durable-streams/client'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { WebSocket } from 'ws'
import { createClient } from '../src/index.js'
import { createStream, readStream } from '../src/server/index.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

const key = 'backend-key-0123456789abcdef'
const realFetch = fetch
let server: DemoServer
let client: ReturnType<typeof createClient>
const backend = () => ({ url: server.url, key })

beforeAll(async () => {
  server = await DemoServer.start(`
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: app, key: ${key}}]
streams: {objects: memory}
durable_streams:
  - {pattern: 'small.*', guard: authenticated, max_bytes: 1KiB}
  - {pattern: 'idle.*', guard: authenticated, idle: 1ms, lease: 1h}
  - {pattern: 'reply.*', guard: authenticated, lease: 1h}
`)
  client = createClient({ url: `${server.url}/v1/socket`, token: sign({ sub: 'ann' }) })
})
afterEach(() => void vi.unstubAllGlobals())
afterAll(async () => {
  client?.close()
  await server?.stop()
})

async function all(name: string): Promise<unknown[]> {
  const values = []
  for await (const value of client.stream(name)) values.push(value)
  return values
}

async function* numbers(count: number, failure?: Error) {
  for (let i = 0; i < count; i++) {
    if (i % 100 === 0) await new Promise((resolve) => setTimeout(resolve, 20))
    yield i
  }
  if (failure) throw failure
}
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)

it.each([false, true])('stores each value once although responses are lost, with lease %s', async (lease) => {
  let appends = 0
  vi.stubGlobal('fetch', async (url: string, request: RequestInit) => {
    const response = await realFetch(url, request)
    if (request.method === 'POST' && ++appends % 2) throw new TypeError('the response is lost')
    return response
  })
  const out = await createStream(`reply.lossy-${lease}`, backend(), { lease })
  const [values, closedBy] = await Promise.all([all(out.name), out.pipe(numbers(1500))])
  expect(values).toEqual(upTo(1500))
  expect(closedBy).toBe('writer')
  expect(appends).toBeLessThan(300) // Renewals add some on a slow machine.
  expect(out.signal.aborted).toBe(false)

  const headers = { authorization: `Bearer ${sign({ sub: 'bob' })}` }
  expect(await (await readWithPublishedClient({ url: out.url, headers })).json()).toEqual(upTo(1500))
})

it('keeps arrays and large values whole', async () => {
  const values = [[1, [2]], 'é'.repeat(300_000), null, '本'.repeat(400_000), []]
  const out = await createStream('reply.large', backend(), { lease: true })
  for (const value of values) void out.write(value)
  await out.close()
  expect(await all(out.name)).toEqual(values)
  expect(await readStream(out.name, backend())).toMatchObject({ values, closedBy: 'writer' })
})

it('holds values back for intervalMs, and sends them when it closes', async () => {
  await expect(createStream('reply.rare', backend(), { intervalMs: 5001 })).rejects.toThrow('intervalMs is 5001')
  const out = await createStream('reply.rare', backend(), { lease: true, intervalMs: 4321 })
  const stored = async () => (await readStream(out.name, backend())).values
  // The interval never ends in this test, however slowly it runs.
  const { setTimeout: schedule } = globalThis
  const timers = vi.fn((wake: () => void, ms: number, ...rest: []) => schedule(wake, ms === 4321 ? 1e9 : ms, ...rest))
  vi.stubGlobal('setTimeout', timers)
  await out.write(1)
  await expect.poll(() => timers.mock.calls.some(([, ms]) => ms === 4321)).toBe(true)
  await out.write(2)
  expect(await stored()).toEqual([1])
  await out.close()
  expect(await stored()).toEqual([1, 2])
})

it('continues behind what a server has read', async () => {
  const out = await createStream('reply.initial', backend())
  await out.write('Hello')
  await expect.poll(async () => (await readStream(out.name, backend())).values).toEqual(['Hello'])
  const stream = client.stream(out.name, { initial: await readStream(out.name, backend()) })
  expect(stream.getSnapshot()).toMatchObject({ status: 'loading', text: 'Hello' })
  await out.write(' world')
  await out.close()
  await all(out.name)
  expect(stream.getSnapshot()).toMatchObject({ status: 'closed', text: 'Hello world', closedBy: 'writer' })
})

it('tells readers that the source has failed', async () => {
  const out = await createStream('reply.failing', backend())
  await expect(out.pipe(numbers(3, new Error('the model is down')))).rejects.toThrow('the model is down')
  await expect(all(out.name)).rejects.toMatchObject({ code: 'STREAM_INCOMPLETE', reason: 'error' })
  expect(client.stream(out.name).getSnapshot()).toMatchObject({ values: [0, 1, 2], closedBy: 'error' })
})

it.each([
  ['small.full', 'x'.repeat(2000), 'BODY_TOO_LARGE'],
  ['reply.bigint', 1n, 'DATA_INVALID'],
])('%s aborts, rejects, and ends visibly', async (name, value, code) => {
  const out = await createStream(name, backend())
  const source = new ReadableStream({ start: (controller) => controller.enqueue(value) })
  await expect(out.pipe(source)).rejects.toMatchObject({ code })
  expect(out.signal.reason).toMatchObject({ code })
  await expect(all(name)).rejects.toMatchObject({ code: 'STREAM_INCOMPLETE' })
})

it('rejects unknown and undeclared names with the reason', async () => {
  await expect(all('reply.never')).rejects.toMatchObject({ code: 'STREAM_UNKNOWN' })
  await expect(all('reply..')).rejects.toMatchObject({ code: 'CHANNEL_INVALID' })
  await expect(createStream('other.1', backend())).rejects.toThrow('no pattern in durable_streams')
  for (const lease of [false, true])
    await expect(createStream('reply.failing', backend(), { lease })).rejects.toMatchObject({ code: 'STREAM_CONFLICT' })
})

it('ends a silent writer after idle, unless it has a lease', async () => {
  const leased = await createStream('idle.leased', backend(), { lease: true })
  const plain = await createStream('idle.plain', backend())
  await expect.poll(() => plain.signal.reason).toMatchObject({ code: 'STREAM_CLOSED', reason: 'idle' })
  await expect(plain.close()).rejects.toMatchObject({ reason: 'idle' })
  expect((await readStream(leased.name, backend())).closedBy).toBeUndefined()
  expect(await leased.pipe(numbers(1))).toBe('writer')
})

it('refuses a second writer without a lease', async () => {
  const first = await createStream('reply.steps', backend())
  await first.write('first')
  await expect.poll(async () => (await readStream(first.name, backend())).values).toEqual(['first'])
  const second = createStream(first.name, backend())
  await expect(second).rejects.toMatchObject({ code: 'STREAM_CONFLICT' })
  await first.pipe(numbers(1))
  expect(await all(first.name)).toEqual(['first', 0])
})

it('stores the values of only one of two writers that began together', async () => {
  const first = await createStream('reply.together', backend())
  const second = await createStream(first.name, backend())
  await first.write('first')
  await expect.poll(async () => (await readStream(first.name, backend())).values).toEqual(['first'])
  await expect(second.pipe(numbers(3))).rejects.toMatchObject({ code: 'STREAM_CONFLICT' })
  await first.pipe(numbers(1))
  expect(await all(first.name)).toEqual(['first', 0])
})

it('refuses a second writer with a lease, and lets a reader wait for the first', async () => {
  const out = await createStream('reply.job', backend(), { lease: true })
  await out.write('The answer')
  await expect.poll(async () => (await readStream(out.name, backend())).values).toEqual(['The answer'])
  await expect(createStream(out.name, backend(), { lease: true })).rejects.toMatchObject({ code: 'STREAM_CONFLICT' })
  expect(await out.close()).toBe('writer')

  const early = client.stream('reply.late')
  const unsubscribe = early.subscribe(() => {})
  await all(out.name) // The server has answered the earlier subscription, or soon will.
  await (await createStream(early.name, backend())).pipe(numbers(2))
  await expect.poll(() => early.getSnapshot().values).toEqual([0, 1])
  unsubscribe()
})

it('writes and reads where the server has neither batches nor subscriptions to streams', async () => {
  vi.stubGlobal('fetch', (url: string, request: RequestInit) =>
    url.endsWith('/durable-streams') ? new Response(null, { status: 404 }) : realFetch(url, request),
  )
  const addresses: string[] = []
  class Released extends WebSocket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols)
      addresses.push(url)
    }
    override emit(type: string, data?: unknown, ...rest: unknown[]): boolean {
      const hidden = type === 'message' && !rest[0] ? String(data).replace('"streams":true', '"other":true') : data
      return super.emit(type, hidden, ...rest)
    }
  }
  const old = createClient({
    url: `${server.url}/v1/socket`,
    token: sign({ sub: 'ann' }),
    WebSocket: Released as never,
  })
  const out = await createStream('reply.released', backend(), { lease: true })
  const writing = out.pipe(numbers(300))
  const values = []
  for await (const value of old.stream(out.name)) values.push(value)
  old.close()
  expect([values, await writing]).toEqual([upTo(300), 'writer'])
  expect(addresses.at(-1)).toContain('/durable-streams/reply.released')
})

it('forgets a stream when the user signs out', async () => {
  const out = await createStream('reply.private', backend())
  await out.write('secret')
  const reading = all(out.name)
  await expect.poll(() => client.stream(out.name).getSnapshot().text).toBe('secret')
  client.signOut()
  await expect(reading).rejects.toMatchObject({ code: 'SIGNED_OUT' })
  expect(client.stream(out.name).getSnapshot()).toEqual({ status: 'idle', values: [], text: '' })
  await out.close()
})
