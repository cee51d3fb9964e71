import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { defineQuery, paginate } from '../../src/index.js'
import { settle, World } from '../support/fake.js'
import { Table } from '../support/table.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const cards = defineQuery('cards')

function open() {
  const world = new World()
  onTestFinished(world.client.close)
  return world
}

it.each([
  ['a list', ({ client }: World) => client.query(cards({}))],
  ['pages', ({ client }: World) => paginate(client, cards({}))],
  ['pages around a row', ({ client }: World) => paginate(client, cards({}), { around: { id: 1 } })],
])('%s without rows: the error of the connection stays until a dial succeeds', async (_, make) => {
  const world = open()
  const list = make(world)
  const seen: string[] = []
  list.subscribe(({ status, error }) => seen.push(`${status} ${error?.code}`))
  for (let i = 0; i < 3; i++) {
    await vi.advanceTimersByTimeAsync(4000)
    world.socket.end(1006)
  }
  await world.reconnect()
  const changes = seen.filter((state, i) => state !== seen[i - 1])
  expect(changes).toEqual(['loading undefined', 'loading CONNECTION_FAILED', 'loading undefined'])
})

it('a list with rows has no error, and a read waits for the server', async () => {
  const world = open()
  const table = new Table()
  table.put(1, 'a', 0)
  const read = world.client.read(cards({}))
  const list = world.client.query(cards({}))
  list.subscribe(() => {})
  await settle()
  world.socket.end(1006)
  table.answer(await world.reconnect())
  expect(await read).toHaveLength(1)

  world.socket.end(1006)
  await vi.advanceTimersByTimeAsync(4000)
  world.socket.end(1006)
  expect(list.getSnapshot()).toEqual({ status: 'stale', rows: await read })
})
