import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { type FakeSocket, World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const loginOf = (socket: FakeSocket | undefined) => socket?.protocols.find((one) => one.startsWith('tidewire.login.'))

it('names a new login for the first connection, signIn and signOut, but not for a reconnect', async () => {
  const world = new World({ cookies: true, token: undefined })
  world.client.query('board').subscribe(() => {})
  const next = async () => {
    await vi.advanceTimersByTimeAsync(2000)
    const socket = world.sockets.at(-1) as FakeSocket
    socket.open()
    socket.welcome({ actor: 'ann', cookies: true })
    return socket
  }
  const first = await next()
  first.end(1006)
  const reconnected = await next()
  world.client.signIn()
  await next()
  world.client.signOut()
  await vi.advanceTimersByTimeAsync(60_000)

  const logins = world.sockets.map(loginOf)
  expect(reconnected).not.toBe(first)
  expect(logins).toHaveLength(4)
  expect(logins[1]).toBe(logins[0])
  expect(new Set(logins.filter(Boolean)).size).toBe(3)
  expect(world.client.connection.getSnapshot().status).toBe('signed-out')
})
