// @vitest-environment happy-dom
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { ConnectionState } from '../../src/connection/state.js'
import { type SignalSource, whenChanged } from '../../src/refetch/index.js'
import { socketUrl } from '../../src/refetch/ticket-socket.js'
import type { Store } from '../../src/util/observable.js'
import { World } from '../support/fake.js'
import { pass, Site } from '../support/refetch.js'

beforeEach(() => {
  vi.useFakeTimers()
  vi.spyOn(Math, 'random').mockReturnValue(0.5)
  vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

function wait(source: SignalSource) {
  const refetch = vi.fn()
  onTestFinished(whenChanged(source, 't', refetch))
  return refetch
}

describe('a URL', () => {
  it.each([
    ['http://localhost:8080', 'ws://localhost:8080/v1/socket'],
    ['https://live.example.com/', 'wss://live.example.com/v1/socket'],
    ['ws://localhost:8080/v1/socket', 'ws://localhost:8080/v1/socket'],
    ['https://example.com/tidewire?region=eu', 'wss://example.com/tidewire/v1/socket?region=eu'],
    ['/', 'wss://app.test/v1/socket'],
    ['/v1/socket', 'wss://app.test/v1/socket'],
  ])('%s names the socket %s', (url, socket) => {
    vi.spyOn(location, 'origin', 'get').mockReturnValue('https://app.test')
    expect(socketUrl(url)).toBe(socket)
  })

  it('presents a ticket, and subscribes again after a reconnect', async () => {
    const site = new Site()
    wait(site.url)
    await pass(100)
    site.stop()
    site.door = () => 'open'
    await pass(1000)
    expect(site.sockets.map(({ protocols }) => protocols.join())).toEqual(Array(2).fill('tidewire.1,tidewire.ticket.t'))
    expect(site.tickets).toEqual(['t'])
  })

  it('polls as soon as it finds that its connection has died silently', async () => {
    const site = new Site()
    const refetch = wait(site.url)
    await pass(100)
    for (const socket of site.sockets) socket.answersHeartbeats = false
    site.door = () => 'hangs'
    await pass(45_100)
    expect(refetch).toHaveBeenCalledOnce()
  })

  it('is named if it is missing', () => {
    expect(() => wait(undefined as never)).toThrow("Tidewire's URL or a client, not undefined")
  })
})

describe('a client', () => {
  async function connected(welcome: Record<string, unknown> = { tickets: true }) {
    const world = new World({ heartbeatMs: 1e9 })
    await world.connect(welcome)
    onTestFinished(() => world.client.close())
    return world
  }

  it('carries the subscription, also after a reconnect', async () => {
    const world = await connected()
    const refetch = wait(world.client)
    await pass(100)
    world.socket.end(1006)
    const socket = await world.reconnect({ tickets: true })
    const [frame] = socket.of('subscribe')
    expect(frame).toMatchObject({ ticket: 't' })
    socket.reply({ type: 'changed', sid: frame?.sid, at: 'a' })
    await pass(50)
    expect(refetch).toHaveBeenCalledOnce()
  })

  it('learns the spread from each heartbeat', async () => {
    const world = await connected()
    const refetch = wait(world.client)
    await pass(100)
    world.socket.welcome({ spreadMs: 200_000 })
    world.socket.end(1006)
    await pass(60_000)
    expect(refetch).not.toHaveBeenCalled()
    await pass(140_000)
    expect(refetch).toHaveBeenCalled()
  })

  it.each([
    ['a server without tickets', {}, undefined],
    ['the shared worker of an earlier release', { tickets: true }, 'shared'],
  ])('sends no ticket to %s, and refetches instead', async (_, welcome, tabs) => {
    const world = await connected(welcome)
    const state = world.client.connection as Store<ConnectionState>
    if (tabs) state._set({ ...state.getSnapshot(), tabs })
    const refetch = wait(world.client)
    await pass(1100)
    expect([refetch.mock.calls.length, world.socket.of('subscribe')]).toEqual([1, []])
  })

  it('polls once the server has refused it for good', async () => {
    const world = new World()
    const refetch = wait(world.client)
    await pass(100)
    world.socket.open()
    world.socket.reply({ type: 'refused', re: 'hello', code: 'SOCKET_UNAUTHENTICATED' })
    await pass(29_000)
    expect([world.state.status, refetch.mock.calls.length]).toEqual(['signed-out', 1])
    expect(console.warn).not.toHaveBeenCalledWith(expect.stringContaining('token'), expect.anything())
  })
})
