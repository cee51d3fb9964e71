import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import * as e2545df from '../testdata/e2545df/client.js'
import * as c5631c8 from '../testdata/released/client.js'
import { World } from './fake.js'
import { Table } from './table.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it.each(Object.entries({ c5631c8, e2545df }))('the client of %s keeps following a stale query', async (_, release) => {
  const world = new World({}, release.createClient)
  const table = new Table()
  const query = world.client.query('board')
  query.subscribe(() => {})
  const socket = await world.connect()
  socket.reply({ type: 'subscribed', sid: '1', qid: table.qid, stale: true })
  socket.reply(table.snapshot)
  for (const [id, stale] of [true, false].entries()) {
    socket.reply({ type: 'status', qid: table.qid, stale })
    socket.reply(table.commit(table.put(id, 'a', 0)))
    expect(query.getSnapshot()).toEqual({ status: 'live', rows: table.rows })
  }
  expect(socket.of('subscribe')).toHaveLength(1)
})
