// The states through which a user takes a filter bar.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type AnyRow, defineQuery } from '../../src/index.js'
import { filtered } from '../../src/local/choices.js'
import { guessMatch } from '../../src/local/guess.js'
import { local } from '../../src/local/index.js'
import type { Shape } from '../../src/protocol/frames.js'
import { createTestClient } from '../../src/testing/index.js'
import { settle, World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const issues = defineQuery<AnyRow>('issues', { reserved: ['filter', 'sort'] })

describe('an empty field under some or none', () => {
  const due = new Date(0)
  it.each<[AnyRow, AnyRow]>([
    [{ labels: { some: { id: undefined } } }, {}],
    [{ labels: { none: { id: undefined, name: { contains: undefined } } } }, {}],
    [{ labels: { some: { or: [{ id: undefined }, { name: undefined }] } } }, {}],
    [{ or: [{ labels: { some: { id: { in: undefined } } } }, { id: 1 }] }, { or: [{ id: 1 }] }],
    [{ labels: { some: { id: 1, name: undefined }, none: { id: undefined } } }, { labels: { some: { id: 1 } } }],
    [{ labels: { some: {} } }, { labels: { some: {} } }],
    [{ labels: { none: {} } }, { labels: { none: {} } }],
    [{ labels: { some: { id: null, name: undefined } } }, { labels: { some: { id: null } } }],
    [{ labels: { some: { id: { in: [] }, name: undefined } } }, { labels: { some: { id: { in: [] } } } }],
    [{ labels: { some: { or: [], name: undefined } } }, { labels: { some: { or: [] } } }],
    [
      { due, labels: { some: { due, id: undefined } } },
      { due: due.toJSON(), labels: { some: { due: due.toJSON() } } },
    ],
  ])('in %o is sent as %j', async (filter, sent) => {
    const world = new World()
    world.client.query(issues({ filter })).subscribe(() => {})
    const [frame] = (await world.connect()).of('subscribe')
    expect(frame?.input).toEqual(Object.keys(sent).length ? { filter: sent } : {})
  })

  it('is left out by a handwritten definition, whose input a backend sends as it is', () => {
    const { input } = defineQuery<AnyRow>('issues')({ project: 1, filter: { labels: { some: { id: undefined } } } })
    expect(JSON.stringify(input)).toBe('{"project":1,"filter":{"labels":{}}}')
  })

  it('finds its rows in a test client', async () => {
    vi.useRealTimers()
    using client = createTestClient()
    const query = issues({ filter: { labels: { some: { id: undefined } } } })
    await client.setRows(query, [{ id: 1 }])
    expect(await client.read(query, { signal: AbortSignal.timeout(3000) })).toEqual([{ id: 1 }])
  })
})

describe.each([false, true])('a dragged slider (instant: %s)', (instant) => {
  it('leaves no queue behind, and no subscription', async () => {
    const world = new World({ local: instant ? local({ instant: { keep: 0 } }) : undefined })
    const socket = await world.connect()
    let stops: (() => void)[] = []
    for (let gte = 0; gte < 240; gte++) {
      for (const stop of stops) stop()
      const open = (name: string) => world.client.query(defineQuery<AnyRow>(name)({ filter: { price: { gte } } }))
      stops = ['list', 'total'].map((name) => open(name).subscribe(() => {}))
      await vi.advanceTimersByTimeAsync(16)
    }
    await vi.advanceTimersByTimeAsync(500)
    const open = new Map<unknown, unknown>()
    for (const { type, sid, input } of socket.sent) {
      if (type === 'subscribe') open.set(sid, input)
      if (type === 'unsubscribe') expect(open.delete(sid)).toBe(true)
    }
    expect([...open.values()]).toEqual([0, 1].map(() => ({ filter: { price: { gte: 239 } } })))
  })
})

it('a query whose subscribe was taken back can be opened again', async () => {
  const world = new World()
  const socket = await world.connect()
  socket.bufferedAmount = Infinity
  const query = world.client.query('list')
  query.subscribe(() => {})()
  const stop = query.subscribe(() => {})
  await settle()
  stop()
  await vi.advanceTimersByTimeAsync(200)
  query.subscribe(() => {})
  socket.bufferedAmount = 0
  await vi.advanceTimersByTimeAsync(200)
  expect(socket.sent.slice(1).map(({ type }) => type)).toEqual(['subscribe'])
  socket.reply({ type: 'subscribed', sid: '1', qid: 'q' })
  socket.reply({ type: 'snapshot', qid: 'q', version: 1, epoch: 'e', key: ['id'], rows: [], sum: '0'.repeat(16) })
  expect(query.getSnapshot().status).toBe('live')
})

describe('on SQLite, a page expects in the range of 2 March', () => {
  const columns = { created: { type: 'dynamic', affinity: 'numeric' } }
  const shape = { of: 'issue', key: ['id'], columns: ['id'], order: { engine: 'sqlite', columns: [], keys: [] } }
  const filter = { created: { gte: '2027-03-02T00:00:00.000Z', lt: '2027-03-03T01:00:00+01:00' } }
  it.each([
    ['2027-03-01 23:59:59', false],
    ['2027-03-02 00:00:00', true],
    ['2027-03-03 00:00:00', false],
    ['2027-03-02', true],
    ['2027-03-02T23:59:59.999Z', true],
    ['2027-03-02T23:00:00.000-05:00', false],
    [Date.UTC(2027, 2, 2, 12), true],
    [Date.UTC(2027, 2, 2, 12) / 1000, true],
    [Date.UTC(2027, 2, 3), false],
    [null, false],
  ])('%j: %s', (created, isExpected) => {
    const ranged = filtered({ ...shape, params: {} }, { filter: columns } as never, filter) as Shape
    expect(!!guessMatch(ranged, { created })).toBe(isExpected)
  })
})
