import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it.each(['FRAME_RATE_LIMIT', 'HISTORY_UNAVAILABLE'])("keeps a publisher's order through %s", async (code) => {
  const world = new World({ heartbeatMs: 1e9 })
  const socket = await world.connect({ ordered: true })
  const stored: unknown[] = []
  const published: Promise<unknown>[] = []
  let rejectedRun = 0
  let read = 0
  for (let tick = 0; tick < 2000 && stored.length < 40; tick++) {
    for (let i = 0; i < 2 && published.length < 40; i++)
      published.push(world.client.channel('a').publish(published.length))
    await vi.advanceTimersByTimeAsync(30)
    const frame = socket.of('publish')[read]
    if (!frame) continue
    const { id, data } = frame
    if (++read % 11 === 0) rejectedRun = Number(frame.run)
    const rejected = read % 11 === 0 || Number(frame.run) <= rejectedRun
    if (!rejected) stored.push(data)
    socket.reply(rejected ? { type: 'refused', re: 'publish', id, code, retryAfterMs: 20 } : { type: 'published', id })
  }
  expect(stored).toEqual([...published.keys()])
  await Promise.all(published)
})

it('an engine outage holds only its channel, and only while the server would deduplicate', async () => {
  const world = new World({ heartbeatMs: 1e9 })
  const socket = await world.connect()
  const outcome = world.client
    .channel('a')
    .publish(1, { id: 'a' })
    .catch(({ code }) => code)
  const reject = () =>
    socket.reply({ type: 'refused', re: 'publish', id: 'a', code: 'HISTORY_UNAVAILABLE', retryAfterMs: 90_000 })
  reject()
  void world.client.channel('b').publish(2, { id: 'b' })
  socket.reply({ type: 'published', id: 'b' })
  await vi.advanceTimersByTimeAsync(90_000)
  reject()
  expect([await outcome, socket.of('publish').map(({ id }) => id)]).toEqual(['HISTORY_UNAVAILABLE', ['a', 'b', 'a']])
})
