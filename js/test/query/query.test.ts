import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, expectTypeOf, it, vi } from 'vitest'
import type { SharedQuery } from '../../src/query/shared-query.js'
import { canonical, checksum } from '../../src/util/checksum.js'
import { type Sent, settle, World } from '../support/fake.js'
import { type Card, skippingResponse, sumOf, Table } from '../support/table.js'
import { testSeed } from '../support/settings.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A client that is live on a table with one row. */
async function live(rows: readonly Card[] = [{ id: 1, n: 'a' }]) {
  const world = new World()
  const table = new Table()
  table.rows = [...rows]
  const query = world.client.query<Card>({ query: 'board', input: { list: '7' } })
  const listener = vi.fn()
  const off = query.subscribe(listener)
  const socket = await world.connect()
  table.answer(socket)
  const state = () => query.getSnapshot()
  /** Whether the page shows the server's rows. */
  const holds = () => expect(state()).toEqual({ status: 'live', rows: table.rows })
  return { world, table, query, listener, off, socket, state, holds }
}

describe('live query', () => {
  // Shows S47.
  it('loads, then follows: each commit is one change, in the order of the query', async () => {
    const world = new World()
    const table = new Table()
    table.put(1, 'a', 0)
    const query = world.client.query<Card>({ query: 'board', input: { list: '7' } })
    const states: unknown[] = [query.getSnapshot()]
    query.subscribe(() => states.push(query.getSnapshot()))
    states.push(query.getSnapshot())
    const socket = await world.connect()
    expect(socket.of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', query: 'board', input: { list: '7' }, shape: true, parts: true, edits: true, orderSum: true, together: true }])
    table.answer(socket)
    socket.reply(table.commit(table.put(9, 'b', 0), table.put(1, 'c', 1)))
    socket.reply(table.commit(table.del(9)))
    expect(states).toEqual([
      { status: 'idle', rows: [] },
      { status: 'loading', rows: [] },
      { status: 'loading', rows: [] },
      { status: 'live', rows: [{ id: 1, n: 'a' }] },
      { status: 'live', rows: [{ id: 9, n: 'b' }, { id: 1, n: 'c' }] },
      { status: 'live', rows: [{ id: 1, n: 'c' }] },
    ])
  })

  it('is stale while the server has no change feed, and still takes what the server rereads', async () => {
    const { world, table, socket, state, holds } = await live()
    socket.reply({ type: 'status', qid: 'another', stale: true })
    holds()
    socket.reply({ type: 'status', qid: table.qid, stale: true })
    socket.reply(table.commit(table.put(2, 'b', 0)))
    expect(state()).toEqual({ status: 'stale', rows: table.rows })
    expect(await world.client.read({ query: 'board', input: { list: '7' } })).toEqual(table.rows)
    socket.reply({ type: 'status', qid: table.qid, stale: false })
    holds()
  })

  it('is never live if the server accepts it as stale', async () => {
    const world = new World()
    const table = new Table()
    const statuses = new Set<string>()
    world.client.query('board').subscribe(({ status }) => statuses.add(status))
    const socket = await world.connect()
    socket.reply({ type: 'subscribed', sid: '1', qid: table.qid, stale: true })
    socket.reply(table.snapshot)
    expect([...statuses]).toEqual(['loading', 'stale'])
  })

  // Shows S47.
  it('an empty result is live', async () => {
    const { holds } = await live([])
    holds()
  })

  it('a row that did not change is the same object: after a patch, a move, and a new snapshot', async () => {
    const { table, socket, state, holds } = await live([{ id: 1, n: 'a' }, { id: 2, n: 'b' }])
    const [one, two] = state().rows
    socket.reply(table.commit(table.put(2, 'b', 0)))
    holds()
    expect(state().rows[0]).toBe(two)
    socket.reply(table.commit(table.del(1), table.put(1, 'a', 0)))
    expect(state().rows[0]).toBe(one)
    table.put(3, 'c', 1)
    table.epoch = 'e.2'
    table.version = 20
    socket.reply(table.snapshot)
    holds()
    expect(state().rows[0]).toBe(one)
    expect(state().rows[2]).toBe(two)
    socket.reply(table.commit(table.put(1, 'changed', 0)))
    expect(state().rows[0]).not.toBe(one)
  })

  // Shows S28.
  it('keeps its rows without a connection, and gets what it missed on the next', async () => {
    const { world, table, socket, state, holds } = await live()
    const { rows } = state()
    socket.end(1006)
    expect(state()).toEqual({ status: 'stale', rows })
    expect(state().rows).toBe(rows)
    table.commit(table.put(2, 'b', 1))
    table.commit(table.del(1))
    const next = await world.reconnect()
    table.answer(next)
    expect(table.asked).toEqual([undefined, { offset: 1, epoch: 'e.1', sum: expect.any(String) }])
    holds()
    // Nothing was missed: the same rows.
    const before = state().rows
    next.end(1006)
    table.answer(await world.reconnect())
    holds()
    expect(state().rows).toBe(before)
    // The server lost it.
    world.socket.end(1006)
    Object.assign(table, { epoch: 'e.2', version: 9, patches: [] })
    table.put(4, 'd', 0)
    table.answer(await world.reconnect())
    holds()
  })

  // Shows S20.
  it('asks for a missing commit, once, and ignores what comes before the answer', async () => {
    const { table, socket, state, holds, query } = await live()
    const first = table.commit(table.put(2, 'b', 0))
    socket.reply(first)
    const { rows } = state()
    table.commit(table.put(3, 'c', 0))
    socket.reply(table.commit(table.put(4, 'd', 0)))
    socket.reply(table.commit(table.put(5, 'e', 0)))
    socket.reply(first) // old
    expect(socket.of('subscribe')).toHaveLength(2)
    expect(state()).toEqual({ status: 'stale', rows })
    table.answer(socket)
    expect(table.asked.at(-1)).toMatchObject({ offset: 2, epoch: 'e.1' })
    holds()
    expect(query.drifts).toBe(0)
  })

  it('asks for a snapshot when the response to a gap leaves the same gap', async () => {
    const { world, table, socket, state, holds } = await live()
    socket.end(1006)
    table.commit(table.del(1))
    table.commit(table.put(2, 'b', 0))
    const next = await world.reconnect()
    const newest = () => next.of('subscribe').at(-1) as Sent
    for (const requests of [1, 2]) {
      expect(next.of('subscribe')).toHaveLength(requests)
      for (const frame of skippingResponse(table, newest()) ?? []) next.reply(frame)
    }
    expect(next.of('subscribe')).toHaveLength(2)
    expect(state().status).toBe('stale')
    await vi.advanceTimersByTimeAsync(125)
    expect(newest()['since']).toEqual({ offset: 0, epoch: '' })
    next.reply({ type: 'subscribed', sid: '1', qid: table.qid, recovered: false })
    next.reply(table.snapshot)
    holds()
  })

  it.each([
    ['a gap', (table: Table) => ({ type: 'patch', qid: table.qid, version: 3, ops: [], sum: table.sum })],
    ['a wrong checksum', (table: Table) => ({ type: 'patch', qid: table.qid, version: 2, ops: [], sum: '0' })],
    ['unknown items', (table: Table) => ({ ...table.snapshot, rows: undefined, items: [], sum: '0' })],
  ])('backs off while every snapshot is followed by %s, until a patch applies', async (_, broken) => {
    const { table, socket, holds } = await live()
    const requests = () => socket.of('subscribe').length
    socket.reply(broken(table))
    expect(requests()).toBe(2)
    for (const delay of [125, 250, 500]) {
      const before = requests()
      socket.reply(table.snapshot)
      socket.reply(broken(table))
      await vi.advanceTimersByTimeAsync(delay - 1)
      expect(requests()).toBe(before)
      await vi.advanceTimersByTimeAsync(1)
      expect(requests()).toBe(before + 1)
    }
    socket.reply(table.snapshot)
    socket.reply(table.commit(table.put(2, 'b', 0)))
    holds()
    table.commit(table.put(3, 'c', 0))
    socket.reply(table.commit(table.put(4, 'd', 0)))
    expect(socket.of('subscribe').at(-1)?.['since']).toMatchObject({ offset: 2, epoch: 'e.1' })
  })

  it('drops a delayed request when nobody listens any more', async () => {
    const { table, socket, off } = await live()
    table.commit()
    const late = table.commit()
    socket.reply(late)
    socket.reply({ type: 'subscribed', sid: '1', qid: table.qid, recovered: true, offset: 2, epoch: table.epoch })
    socket.reply(late)
    off()
    await vi.advanceTimersByTimeAsync(1000)
    expect(socket.of('subscribe')).toHaveLength(2)
  })

  it('read gives the rows of now, and not those that the page saw last', async () => {
    const { world, table, socket, off, query } = await live()
    off()
    await vi.advanceTimersByTimeAsync(1000)
    socket.reply({ type: 'unsubscribed', sid: socket.of('unsubscribe')[0]?.sid })
    table.commit(table.put(2, 'b', 1))
    const read = () => world.client.read({ query: 'board', input: { list: '7' } })
    const first = read()
    await settle()
    table.answer(socket)
    expect(await first).toEqual([{ id: 1, n: 'a' }, { id: 2, n: 'b' }])

    // Also when a list that comes back has asked for what it missed.
    await vi.advanceTimersByTimeAsync(1000)
    socket.reply({ type: 'unsubscribed', sid: socket.of('unsubscribe')[1]?.sid })
    table.commit(table.put(3, 'c', 2))
    query.subscribe(() => {})
    const second = read()
    await settle()
    table.answer(socket)
    table.answer(socket)
    expect(await second).toEqual([{ id: 1, n: 'a' }, { id: 2, n: 'b' }, { id: 3, n: 'c' }])
  })

  // Shows S29.
  it('goes on from its rows on a node that counts otherwise', async () => {
    const { table, socket, state, holds, query } = await live()
    table.commit(table.put(2, 'b', 0))
    socket.reply(table.commit(table.put(3, 'c', 0)))
    const [{ sid, since }] = socket.of('subscribe').slice(-1) as unknown as [{ sid: string; since: { sum: string } }]
    expect(since.sum).toMatch(/^[0-9a-f]{16}$/)
    // Another node: its versions are lower, and one patch leads there.
    Object.assign(table, { epoch: 'other.1', version: 7 })
    socket.reply({ type: 'subscribed', sid, qid: table.qid, recovered: true, offset: 6, epoch: 'other.1' })
    socket.reply({ type: 'patch', qid: table.qid, version: 7, ops: [{ put: { id: 2, n: 'b' }, at: 0 }, { put: { id: 3, n: 'c' }, at: 0 }], sum: table.sum })
    holds()
    socket.reply(table.commit(table.put(4, 'd', 0)))
    holds()
    expect(state().status).toBe('live')
    expect(query.drifts).toBe(0)
  })

  // Shows S20.
  it('asks again with a heartbeat when the answer does not come', async () => {
    const { table, socket, holds } = await live()
    table.commit(table.put(3, 'c', 0))
    socket.reply(table.commit(table.put(4, 'd', 0)))
    await vi.advanceTimersByTimeAsync(15_000)
    socket.welcome()
    expect(socket.of('subscribe')).toHaveLength(3)
    table.answer(socket)
    holds()
    await vi.advanceTimersByTimeAsync(15_000)
    expect(socket.of('subscribe')).toHaveLength(3)
  })

  const drifts: readonly (readonly [string, object])[] = [
    ['another sum', { ops: [{ put: { id: 5, n: 'e' }, at: 0 }], sum: '0000000000000000' }],
    ['a deleted row that is not there', { ops: [{ del: 77 }] }],
    ['an index beyond the end', { ops: [{ put: { id: 5, n: 'e' }, at: 3 }] }],
    ['an index below zero', { ops: [{ put: { id: 5, n: 'e' }, at: -1 }] }],
  ]
  // Shows S48.
  it.each(drifts)('%s: what drifted is not shown, and is read anew', async (_, members) => {
    const { table, socket, state, holds, query } = await live()
    socket.reply({ type: 'patch', qid: 'q1', version: 2, sum: table.sum, ...members })
    expect(state()).toEqual({ status: 'stale', rows: [{ id: 1, n: 'a' }] })
    expect(query.drifts).toBe(1)
    table.commit(table.put(2, 'b', 0))
    table.answer(socket)
    expect(table.asked.at(-1)).toEqual({ offset: 0, epoch: '' })
    holds()
  })

  // Shows S48.
  it('a snapshot without its own sum is shown, counted, and not asked for again', async () => {
    const { socket, state, query } = await live()
    socket.reply({ type: 'snapshot', qid: 'q1', version: 4, epoch: 'e', key: ['id'], rows: [{ id: 1 }], sum: '0000000000000001' })
    socket.reply({ type: 'patch', qid: 'q1', version: 5, ops: [{ put: { id: 2 }, at: 1 }], sum: '0000000000000002' })
    expect(state()).toEqual({ status: 'live', rows: [{ id: 1 }, { id: 2 }] })
    expect(socket.of('subscribe')).toHaveLength(1)
    expect(query.drifts).toBe(1)
  })

  // Shows S48.
  it('has the checksums of the shared vectors', () => {
    const file = new URL('../../../spec/vectors/order.json', import.meta.url)
    const { checksums } = JSON.parse(readFileSync(file, 'utf8')) as {
      checksums: readonly { readonly row: unknown; readonly canonical: string; readonly checksum: string; readonly sum: string }[]
    }
    expect(checksums.length).toBeGreaterThan(0)
    let sum = 0n
    for (const vector of checksums) {
      expect(canonical(vector.row)).toBe(vector.canonical)
      const one = checksum(vector.canonical)
      expect(one.toString(16).padStart(16, '0')).toBe(vector.checksum)
      sum = BigInt.asUintN(64, sum + one)
      expect(sum.toString(16).padStart(16, '0')).toBe(vector.sum)
    }
  })

  // Shows S14.
  it('random commits, losses, cuts and lost epochs: the rows end as the server has them', async () => {
    let seed = testSeed()
    const first = seed
    const random = (n: number) => {
      seed = (Math.imul(seed, 1103515245) + 12345) & 0x7fffffff
      return Math.floor((seed / 2 ** 31) * n)
    }
    const { world, table, query, state, holds } = await live()
    for (let i = 0; i < 500; i++) {
      const ops = Array.from({ length: 1 + random(3) }, () => {
        const row = table.rows[random(table.rows.length)]
        return row && random(3) === 0 ? table.del(row.id) : table.put(random(12), String(random(100)), random(12))
      })
      const patch = table.commit(...ops)
      const chance = random(12)
      if (chance === 0) continue // lost
      if (chance === 1) world.socket.reply(patch)
      if (chance === 2) world.socket.reply(table.snapshot)
      if (chance === 3) {
        world.socket.end(1006)
        await world.reconnect()
      }
      if (chance === 4) {
        table.epoch += 'x'
        table.patches = []
        world.socket.reply(table.snapshot)
      }
      if (chance === 5) table.patches.splice(0, table.patches.length >> 1)
      world.socket.reply(patch)
      table.answer(world.socket)
      expect(state(), `seed ${first}, step ${i}`).toEqual({ status: 'live', rows: table.rows })
    }
    world.socket.reply(table.commit(table.put(1, 'last', 0)))
    table.answer(world.socket) // the one before may have been lost
    holds()
    expect(query.drifts).toBe(0)
  })

  // Shows S44.
  it('refused with a delay: asks again; without: with the next connection', async () => {
    const { world, table, socket, state, holds } = await live()
    socket.reply({ type: 'unsubscribed', sid: '1', code: 'DATABASE_UNAVAILABLE', cause: 'away', retryAfterMs: 1000 })
    expect(state()).toMatchObject({ status: 'refused', rows: [{ id: 1 }], error: { code: 'DATABASE_UNAVAILABLE' }, retryAt: Date.now() + 1000 })
    await vi.advanceTimersByTimeAsync(1000)
    table.answer(socket)
    holds()
    socket.reply({ type: 'unsubscribed', sid: '1', code: 'TOPIC_FORBIDDEN' })
    socket.reply(table.commit(table.put(2, 'b', 0))) // of no subscription
    expect(state()).toMatchObject({ status: 'refused', rows: [], error: { code: 'TOPIC_FORBIDDEN' } })
    await vi.advanceTimersByTimeAsync(15_000)
    expect(socket.of('subscribe')).toHaveLength(2)
    socket.end(1006)
    expect(state().status).toBe('stale')
    table.answer(await world.reconnect())
    holds()
  })

  // Shows S44.
  it('refused at first: there are no rows', async () => {
    const world = new World()
    const query = world.client.query('nothing')
    query.subscribe(() => {})
    const socket = await world.connect()
    socket.reply({ type: 'refused', re: 'subscribe', sid: '1', code: 'LIVE_QUERY_UNKNOWN', cause: 'no such query' })
    expect(query.getSnapshot()).toMatchObject({ status: 'refused', rows: [], error: { code: 'LIVE_QUERY_UNKNOWN' } })
  })

  // Shows S04.
  it('another qid of the same subscription: rows of the old one are not taken', async () => {
    const { table, socket, state, holds } = await live()
    const old = table.commit(table.put(2, 'secret', 0))
    Object.assign(table, { qid: 'q2', epoch: 'e.9', version: 3, rows: [] })
    socket.reply({ type: 'subscribed', sid: '1', qid: 'q2' })
    socket.reply(old)
    expect(state()).toEqual({ status: 'stale', rows: [{ id: 1, n: 'a' }] })
    socket.reply(table.snapshot)
    socket.reply({ ...old, version: 4 })
    holds()
  })

  it('several columns make a key', async () => {
    const { socket, state } = await live()
    const rows = [{ a: 'x', b: 1, c: { y: [1e21, -0], x: null } }, { b: 2, a: 'x' }]
    socket.reply({ type: 'snapshot', qid: 'q1', version: 2, epoch: 'e', key: ['a', 'b'], rows, sum: sumOf(rows) })
    socket.reply({ type: 'patch', qid: 'q1', version: 3, ops: [{ del: ['x', 2] }], sum: sumOf(rows.slice(0, 1)) })
    expect(state()).toEqual({ status: 'live', rows: JSON.parse(JSON.stringify(rows.slice(0, 1))) })
  })
})

describe('who holds a live query', () => {
  it('an equal input is the same query and one subscription', async () => {
    const { world, query, socket } = await live()
    const same = world.client.query<Card>({ query: 'board', input: { list: '7', none: undefined } })
    expect(same).toBe(query)
    same.subscribe(() => {})
    expect(world.client.query({ query: 'board', input: { list: '8' } })).not.toBe(query)
    expect(new World().client.query({ query: 'board', input: { list: '7' } })).not.toBe(query)
    expect(world.client.query({ query: 'q', input: { a: 1, b: { c: [1], d: 2 } } })).toBe(world.client.query({ query: 'q', input: { b: { d: 2, c: [1] }, a: 1 } }))
    await settle()
    expect(socket.of('subscribe')).toHaveLength(1)
  })

  // Shows K06.
  it('an input without a JSON form is refused, and nothing throws', async () => {
    const world = new World()
    const cycle: { self?: unknown } = {}
    cycle.self = cycle
    const query = world.client.query({ query: 'q', input: { cycle } })
    const listener = vi.fn()
    query.subscribe(listener)
    expect(listener).toHaveBeenCalledExactlyOnceWith({ status: 'refused', error: expect.objectContaining({ code: 'DATA_INVALID' }), rows: [] })
    expect((await world.connect()).of('subscribe')).toEqual([])
  })

  it('an input that is too large for the server is refused', async () => {
    const world = new World()
    const query = world.client.query({ query: 'q', input: { n: 'x'.repeat(300) } })
    query.subscribe(() => {})
    const socket = await world.connect({ limits: { frameBytes: 256 } })
    expect(query.getSnapshot()).toMatchObject({ status: 'refused', error: { code: 'FRAME_TOO_BIG' } })
    expect(socket.of('subscribe')).toEqual([])
  })

  it('dials by itself, and ends a tenth of a second after the last listener has gone', async () => {
    const world = new World()
    const table = new Table()
    const query = world.client.query<Card>('board')
    await settle()
    expect(world.sockets).toHaveLength(0)
    const offs = [query.subscribe(() => {}), query.subscribe(() => {})]
    await settle()
    const socket = await world.accept()
    table.answer(socket)
    offs[0]?.()
    offs[0]?.()
    await vi.advanceTimersByTimeAsync(200)
    expect(socket.of('unsubscribe')).toEqual([])
    offs[1]?.()
    await vi.advanceTimersByTimeAsync(99)
    const off = query.subscribe(() => {})
    await vi.advanceTimersByTimeAsync(200)
    expect(socket.of('unsubscribe')).toEqual([])
    off()
    await vi.advanceTimersByTimeAsync(100)
    expect(socket.of('unsubscribe')).toEqual([{ type: 'unsubscribe', sid: '1' }])
    expect(query.getSnapshot()).toEqual({ status: 'idle', rows: [] })
    socket.reply({ type: 'unsubscribed', sid: '1' })
    socket.reply(table.commit(table.put(1, 'a', 0)))
    expect(query.getSnapshot()).toEqual({ status: 'idle', rows: [] })
  })

  it('a heartbeat does not ask for what nobody holds any more', async () => {
    const { off, socket } = await live()
    off()
    await vi.advanceTimersByTimeAsync(15_000) // the answer to the unsubscribe does not come
    expect(socket.of('unsubscribe')).toHaveLength(1)
    expect(socket.of('subscribe')).toHaveLength(1)
  })

  it('who comes back before the answer takes none that is older than that', async () => {
    const { table, query, off, socket, state, holds } = await live()
    off()
    await vi.advanceTimersByTimeAsync(100)
    // Its answer is on a slow line.
    const second = query.subscribe(() => {})
    const late = table.rows
    second()
    await vi.advanceTimersByTimeAsync(100)
    query.subscribe(() => {})
    table.commit(table.put(2, 'b', 0))
    socket.reply({ type: 'unsubscribed', sid: '1' })
    socket.reply({ type: 'subscribed', sid: '1', qid: 'q1' })
    socket.reply({ type: 'snapshot', qid: 'q1', version: 1, epoch: 'e.1', key: ['id'], rows: late, sum: sumOf(late) })
    expect(state().status).toBe('stale')
    socket.reply({ type: 'unsubscribed', sid: '1' })
    table.answer(socket)
    expect(state().status).toBe('live')
    holds()
  })

  it('who comes back gets the last rows at once, and what was missed after', async () => {
    const { table, query, off, socket, state, holds } = await live()
    off()
    await vi.advanceTimersByTimeAsync(100)
    table.commit(table.put(2, 'b', 0))
    query.subscribe(() => {})
    expect(state()).toEqual({ status: 'stale', rows: [{ id: 1, n: 'a' }] })
    socket.reply({ type: 'unsubscribed', sid: '1' }) // the answer to the first
    expect(state().status).toBe('stale')
    table.answer(socket)
    expect(table.asked.at(-1)).toMatchObject({ offset: 1, epoch: 'e.1' })
    holds()
  })

  it('a closed client makes it idle, and connecting again live', async () => {
    const { world, table, state, holds } = await live()
    world.client.close()
    expect(state()).toEqual({ status: 'idle', rows: [{ id: 1, n: 'a' }] })
    table.answer(await world.connect())
    holds()
  })

  it('channels go on beside it', async () => {
    const { world, socket } = await live()
    const got = vi.fn()
    world.client.channel('room.1').on('message', got)
    await settle()
    const sid = socket.of('subscribe').at(-1)?.['sid']
    expect(sid).toBe('2')
    socket.reply({ type: 'subscribed', sid, channel: 'room.1' })
    socket.reply({ type: 'message', channel: 'room.1', id: 'm', data: 1 })
    expect(got).toHaveBeenCalledTimes(1)
  })

  it('a listener that leaves during a change hears no more, and others do', async () => {
    const { table, socket, query, listener } = await live()
    let off = () => {}
    const once = vi.fn(() => off())
    off = query.subscribe(once)
    once.mockClear()
    const before = listener.mock.calls.length
    socket.reply(table.commit(table.put(2, 'b', 0)))
    socket.reply(table.commit(table.put(3, 'b', 0)))
    expect(once).toHaveBeenCalledTimes(1)
    expect(listener).toHaveBeenCalledTimes(before + 2)
  })
})

// The type checker decides this. With it, an assignment outside `query/` does not compile.
it('a query has only read-only properties', () => {
  expectTypeOf<SharedQuery>().toEqualTypeOf<Readonly<SharedQuery>>()
})
