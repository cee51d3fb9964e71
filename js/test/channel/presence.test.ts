import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Presence } from '../../src/index.js'
import { type FakeSocket, settle, snapshot, World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const R = 'room.1'

async function joined(data?: unknown): Promise<{ world: World; socket: FakeSocket; presence: Presence }> {
  const world = new World()
  const presence = world.client.channel(R).presence(data ?? null)
  const socket = await world.connect()
  socket.answerSubscribes()
  return { world, socket, presence }
}

const ids = (presence: Pick<Presence, 'getSnapshot'>) => presence.getSnapshot().members.map(({ id }) => id)

describe('the roster', () => {
  // Shows S11.
  it('joins with the subscription and follows snapshot and diffs', async () => {
    const { socket, presence } = await joined({ name: 'Me' })
    expect(socket.of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: { data: { name: 'Me' } } }])
    expect(presence.getSnapshot()).toEqual({ status: 'loading', members: [], total: 0, version: 0 })
    socket.reply({
      type: 'presence',
      channel: R,
      version: 7,
      total: 2,
      snapshot: [
        { id: 'alice', data: { name: 'Alice' }, sessions: ['s-1', 's-2'] },
        { id: 'bob', sessions: ['s-3'], state: { 's-3': { x: 1 } } },
      ],
    })
    expect(presence.getSnapshot()).toEqual({
      status: 'live',
      version: 7,
      total: 2,
      members: [
        { id: 'alice', data: { name: 'Alice' }, sessions: ['s-1', 's-2'], sessionCount: 2, states: {} },
        { id: 'bob', sessions: ['s-3'], sessionCount: 1, states: { 's-3': { x: 1 } } },
      ],
    })
    socket.reply({ type: 'presence', channel: R, version: 8, total: 3, joins: [{ id: 'carol', sessions: ['s-4'] }] })
    expect(ids(presence)).toEqual(['alice', 'bob', 'carol'])
    socket.reply({ type: 'presence', channel: R, version: 9, total: 2, leaves: ['alice'] })
    expect(ids(presence)).toEqual(['bob', 'carol'])
    expect(presence.getSnapshot()).toMatchObject({ version: 9, total: 2 })
  })

  // Shows K10.
  it('is frozen, as is each member and what it says', async () => {
    const { socket, presence } = await joined()
    socket.reply({ type: 'presence', channel: R, version: 1, total: 1, snapshot: [{ id: 'bob', data: { tags: [1] }, sessions: ['s'], state: { s: { x: 1 } } }] })
    const { members } = presence.getSnapshot()
    const [bob] = members
    for (const part of [members, bob, bob?.data, bob?.sessions, bob?.states, bob?.states['s']]) expect(part && Object.isFrozen(part)).toBe(true)
  })

  // Shows P22.
  it('an update changes the member in place: same position, others untouched, no one leaves', async () => {
    const { socket, presence } = await joined()
    socket.reply(snapshot(R, 1, ['a', 'b', 'c']))
    const seen: string[][] = []
    presence.subscribe(() => seen.push(ids(presence)))
    const [a, , c] = presence.getSnapshot().members
    socket.reply({ type: 'presence', channel: R, version: 2, total: 3, updates: [{ id: 'b', data: 1, sessions: ['s-b'] }] })
    expect(seen).toEqual([['a', 'b', 'c'], ['a', 'b', 'c']])
    expect(presence.getSnapshot().members[0]).toBe(a)
    expect(presence.getSnapshot().members[1]).toMatchObject({ id: 'b', data: 1 })
    expect(presence.getSnapshot().members[2]).toBe(c)
  })

  // Shows P22.
  it('an update of a member that is not listed adds no ghost', async () => {
    const { socket, presence } = await joined()
    socket.reply(snapshot(R, 1, ['a']))
    socket.reply({ type: 'presence', channel: R, version: 2, total: 1, updates: [{ id: 'ghost', sessions: ['s'] }], leaves: ['nobody'] })
    expect(ids(presence)).toEqual(['a'])
  })

  // Shows S11.
  it('in one diff leaves come first, then joins in order, then updates', async () => {
    const { socket, presence } = await joined()
    socket.reply(snapshot(R, 1, ['a', 'b']))
    socket.reply({
      type: 'presence', channel: R, version: 2, total: 3,
      updates: [{ id: 'c', data: 'new', sessions: ['s-c'] }],
      joins: [{ id: 'c', sessions: ['s-c'] }, { id: 'a', sessions: ['s-a'] }],
      leaves: ['a'],
    })
    expect(ids(presence)).toEqual(['b', 'c', 'a'])
    expect(presence.getSnapshot().members[1]).toMatchObject({ data: 'new' })
  })

  // Shows P22.
  it('the snapshot has what came before it; old diffs are ignored', async () => {
    const { socket, presence } = await joined()
    socket.reply({ type: 'presence', channel: R, version: 4, total: 1, leaves: ['b'] })
    socket.reply({ type: 'presence', channel: R, version: 5, total: 2, joins: [{ id: 'c', sessions: ['s-c'] }] })
    expect(presence.getSnapshot().status).toBe('loading')
    socket.reply(snapshot(R, 5, ['a', 'c']))
    expect(ids(presence)).toEqual(['a', 'c'])
    const before = presence.getSnapshot()
    socket.reply({ type: 'presence', channel: R, version: 5, total: 1, leaves: ['a'] })
    expect(presence.getSnapshot()).toBe(before)
  })

  // Shows P22.
  it('a missing version asks for a snapshot, once, with the same sid', async () => {
    const { socket, presence } = await joined()
    socket.reply(snapshot(R, 1, ['a']))
    socket.sent.length = 0
    socket.reply({ type: 'presence', channel: R, version: 3, total: 3, joins: [{ id: 'c', sessions: ['s-c'] }] })
    socket.reply({ type: 'presence', channel: R, version: 5, total: 4, joins: [{ id: 'e', sessions: ['s-e'] }] })
    expect(socket.sent).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: { resync: true } }])
    expect(presence.getSnapshot()).toMatchObject({ status: 'stale', version: 1 })
    expect(ids(presence)).toEqual(['a'])
    socket.reply({ type: 'subscribed', sid: '1', channel: R })
    socket.reply(snapshot(R, 5, ['a', 'b', 'c', 'd', 'e']))
    expect(presence.getSnapshot()).toMatchObject({ status: 'live', version: 5 })
    expect(ids(presence)).toEqual(['a', 'b', 'c', 'd', 'e'])
  })

  it('backs off while every snapshot is followed by a gap, until a change applies', async () => {
    const { socket } = await joined()
    const change = (version: number) => socket.reply({ type: 'presence', channel: R, version, total: 1 })
    socket.sent.length = 0
    for (const [requests, delay] of [0, 125, 250].entries()) {
      socket.reply(snapshot(R, 1, ['a']))
      change(3)
      if (delay) expect(socket.sent).toHaveLength(requests)
      await vi.advanceTimersByTimeAsync(delay)
      expect(socket.sent).toHaveLength(requests + 1)
    }
    socket.reply(snapshot(R, 3, ['a']))
    change(4)
    change(6)
    expect(socket.sent).toHaveLength(4)
  })

  it('a snapshot that does not come is asked for again with the heartbeat', async () => {
    const { socket } = await joined()
    socket.sent.length = 0
    await vi.advanceTimersByTimeAsync(15_000)
    expect(socket.of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: { resync: true } }])
  })

  // Shows P24.
  it('several sessions of one actor are one member, whose count follows 3, 1, and gone', async () => {
    const { socket, presence } = await joined()
    const counts: (number | undefined)[] = []
    presence.subscribe(() => counts.push(presence.getSnapshot().members.find(({ id }) => id === 'bob')?.sessionCount))
    socket.reply(snapshot(R, 1, ['alice']))
    socket.reply({ type: 'presence', channel: R, version: 2, total: 2, joins: [{ id: 'bob', sessions: ['s1', 's2', 's3'] }] })
    socket.reply({ type: 'presence', channel: R, version: 3, total: 2, updates: [{ id: 'bob', sessions: ['s2'] }] })
    socket.reply({ type: 'presence', channel: R, version: 4, total: 1, leaves: ['bob'] })
    expect(counts).toEqual([undefined, undefined, 3, 1, undefined])
    socket.reply({ type: 'presence', channel: R, version: 5, total: 2, joins: [{ id: 'bob', sessions: ['s9'], sessionCount: 40 }] })
    expect(presence.getSnapshot().members[1]).toMatchObject({ sessions: ['s9'], sessionCount: 40 })
  })

  // Shows P23.
  it('after a drop the roster stays as it was, stale, until the new snapshot', async () => {
    const { world, socket, presence } = await joined({ name: 'Me' })
    socket.reply(snapshot(R, 3, ['a', 'b']))
    const seen: string[] = []
    presence.subscribe(() => seen.push(`${presence.getSnapshot().status} ${ids(presence).join()}`))
    socket.end(1006)
    const second = await world.reconnect()
    second.answerSubscribes()
    // A new node counts from elsewhere.
    second.reply(snapshot(R, 2, ['a', 'b']))
    expect(new Set(seen)).toEqual(new Set(['stale a,b', 'live a,b']))
    expect(presence.getSnapshot()).toMatchObject({ status: 'live', version: 2 })
  })

  // Shows S11.
  it('observe takes the roster without joining', async () => {
    const world = new World()
    const roster = world.client.channel(R).presence()
    const socket = await world.connect()
    expect(socket.of('subscribe')[0]).toMatchObject({ presence: { observe: true } })
    socket.answerSubscribes()
    socket.reply(snapshot(R, 1, ['a']))
    expect(ids(roster)).toEqual(['a'])
    await vi.advanceTimersByTimeAsync(15_000)
    expect(socket.of('subscribe')).toHaveLength(1)
    roster.close()
    roster.close()
    await vi.advanceTimersByTimeAsync(1000)
    expect(socket.of('unsubscribe')).toHaveLength(1)
    expect(roster.getSnapshot()).toMatchObject({ status: 'idle', members: [] })
  })
})

describe('this session', () => {
  // Shows S11.
  it('all handles of a channel are one session, asked for together with the messages', async () => {
    const world = new World()
    const channel = world.client.channel(R)
    channel.on('message', () => {})
    channel.presence()
    channel.presence(1)
    const last = channel.presence(2)
    const socket = await world.connect()
    expect(socket.of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: { data: 2 } }])
    socket.answerSubscribes()
    last.close()
    await vi.advanceTimersByTimeAsync(1000)
    expect(socket.of('unsubscribe')).toEqual([])
  })

  // Shows S11.
  it('joining later, and leaving while messages are wanted, changes the subscription in place', async () => {
    const world = new World()
    const channel = world.client.channel(R)
    const got = vi.fn()
    channel.on('message', ({ data }) => got(data))
    const socket = await world.connect()
    socket.answerSubscribes()
    const presence = channel.presence(1)
    presence.setState('s')
    await settle()
    expect(socket.sent.slice(2)).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: { data: 1 } }])
    socket.reply({ type: 'message', channel: R, id: 'm', data: 'between' })
    expect(channel.state.getSnapshot()).toEqual({ status: 'live' })
    socket.answerSubscribes()
    socket.reply(snapshot(R, 1, ['a', 'me']))
    expect(socket.of('state')).toEqual([{ type: 'state', channel: R, data: 's' }])
    presence.close()
    await vi.advanceTimersByTimeAsync(100)
    expect(socket.sent.slice(4)).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: { observe: true } }])
    socket.answerSubscribes()
    await vi.advanceTimersByTimeAsync(15_000)
    expect(socket.of('subscribe')).toHaveLength(3)
    expect(got.mock.calls).toEqual([['between']])

    // The server goes on with the roster, so that whoever wants it again has it at once.
    socket.reply({ type: 'presence', channel: R, version: 2, total: 1, leaves: ['me'] })
    const again = channel.presence()
    expect(again.getSnapshot()).toMatchObject({ status: 'live', version: 2 })
    const joined = channel.presence(null)
    await settle()
    expect(socket.of('subscribe').slice(3)).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: {} }])
    expect(socket.of('unsubscribe')).toEqual([])
    expect(joined.getSnapshot().status).toBe('live')

    // The next connection takes only what is wanted.
    joined.close()
    again.close()
    socket.end(1006)
    expect((await world.reconnect()).of('subscribe')).toEqual([{ type: 'subscribe', sid: '2', channel: R }])
    expect(channel.roster.getSnapshot()).toMatchObject({ status: 'idle', members: [] })
  })

  // Shows S11.
  it('leaving and joining again before the server answers: data and state are set after the last join', async () => {
    const world = new World()
    const channel = world.client.channel(R)
    const watching = channel.presence()
    const first = channel.presence(1)
    const socket = await world.connect()
    socket.answerSubscribes()
    socket.reply(snapshot(R, 1, ['me']))
    first.setState('first')
    first.close()
    await vi.advanceTimersByTimeAsync(100)
    const second = channel.presence(2)
    second.setState('second')
    await settle()
    expect(socket.of('subscribe').map(({ presence }) => presence)).toEqual([{ data: 1 }, { observe: true }, { data: 2 }])
    socket.answerSubscribes()
    await vi.advanceTimersByTimeAsync(50)
    expect(socket.sent.slice(-1)).toEqual([{ type: 'state', channel: R, data: 'second' }])
    expect(watching.getSnapshot().status).toBe('live')
  })

  // Shows S11.
  it('a roster refused later leaves the messages alone, and is asked for again only if that can help', async () => {
    for (const retryAfterMs of [undefined, 500]) {
      const world = new World()
      const channel = world.client.channel(R)
      channel.on('message', () => {})
      const socket = await world.connect()
      socket.answerSubscribes()
      const presence = channel.presence(1)
      await settle()
      socket.reply({ type: 'refused', re: 'subscribe', sid: '1', channel: R, code: 'GUARD_FAILED', cause: 'no', ...(retryAfterMs && { retryAfterMs }) })
      expect(channel.state.getSnapshot()).toEqual({ status: 'live' })
      expect(presence.getSnapshot()).toMatchObject({ status: 'loading', error: { code: 'GUARD_FAILED' } })
      presence.setState('s')
      await vi.advanceTimersByTimeAsync(16_000)
      expect(socket.of('state')).toEqual([])
      expect(socket.of('subscribe').slice(2)).toEqual(retryAfterMs ? [{ type: 'subscribe', sid: '1', channel: R, presence: { data: 1, resync: true } }] : [])
      if (!retryAfterMs) continue
      socket.reply({ type: 'subscribed', sid: '1', channel: R })
      socket.reply(snapshot(R, 1, ['me']))
      expect(presence.getSnapshot().error).toBeUndefined()
      expect(socket.of('state')).toHaveLength(1)
    }
  })

  it('a roster whose channel is refused says why', async () => {
    const world = new World()
    const roster = world.client.channel(R).presence()
    const socket = await world.connect()
    socket.reply({ type: 'refused', re: 'subscribe', sid: '1', channel: R, code: 'TOPIC_FORBIDDEN', cause: 'no' })
    expect(roster.getSnapshot()).toMatchObject({ status: 'refused', error: { code: 'TOPIC_FORBIDDEN' } })
  })

  // Shows P22.
  it('update sends the data once, and not when it is equal', async () => {
    const { socket, presence } = await joined({ name: 'A' })
    presence.update({ name: 'A' })
    presence.update({ name: 'B' })
    presence.update({ name: 'B' })
    expect(socket.of('presence')).toEqual([{ type: 'presence', channel: R, data: { name: 'B' } }])
  })

  // Shows P23.
  it('joins again with the last data and state after a reconnect', async () => {
    const { world, socket, presence } = await joined({ name: 'A' })
    presence.update({ name: 'B' })
    presence.setState({ x: 1 })
    socket.end(1006)
    presence.setState({ x: 2 })
    const second = await world.reconnect()
    expect(second.of('subscribe')[0]).toMatchObject({ presence: { data: { name: 'B' } } })
    presence.update({ name: 'C' })
    expect(second.of('presence')).toEqual([])
    second.answerSubscribes()
    expect(second.of('presence')).toEqual([{ type: 'presence', channel: R, data: { name: 'C' } }])
    await vi.advanceTimersByTimeAsync(33)
    expect(second.of('state')).toEqual([{ type: 'state', channel: R, data: { x: 2 } }])
    // A repeated answer does not repeat it.
    second.reply({ type: 'subscribed', sid: '2', channel: R })
    await vi.advanceTimersByTimeAsync(100)
    expect(second.of('state')).toHaveLength(1)
  })

  it('a state that was cleared is cleared after a reconnect too: the server may not have heard of it', async () => {
    const { world, socket, presence } = await joined()
    presence.setState({ x: 1 })
    await vi.advanceTimersByTimeAsync(50)
    presence.setState(null)
    expect(socket.of('state').map(({ data }) => data)).toEqual([{ x: 1 }, null])
    socket.end(1006)
    const second = await world.reconnect()
    second.answerSubscribes()
    await vi.advanceTimersByTimeAsync(100)
    expect(second.of('state').map(({ data }) => data)).toEqual([null])
  })

  // Shows S11.
  it('nothing that was said for one user is said for another, and what the next one says is', async () => {
    for (const signsOut of [true, false]) {
      const world = new World({ token: async () => 't' })
      const presence = world.client.channel(R).presence({ name: 'Ann' })
      await settle()
      const first = await world.accept({ actor: 'ann' })
      first.answerSubscribes()
      presence.setState({ draft: 'my pin is' })
      expect(first.of('state')).toHaveLength(1)
      if (signsOut) world.client.signOut()
      world.client.signIn()
      await settle()
      const second = await world.accept({ actor: 'bob' })
      second.answerSubscribes()
      await vi.advanceTimersByTimeAsync(100)
      expect(second.sent.slice(1)).toEqual([{ type: 'subscribe', sid: expect.any(String) as string, channel: R, presence: {} }])
      presence.update({ name: 'Bob' })
      presence.setState(1)
      expect(second.sent.slice(2).map(({ type, data }) => [type, data])).toEqual([['presence', { name: 'Bob' }], ['state', 1]])
    }
  })

  // Shows S11.
  it('what was said stands when the same user signs in again', async () => {
    const world = new World({ token: async () => 't' })
    const presence = world.client.channel(R).presence({ name: 'Ann' })
    await settle()
    ;(await world.accept({ actor: 'ann' })).answerSubscribes()
    presence.setState(1)
    world.client.signIn()
    await settle()
    const second = await world.accept({ actor: 'ann' })
    second.answerSubscribes()
    await vi.advanceTimersByTimeAsync(100)
    expect(second.of('subscribe').map(({ presence }) => presence)).toEqual([{ data: { name: 'Ann' } }])
    expect(second.of('state').map(({ data }) => data)).toEqual([1])
  })

  // Shows S11.
  it('what stands is what an open handle said last: a closed one takes its word back', async () => {
    const { world, socket, presence: silent } = await joined()
    const channel = world.client.channel(R)
    const said = () => socket.sent.splice(0).map(({ type, data }) => [type, data])
    said()
    const name = channel.presence({ name: 'Ann' })
    const writes = channel.presence({ writes: true })
    name.setState('here')
    await vi.advanceTimersByTimeAsync(50)
    writes.setState('there')
    expect(said()).toEqual([['presence', { name: 'Ann' }], ['presence', { writes: true }], ['state', 'here'], ['state', 'there']])
    writes.close()
    await vi.advanceTimersByTimeAsync(50)
    expect(said()).toEqual([['presence', { name: 'Ann' }], ['state', 'here']])
    // One that is replaced by its like says nothing new.
    name.close()
    const again = channel.presence({ name: 'Ann' })
    again.setState('here')
    await vi.advanceTimersByTimeAsync(50)
    expect(said()).toEqual([])
    again.close()
    await vi.advanceTimersByTimeAsync(50)
    expect(said()).toEqual([['presence', null], ['state', null]])
    silent.close()
    await vi.advanceTimersByTimeAsync(1000)
    expect(said()).toEqual([['unsubscribe', undefined]])
  })

  // Shows S11.
  it('what a closed handle said is taken back after an outage too', async () => {
    const { world, socket } = await joined()
    const closed = world.client.channel(R).presence('here')
    closed.setState('typing')
    socket.end(1006)
    closed.close()
    const second = await world.reconnect()
    second.answerSubscribes()
    expect(second.of('subscribe').map(({ presence }) => presence)).toEqual([{ data: null }])
    expect(second.of('state').map(({ data }) => data)).toEqual([null])
  })

  // Shows S11.
  it('states are sent at most once per 33 ms, the newest wins and the last is always sent', async () => {
    const { socket, presence } = await joined()
    for (let t = 0; t < 1000; t++) {
      presence.setState({ t })
      await vi.advanceTimersByTimeAsync(1)
    }
    presence.setState({ t: 'last' })
    await vi.advanceTimersByTimeAsync(33)
    const sent = socket.of('state').map(({ data }) => (data as { t: number | string }).t)
    expect(sent[0]).toBe(0)
    expect(sent.at(-1)).toBe('last')
    expect(sent.length).toBeLessThanOrEqual(1 + Math.ceil(1033 / 33))
    expect(sent.length).toBeGreaterThan(28)
    await vi.advanceTimersByTimeAsync(1000)
    expect(socket.of('state')).toHaveLength(sent.length)
  })

  // Shows S11.
  it('states that wait for the rate are replaced, not queued', async () => {
    const world = new World()
    const presence = world.client.channel(R).presence(null)
    const socket = await world.connect({ limits: { framesPerSecond: 1, frameBurst: 2 } })
    await vi.advanceTimersByTimeAsync(2000)
    socket.answerSubscribes()
    for (let t = 0; t < 100; t++) {
      presence.setState({ t })
      await vi.advanceTimersByTimeAsync(100)
    }
    const sent = socket.of('state').map(({ data }) => (data as { t: number }).t)
    expect(sent.length).toBeLessThan(12)
    // Each was the newest when its turn came.
    for (const [i, t] of sent.entries()) if (i > 1) expect(t - (sent[i - 1] ?? 0)).toBeGreaterThanOrEqual(10)
  })

  // Shows S11.
  it('states of others by session; forgotten when the session leaves or sends null', async () => {
    const { socket, presence } = await joined()
    socket.reply({ type: 'presence', channel: R, version: 1, total: 1, snapshot: [{ id: 'bob', sessions: ['s1', 's2'] }] })
    const states = () => presence.getSnapshot().members.map((member) => member.states)
    socket.reply({ type: 'state', channel: R, member: 'bob', session: 's1', data: { x: 1 } })
    socket.reply({ type: 'state', channel: R, member: 'bob', session: 's2', data: { x: 2 } })
    expect(states()).toEqual([{ s1: { x: 1 }, s2: { x: 2 } }])
    socket.reply({ type: 'presence', channel: R, version: 2, total: 1, updates: [{ id: 'bob', sessions: ['s2'] }] })
    expect(states()).toEqual([{ s2: { x: 2 } }])
    socket.reply({ type: 'state', channel: R, member: 'bob', session: 's2', data: null })
    expect(states()).toEqual([{}])
    // That of a session that is not listed is ignored: it follows the diff that lists it.
    socket.reply({ type: 'state', channel: R, member: 'eve', session: 's9', data: { x: 8 } })
    socket.reply({ type: 'presence', channel: R, version: 3, total: 2, joins: [{ id: 'eve', sessions: ['s9'] }] })
    expect(states()).toEqual([{}, {}])
    socket.reply({ type: 'state', channel: R, member: 'eve', session: 's9', data: { x: 9 } })
    expect(states()).toEqual([{}, { s9: { x: 9 } }])
  })

  // Shows K06.
  it('data and state that cannot be sent are an error of the roster, and nothing throws', async () => {
    const { socket, presence } = await joined('first')
    const cycle: unknown[] = []
    cycle.push(cycle)
    for (const [say, code] of [
      [() => presence.update('€'.repeat(341)), 'PRESENCE_TOO_BIG'], // 1,025 bytes
      [() => presence.setState('x'.repeat(1023)), 'PRESENCE_TOO_BIG'],
      [() => presence.update(undefined), 'DATA_INVALID'],
      [() => presence.update(cycle), 'DATA_INVALID'],
      [() => presence.update(1n), 'DATA_INVALID'],
    ] as const) {
      say()
      expect(presence.getSnapshot().error).toMatchObject({ code })
      presence.update('first')
      expect(presence.getSnapshot().error).toBeUndefined()
    }
    expect(socket.of('presence')).toEqual([])
    presence.update('x'.repeat(1022))
    expect(socket.of('presence')).toHaveLength(1)

    const world = new World()
    const other = world.client.channel(R).presence(cycle)
    expect(other.getSnapshot().error).toMatchObject({ code: 'DATA_INVALID' })
    expect((await world.connect()).of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', channel: R, presence: {} }])
  })

  it('a refused update stands on the roster until the next', async () => {
    const { socket, presence } = await joined()
    presence.update('a')
    socket.reply({ type: 'refused', re: 'presence', channel: R, code: 'TOPIC_FORBIDDEN', cause: 'no' })
    expect(presence.getSnapshot().error).toMatchObject({ code: 'TOPIC_FORBIDDEN' })
    presence.update('b')
    expect(presence.getSnapshot().error).toBeUndefined()
  })

  it('an AbortSignal leaves', async () => {
    const world = new World()
    const controller = new AbortController()
    world.client.channel(R).presence(1, { signal: controller.signal })
    const socket = await world.connect()
    controller.abort()
    await vi.advanceTimersByTimeAsync(100)
    expect(socket.of('unsubscribe')).toHaveLength(1)
  })
})
