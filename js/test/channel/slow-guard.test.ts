import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it.each([
  ['a heartbeat has repeated it', 16_000, ['subscribe 1', 'subscribe 1', 'unsubscribe 1', 'subscribe 2']],
  ['nothing else is on its way', 1000, ['subscribe 1', 'subscribe 2']],
])('a refused subscription is free for its retry if %s', async (_, guardMs, expected) => {
  const world = new World()
  const socket = await world.connect()
  const channel = world.client.channel('room')
  channel.on('message', () => {})
  await vi.advanceTimersByTimeAsync(guardMs)
  socket.reply({ type: 'refused', re: 'subscribe', sid: '1', channel: 'room', code: 'GUARD_FAILED', retryAfterMs: 500 })
  await vi.advanceTimersByTimeAsync(5000)
  expect(socket.sent.filter(({ sid }) => sid).map(({ type, sid }) => `${type} ${sid}`)).toEqual(expected)
  socket.reply({ type: 'subscribed', sid: '2', channel: 'room' })
  expect(channel.state.getSnapshot().status).toBe('live')
  world.client.close()
})
