import { Webhook } from 'standardwebhooks'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { createBackend } from '../../src/server/index.js'

const SECRET = `whsec_${btoa('the-secret-that-the-backend-has')}`

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i)

interface Sending {
  /** Absent for a released server. */
  readonly timeout?: number
  readonly signal?: AbortSignal
  readonly partition?: number
  readonly epoch?: string
}

/** `takes` returns the milliseconds of an event's callback, or throws. */
function setUp(takes: (seq: number) => number) {
  const log = { started: [] as number[], mostAtOnce: 0, errors: [] as unknown[] }
  let running = 0
  const handler = createBackend({ secret: SECRET }).handler({
    async webhook({ seq }) {
      log.started.push(seq)
      const milliseconds = takes(seq)
      running++
      log.mostAtOnce = Math.max(log.mostAtOnce, running)
      await new Promise((resolve) => setTimeout(resolve, milliseconds))
      running--
    },
    onError: (error) => log.errors.push(error),
  })

  /** Returns when the signature is verified, which takes real time. */
  async function send(first: number, last: number, { timeout, signal, partition = 3, epoch = 'e' }: Sending = {}) {
    const events = range(first, last).map((seq) => ({ seq, type: 'vacated', channel: 'room.7' }))
    const body = JSON.stringify({ partition, epoch, events })
    const now = new Date()
    const headers = {
      'webhook-id': 'evt',
      'webhook-timestamp': `${Math.floor(now.getTime() / 1000)}`,
      'webhook-signature': new Webhook(SECRET).sign('evt', now, body),
      ...(timeout && { 'tidewire-timeout': `${timeout}` }),
    }
    const request = new Request('http://localhost/', { method: 'POST', headers, body, signal: signal ?? null })
    const dispatched = new Promise<void>((resolve) => {
      const get = request.headers.get.bind(request.headers)
      vi.spyOn(request.headers, 'get').mockImplementation((name) => {
        if (name === 'tidewire-timeout') resolve()
        return get(name)
      })
    })
    const began = performance.now()
    const result = handler(request).then(async (response) => {
      const took = performance.now() - began
      const { acknowledgedSeq } = response.status === 204 ? { acknowledgedSeq: last } : await response.json()
      return { status: response.status, acknowledgedSeq, took }
    })
    await dispatched
    return { result }
  }
  return { send, log }
}

it('acknowledges what fits into the time for which the server waits', async () => {
  const { send, log } = setUp(() => 80)
  const { result } = await send(1, 100, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(10_000)
  expect(await result).toEqual({ status: 200, acknowledgedSeq: 50, took: 4000 })
  expect(log.started).toEqual(range(1, 50))
})

it('responds in time while a callback is late, and does not repeat that callback', async () => {
  const { send, log } = setUp((seq) => (seq === 3 ? 6000 : 10))
  const first = await send(1, 5, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(4500)
  expect(await first.result).toEqual({ status: 200, acknowledgedSeq: 2, took: 4500 })
  const second = await send(3, 5, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(5000)
  expect(await second.result).toMatchObject({ status: 204 })
  expect(log).toMatchObject({ started: range(1, 5), mostAtOnce: 1 })
})

it('gets past a callback that takes longer than the server waits', async () => {
  const { send, log } = setUp(() => 7000)
  await send(1, 2, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(5250)
  const { result } = await send(1, 1, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(20_000)
  expect(await result).toMatchObject({ status: 204, took: 1750 })
  expect(log.started).toEqual([1])
})

it.each([
  ['acknowledges the events before it', { timeout: 5000 }, 2],
  ['acknowledges nothing to a released server', {}, undefined],
])('when a callback throws, it %s', async (_, sending, acknowledgedSeq) => {
  const { send, log } = setUp((seq) => {
    if (seq === 3) throw new Error('down')
    return 10
  })
  const { result } = await send(1, 5, sending)
  await vi.advanceTimersByTimeAsync(100)
  expect(await result).toEqual({ status: 500, acknowledgedSeq, took: 20 })
  expect(log).toMatchObject({ started: [1, 2, 3], errors: [new Error('down')] })
})

it.each([
  ['the connection closes', true],
  ['the retry arrives', false],
])('makes progress with a released server, and stops when %s', async (_, closes) => {
  const { send, log } = setUp(() => 80)
  const connection = new AbortController()
  const first = await send(1, 100, { signal: connection.signal })
  await vi.advanceTimersByTimeAsync(5000)
  if (closes) connection.abort()
  await vi.advanceTimersByTimeAsync(250)
  expect(log.started).toHaveLength(closes ? 63 : 66)
  const second = await send(1, 100)
  await vi.advanceTimersByTimeAsync(5000)
  expect(await first.result).toMatchObject({ status: 503, acknowledgedSeq: undefined })
  expect(await second.result).toMatchObject({ status: 204 })
  expect(log).toMatchObject({ started: range(1, 100), mostAtOnce: 1 })
})

it('skips nothing of another epoch, nor what a response has acknowledged', async () => {
  const { send, log } = setUp(() => 100)
  for (const sending of [{ timeout: 50 }, { epoch: 'other' }, {}, {}]) {
    await send(1, 1, sending)
    await vi.advanceTimersByTimeAsync(100)
  }
  expect(log.started).toEqual([1, 1, 1, 1])
})

it('a callback that hangs holds back only its partition, and only for a minute', async () => {
  const { send, log } = setUp((seq) => (seq === 1 && log.started.length === 1 ? 1e9 : 10))
  await send(1, 1, { timeout: 5000 })
  await send(7, 7, { partition: 4 })
  await vi.advanceTimersByTimeAsync(30_000)
  await send(1, 1, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(30_000)
  expect(log.started).toEqual([1, 7])
  const { result } = await send(1, 1, { timeout: 5000 })
  await vi.advanceTimersByTimeAsync(10)
  expect(await result).toMatchObject({ status: 204 })
})
