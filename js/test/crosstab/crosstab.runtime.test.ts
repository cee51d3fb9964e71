import { describe, expect, test } from 'vitest'
import { type CoordinatorEvents, createOpaqueKey, type Mode } from '../../src/crosstab/index.js'
import { WorkerClusterRuntime, type WorkerClusterOptions } from '../../src/crosstab/runtime.js'
import { createTestCluster, type TestCluster, type TestTab } from '../../src/testing/index.js'
import { fixture, range } from '../support/crosstab.fixture.js'
import { sized } from '../support/settings.js'

type Entry = [key: string, value: Record<string, unknown>]

/** The stored records of a kind, by what follows it. */
const stored = (cluster: TestCluster, kind: string): Entry[] =>
  [...cluster.storage].filter(([key]) => key.includes(`:${kind}:`)).map(([key, value]) => [key.slice(key.indexOf(`:${kind}:`) + kind.length + 2), JSON.parse(value)])

/** Every message between tabs from now on. */
function listen(cluster: TestCluster) {
  const messages: { by: string; type: string; [member: string]: unknown }[] = []
  const seen = new Set<unknown>()
  cluster.lose(({ from, message }) => {
    if (!seen.has(message)) {
      seen.add(message)
      for (const each of (message as { messages: { type: string }[] }).messages) messages.push({ by: from, ...each })
    }
    return false
  })
  return messages
}

const nothing: CoordinatorEvents = { publication() {}, subscribed() {}, lost() {}, refused() {}, status() {} }
const runtime = (cluster: TestCluster, tab: TestTab, mode: Exclude<Mode, 'shared'> = 'coordinated', options: Partial<WorkerClusterOptions> = {}) =>
  new WorkerClusterRuntime({ transport: cluster.transport(tab), config: undefined, platform: tab.platform, events: nothing, mode, ...options })

describe('records', () => {
  // Shows X05 and X06.
  test('a key for each worker, route and subscriber, and nothing that tells what it is about', async () => {
    for (const without of [[], ['locks']] as const) {
      const { cluster, open, settle, server } = fixture({}, { principal: 'ann@example.test', config: { token: 'tok-123' } })
      const [a, b] = [open({ without }), open({ without })]
      a.want('secret.topic')
      await settle()
      b.want('secret.topic')
      server.publish('secret.topic', { card: '4111-1111' })
      void b.bus.publish('other', 'payload-9')
      await settle()
      const [sa, sb] = [a.bus.getClusterSnapshot(), b.bus.getClusterSnapshot()]
      const key = createOpaqueKey('secret.topic')
      expect(key).toMatch(/^[0-9a-f]{32}$/)
      for (const name of cluster.storage.keys()) expect(name).toMatch(/^tidewire:[0-9a-f]{32}:(worker:\w+|route:[0-9a-f]{32}|subscriber:[0-9a-f]{32}:\w+)$/)
      expect(stored(cluster, 'worker').map(([id]) => id).sort()).toEqual([sa.workerId, sb.workerId].sort())
      expect(stored(cluster, 'worker').find(([id]) => id === sa.workerId)?.[1]).toEqual({
        workerId: sa.workerId,
        tabId: sa.tabId,
        load: 1,
        role: 'active',
        status: 'connected',
        visibilityState: 'visible',
        heartbeatAt: expect.any(Number),
        registeredAt: expect.any(Number),
      })
      expect(stored(cluster, 'route')).toEqual([
        [key, { topicKey: key, workerId: sa.workerId, tabId: sa.tabId, updatedAt: expect.any(Number), generation: 1, confirmedAt: expect.any(Number) }],
      ])
      expect(stored(cluster, 'subscriber').map(([id]) => id).sort()).toEqual([`${key}:${sa.tabId}`, `${key}:${sb.tabId}`].sort())
      expect([...cluster.storage].flat().join(' ')).not.toMatch(/secret|example|tok-|ann|4111|payload|other/)
    }
  })

  // Shows X05.
  test('two tabs that subscribe and leave at once lose no record of the other', async () => {
    for (const seed of range(1, 10)) {
      const { cluster, open, settle } = fixture({ seed })
      const tabs = range(1, 4).map(() => open())
      const offs = tabs.map((each) => ['t', 'u'].map((topic) => each.want(topic)))
      await settle()
      expect(stored(cluster, 'subscriber')).toHaveLength(8)
      offs[0]?.[0]?.()
      offs[1]?.[1]?.()
      await settle()
      expect(stored(cluster, 'subscriber')).toHaveLength(6)
    }
  })

  // Shows X14.
  test('without storage routes and subscribers are served from memory', async () => {
    const { server, open, settle, owner } = fixture()
    const tabs = [open({ without: ['storage'] }), open({ without: ['storage'] })]
    for (const each of tabs) each.want('t')
    await settle()
    expect(owner('t')).toHaveLength(1)
    for (const each of tabs) expect(each.bus.getClusterSnapshot().routes.map(({ topic }) => topic)).toEqual(['t'])
    server.publish('t', 1)
    await settle()
    expect(tabs.map((each) => each.data('t'))).toEqual([[1], [1]])
  })

  // Shows X14.
  test('at most 500 topics are known, first in first out, but for those that it owns or wants', async () => {
    const { cluster, clock } = fixture()
    const [tab, other] = [cluster.tab(), cluster.tab()]
    const a = runtime(cluster, tab)
    const b = runtime(cluster, other)
    void a.start()
    await clock.advance(500)
    a.subscribe('mine')
    await clock.advance(500)
    void b.start()
    await clock.advance(500)
    for (const n of range(1, 700)) b.subscribe(`t${n}`)
    await clock.advance(1000)
    const known = Object.values(a.snapshot().knownTopics)
    expect([known.length, known.includes('mine'), known.includes('t700')]).toEqual([500, true, true])
    expect(a.isAssigned('mine')).toBe(true)
    const before = Object.keys(a.snapshot().knownTopics).length
    expect(a.isAssigned('never heard of')).toBe(false)
    expect(Object.keys(a.snapshot().knownTopics)).toHaveLength(before)
  })
})

describe('placement', () => {
  // Shows X07.
  test('new topics go to the three oldest, the least loaded first', async () => {
    const { cluster, clock, open, owner, server } = fixture()
    const tabs = []
    for (let i = 0; i < 6; i++) {
      tabs.push(open())
      await clock.advance(100)
    }
    const last = tabs.at(-1)
    for (const n of range(1, 30)) last?.want(`t${n}`)
    await clock.advance(1000)
    const owners = range(1, 30).map((n) => owner(`t${n}`))
    const count = (name: string) => owners.filter(([by]) => by === name).length
    expect(tabs.map(({ tab }) => count(tab.name))).toEqual([10, 10, 10, 0, 0, 0])
    expect(server.connections.sort()).toEqual(['tab-1', 'tab-2', 'tab-3'])
    expect(last?.bus.getClusterSnapshot().workers.map(({ role }) => role).sort()).toEqual(['active', 'active', 'active', 'standby', 'standby', 'standby'])
    expect(cluster.thefts).toEqual([])
  })

  // Shows X07.
  test('a visible one is preferred for a new topic, and a route stays when it hides or others are idle', async () => {
    const { clock, open, owner } = fixture()
    const [a, b] = [open(), open({ visible: false })]
    await clock.advance(100)
    for (const n of range(1, 5)) b.want(`t${n}`)
    await clock.advance(500)
    expect(range(1, 5).map((n) => owner(`t${n}`)[0])).toEqual(range(1, 5).map(() => a.tab.name))
    a.tab.setVisible(false)
    b.tab.setVisible(true)
    await clock.advance(10_000)
    expect(range(1, 5).map((n) => owner(`t${n}`)[0])).toEqual(range(1, 5).map(() => a.tab.name))
    b.want('new')
    await clock.advance(500)
    expect(owner('new')).toEqual([b.tab.name])
  })

  // Shows X07.
  test('one without a connection comes last, but keeps what it has', async () => {
    const { clock, server, open, owner } = fixture()
    const [a, b] = [open(), open()]
    await clock.advance(100)
    a.want('t')
    await clock.advance(100)
    server.drop(a.tab.name)
    await clock.advance(50)
    a.want('u')
    await clock.advance(1000)
    expect([owner('t'), owner('u')]).toEqual([[a.tab.name], [b.tab.name]])
  })

  // Shows X26.
  test('a topic with many publications weighs more than one without', async () => {
    const { clock, server, open, owner } = fixture()
    const [a, b] = [open(), open()]
    await clock.advance(100)
    a.want('busy')
    await clock.advance(500)
    const [busy, idle] = owner('busy')[0] === a.tab.name ? [a, b] : [b, a]
    idle.want('calm')
    await clock.advance(500)
    for (const n of range(1, 600)) {
      server.publish('busy', 'x'.repeat(1000 + n))
      await clock.advance(10)
    }
    const loads = () => busy.bus.getClusterSnapshot().workers.find(({ workerId }) => workerId === busy.bus.getClusterSnapshot().workerId)?.load as number
    const weight = loads()
    expect(weight).toBeGreaterThan(1.5)
    // So the other one gets what is new, although it has as many topics.
    for (const topic of ['n1']) busy.want(topic)
    await clock.advance(500)
    expect(owner('n1')).toEqual([idle.tab.name])
    await clock.advance(60_000)
    expect(loads()).toBeLessThan(weight - 0.4)
  })

  // Shows X08.
  test('a lost SUBSCRIBE is sent again until the owner confirms', async () => {
    for (const without of [[], ['locks']] as const) {
      const { cluster, clock, server, open, settle } = fixture()
      const a = open({ without })
      a.want('t')
      await settle()
      const b = open({ without })
      await settle()
      const end = cluster.lose(({ from, message }) => from === b.tab.name && JSON.stringify(message).includes('"CONTROL"'))
      b.want('t')
      await clock.advance(900)
      const messages = listen(cluster)
      end()
      await clock.advance(1000)
      expect(messages.some(({ type, by }) => type === 'CONTROL' && by === b.tab.name)).toBe(true)
      expect(messages.some(({ type, by }) => type === 'CONFIRM' && by === a.tab.name)).toBe(true)
      messages.length = 0
      await clock.advance(2000)
      expect(messages.filter(({ type }) => type === 'CONTROL')).toEqual([])
      server.publish('t', 1)
      await settle()
      expect(b.data('t')).toEqual([1])
    }
  })

  // Shows X08.
  test('a SUBSCRIBE to a worker that cannot own is no end', async () => {
    const { cluster, clock, server, open, owner } = fixture()
    const [a, b] = [open(), open()]
    await clock.advance(100)
    // The first would be asked to own it, and does not hear.
    cluster.lose(({ to }) => to === a.tab.name)
    b.want('t')
    await clock.advance(3000)
    expect(owner('t')).toEqual([b.tab.name])
    server.publish('t', 1)
    await clock.advance(100)
    expect(b.data('t')).toEqual([1])
  })

  // Shows X11.
  test('messages are of these kinds, and none is stored', async () => {
    const { cluster, server, open, settle } = fixture()
    const messages = listen(cluster)
    const tabs = [open(), open(), open()]
    for (const each of tabs) each.want('t')
    await settle()
    server.publish('t', 'hello there')
    void tabs[2]?.bus.publish('t', 'and here', { id: 'x' })
    await settle()
    const stopped = tabs[0]?.bus.stop()
    await settle()
    await stopped
    const kinds = new Set(messages.map(({ type }) => type))
    for (const kind of ['CONTROL', 'EVENT', 'REGISTRY', 'ROUTE_RELEASED', 'CONFIRM']) expect(kinds).toContain(kind)
    expect([...cluster.storage].flat().join(' ')).not.toMatch(/hello there|and here/)
  })

  // Shows X11.
  test('what is no message of this protocol changes nothing', async () => {
    const { cluster, clock, server, open, settle } = fixture()
    const a = open()
    a.want('t')
    await settle()
    const record = a.bus.getClusterSnapshot().workers[0]
    const stranger = cluster.tab()
    const name = [...cluster.storage.keys()][0]?.split(':').slice(0, 2).join(':')
    const port = stranger.platform.channel?.(`${name}:bus`)
    const other = { ...record, workerId: 'evil', tabId: 'evil' }
    const bad = [
      null,
      1,
      'x',
      [],
      {},
      { tidewire: 2, record: other, sent: 0, messages: [{ type: 'CONTROL', action: 'SUBSCRIBE', topic: 'x' }] },
      { tidewire: 1, record: { workerId: 'evil' }, sent: 0, messages: [] },
      { tidewire: 1, record: other, sent: 0, messages: 'no' },
      { tidewire: 1, record: other, sent: 0, messages: [null, 1, {}, { type: 'constructor' }, { type: 'EVENT' }, { type: 'CONFIRM', owned: { topic: 't', route: {} } }, { type: 'REGISTRY', owns: [{}] }, { type: 'REGISTRY', wants: [1] }] },
      { tidewire: 1, record: other, sent: 0, messages: [{ type: 'ROUTE_RELEASED', topic: 't', generation: 9, route: { workerId: 'evil' } }] },
      { tidewire: 1, record: other, sent: 0, messages: [{ type: 'EVENT', topicKey: createOpaqueKey('t'), generation: 0, seq: 1, publications: 'no' }] },
    ]
    for (const message of bad) port?.postMessage(message)
    await clock.advance(5000)
    server.publish('t', 1)
    await clock.advance(100)
    expect([a.data('t'), a.bus.getClusterSnapshot().assignedTopics]).toEqual([[1], ['t']])
  })
})

describe('heartbeats', () => {
  // Shows X09.
  test('every 3 s a worker says that it is there, and writes it', async () => {
    const { cluster, clock, open } = fixture()
    const a = open()
    open()
    await clock.advance(1000)
    const messages = listen(cluster)
    const at = () => stored(cluster, 'worker').find(([id]) => id === a.bus.getClusterSnapshot().workerId)?.[1].heartbeatAt as number
    const first = at()
    await clock.advance(9000)
    expect(messages.filter(({ type, by }) => type === 'REGISTRY' && by === a.tab.name)).toHaveLength(3)
    expect(at() - first).toBeGreaterThanOrEqual(6000)
  })

  // Shows X09.
  test('without locks a worker that was silent for workerTtlMs, and does not answer, is dead, and its records go', async () => {
    const { cluster, clock, owner, server, pair } = fixture()
    const [a, b] = await pair({ without: ['locks'] })
    const dead = a.bus.getClusterSnapshot()
    a.tab.crash()
    const at = clock.now
    server.publish('t', 1)
    await clock.until(() => owner('t')[0] === b.tab.name)
    expect(clock.now - at).toBeGreaterThan(6000)
    expect(clock.now - at).toBeLessThan(13_000)
    await clock.advance(4000)
    expect(b.data('t')).toEqual([1])
    expect([...cluster.storage].flat().join(' ')).not.toContain(dead.workerId)
    expect([...cluster.storage.keys()].join(' ')).not.toContain(dead.tabId)
  })

  // Shows X09 and T02.
  test('without locks a hidden tab whose timers are late answers, and is not dead', async () => {
    const { clock, settle, owner, server, pair } = fixture()
    const [a, b] = await pair({ without: ['locks'] })
    a.tab.setVisible(false, 60_000)
    for (let i = 0; i < 90; i++) {
      await clock.advance(1000)
      expect(owner('t')).toEqual([a.tab.name])
    }
    server.publish('t', 1)
    await settle()
    expect([b.data('t'), server.doubles]).toEqual([[1], []])
  })

  // Shows X09.
  test('what dead tabs have left in storage is removed, in both modes', async () => {
    for (const without of [[], ['locks']] as const) {
      const { cluster, clock, open, settle } = fixture()
      const old = [open({ without }), open({ without }), open({ without })]
      for (const each of old) each.want('t')
      await settle()
      for (const each of old) each.tab.crash()
      await settle()
      expect(cluster.storage.size).toBeGreaterThan(5)
      const a = open({ without })
      a.want('u')
      await clock.advance(25_000)
      const { workerId, tabId } = a.bus.getClusterSnapshot()
      expect(stored(cluster, 'worker').map(([id]) => id)).toEqual([workerId])
      expect(stored(cluster, 'subscriber').map(([id]) => id)).toEqual([`${createOpaqueKey('u')}:${tabId}`])
      expect(stored(cluster, 'route').map(([id]) => id)).toEqual([createOpaqueKey('u')])
    }
  })

  // Shows X09.
  test('dead tabs in storage are no candidates', async () => {
    for (const without of [[], ['locks']] as const) {
      const { clock, open, settle, owner } = fixture()
      const old = range(1, 3).map(() => open({ without }))
      for (const each of old) each.want('t')
      await settle()
      for (const each of old) each.tab.crash()
      await clock.advance(500)
      const a = open({ without })
      const at = clock.now
      a.want('t')
      await clock.until(() => owner('t')[0] === a.tab.name)
      expect(clock.now - at).toBeLessThan(without.length ? 200 : 700)
    }
  })

  // Shows X09.
  test('a REGISTRY makes the others look at once', async () => {
    const { clock, settle, owner, pair } = fixture()
    const [a, b] = await pair({ without: ['locks'] })
    const stopped = a.bus.stop()
    const at = clock.now
    await clock.until(() => owner('t')[0] === b.tab.name)
    expect(clock.now - at).toBeLessThan(60)
    await settle()
    await stopped
  })

  // Shows X28 and T25.
  test('clocks that are hours apart, and jump, decide nothing', async () => {
    for (const without of [[], ['locks']] as const) {
      const { clock, open, settle, owner, server } = fixture()
      const tabs = [open({ without, skewMs: 3_600_000 }), open({ without }), open({ without, skewMs: -3_600_000 })]
      for (const each of tabs) each.want('t')
      await settle()
      const first = owner('t')
      expect(first).toHaveLength(1)
      for (const jump of [3_600_000, -7_200_000, 60_000]) {
        clock.jump(jump)
        await clock.advance(15_000)
        expect(owner('t')).toEqual(first)
      }
      server.publish('t', 1)
      await settle()
      expect([tabs.map((each) => each.data('t')), server.doubles]).toEqual([[[1], [1], [1]], []])
    }
  })
})

describe('handoff', () => {
  // Shows X10 and X15.
  test('without locks the old owner unsubscribes, then gives the route a new generation, which the new owner takes', async () => {
    const { cluster, clock, server, open, settle, owner } = fixture()
    const tabs = range(1, 3).map(() => open({ without: ['locks'] }))
    for (const each of tabs) each.want('t')
    await settle()
    const [old] = tabs.filter(({ tab }) => tab.name === owner('t')[0])
    const before = old?.bus.getClusterSnapshot()
    const messages = listen(cluster)
    const order: string[] = []
    cluster.lose(({ message }) => {
      // X15: the route that it gives away is stored before anyone is told.
      if (JSON.stringify(message).includes('ROUTE_RELEASED')) order.push(`released ${owner('t').length} ${stored(cluster, 'route')[0]?.[1].generation}`)
      return false
    })
    const stopped = old?.bus.stop()
    await settle()
    await stopped
    const released = messages.find(({ type }) => type === 'ROUTE_RELEASED')
    expect(released).toMatchObject({ generation: 1, route: { generation: 2, handoffFromWorkerId: before?.workerId } })
    expect(order[0]).toBe('released 0 2')
    const [next] = tabs.filter(({ tab }) => tab.name === owner('t')[0])
    expect(next?.bus.getClusterSnapshot().routes[0]).toMatchObject({ generation: 2, handoffFromWorkerId: before?.workerId, workerId: (released?.route as { workerId: string }).workerId })
    expect(stored(cluster, 'route')[0]?.[1]).toMatchObject({ generation: 2, confirmedAt: expect.any(Number) })
    expect(server.doubles).toEqual([])
    void clock
  })

  // Shows X10.
  test('with locks the lock is the release, and the next generation says from whom', async () => {
    const { server, open, settle, owner } = fixture()
    const tabs = range(1, 3).map(() => open())
    for (const each of tabs) each.want('t')
    await settle()
    const [old] = tabs.filter(({ tab }) => tab.name === owner('t')[0])
    const stopped = old?.bus.stop()
    await settle()
    await stopped
    const [next] = tabs.filter(({ tab }) => tab.name === owner('t')[0])
    expect(next?.bus.getClusterSnapshot().routes[0]).toMatchObject({ generation: 2, workerId: next?.bus.getClusterSnapshot().workerId })
    expect(server.doubles).toEqual([])
  })

  // Shows X10.
  test('a stale release is ignored', async () => {
    const { cluster, clock, server, owner, pair } = fixture()
    const [a, b] = await pair({ without: ['locks'] })
    const { workerId, tabId, workers } = b.bus.getClusterSnapshot()
    const name = [...cluster.storage.keys()][0]?.split(':').slice(0, 2).join(':')
    const port = cluster.tab().platform.channel?.(`${name}:bus`)
    const stale = { type: 'ROUTE_RELEASED', topic: 't', generation: 0, route: { topicKey: createOpaqueKey('t'), workerId, tabId, updatedAt: 0, generation: 1 } }
    const stranger = { ...workers[0], workerId: 'stranger', tabId: 'stranger' }
    port?.postMessage({ tidewire: 1, record: stranger, sent: 0, messages: [stale, { ...stale, generation: 1 }] })
    await clock.advance(500)
    expect([owner('t'), server.doubles]).toEqual([[a.tab.name], []])
  })

  // Shows X10.
  test('without locks a lost release is made good when the old owner is gone, or by who has heard it', async () => {
    for (const all of [true, false]) {
      const { cluster, clock, server, open, settle, owner } = fixture()
      const tabs = range(1, 3).map(() => open({ without: ['locks'] }))
      for (const each of tabs) each.want('t')
      await settle()
      const [old] = tabs.filter(({ tab }) => tab.name === owner('t')[0])
      const rest = tabs.filter((each) => each !== old)
      // Nobody hears the old owner's last words, or one of the others does not.
      cluster.lose(({ from, to }) => from === old?.tab.name && (all || to === rest[0]?.tab.name))
      const stopped = old?.bus.stop()
      server.publish('t', 1)
      await clock.advance(20_000)
      await stopped
      expect(owner('t')).toHaveLength(1)
      server.publish('t', 2)
      await settle()
      for (const each of rest) expect([each.data('t'), each.lost]).toEqual([[1, 2], []])
      expect(server.doubles).toEqual([])
    }
  })
})

describe('takeover', () => {
  // Shows X23 and X27.
  test('whatever ends the owner, another has it within 250 ms of its end, nothing is lost and nothing twice', async () => {
    const took: number[] = []
    for (const seed of range(1, sized(6, 60))) {
      const { clock, server, open, settle, owner } = fixture({ seed })
      const tabs = range(1, 4).map(() => open())
      for (const each of tabs) each.want('t')
      await settle()
      const old = tabs.find(({ tab }) => tab.name === owner('t')[0])
      let n = 0
      const publish = async (count: number) => {
        for (let i = 0; i < count; i++) {
          server.publish('t', ++n)
          await clock.advance(2)
        }
      }
      await publish(20)
      const at = clock.now
      if (seed % 3 === 0) old?.tab.crash()
      else if (seed % 3 === 1) await old?.tab.close()
      else await old?.tab.hide()
      while (!owner('t').length || owner('t')[0] === old?.tab.name) await publish(1)
      took.push(clock.now - at)
      await publish(20)
      await settle()
      for (const each of tabs) if (each !== old) expect([each.data('t'), each.lost]).toEqual([range(1, n), []])
      expect(server.doubles).toEqual([])
    }
    expect(Math.max(...took)).toBeLessThan(250)
  })

  // Shows X23.
  test('whoever waits for the lock takes over without a message', async () => {
    for (const seed of range(1, 10)) {
      const { cluster, clock, server, open, settle, owner } = fixture({ seed })
      const tabs = range(1, 3).map(() => open())
      for (const each of tabs) each.want('t')
      await settle()
      const old = tabs.find(({ tab }) => tab.name === owner('t')[0])
      const waiting = cluster.leaks().filter((leak) => leak.includes('waits for lock') && leak.includes(':own:'))
      expect(waiting.map((leak) => leak.split(':')[0]).sort()).toEqual(tabs.filter((each) => each !== old).map(({ tab }) => tab.name))
      cluster.lose(() => true)
      old?.tab.crash()
      await clock.advance(200)
      expect(owner('t')).toHaveLength(1)
      expect(owner('t')).not.toEqual([old?.tab.name])
      expect(server.doubles).toEqual([])
    }
  })

  // Shows X23 and T14.
  test('what a robbed owner hands on late is not taken, also without positions', async () => {
    for (const seed of range(1, 20)) {
      const { cluster, clock, server, open, settle, owner } = fixture({ seed, history: 0 })
      const tabs = range(1, 3).map(() => open({ without: seed % 2 ? ['locks'] : [] }))
      for (const each of tabs) each.want('t')
      await settle()
      const old = tabs.find(({ tab }) => tab.name === owner('t')[0])
      old?.tab.hang()
      const deaf = cluster.lose(({ to }) => to === old?.tab.name)
      await clock.until(() => owner('t').some((name) => name !== old?.tab.name))
      // Both are subscribed now, and nobody has told it.
      for (const n of range(1, 5)) server.publish('t', n)
      await settle()
      old?.tab.unhang()
      await clock.advance(20)
      deaf()
      await clock.advance(4000)
      server.publish('t', 6)
      await settle()
      for (const each of tabs) if (each !== old) expect(each.data('t')).toEqual(range(1, 6))
    }
  })

  // Shows X23 and T02.
  test('a hidden owner whose timers run once a minute keeps its topics', async () => {
    const { cluster, clock, server, open, settle, owner } = fixture()
    const tabs = range(1, 3).map(() => open())
    for (const each of tabs) each.want('t')
    await settle()
    const [name] = owner('t')
    tabs.find(({ tab }) => tab.name === name)?.tab.setVisible(false, 60_000)
    for (let i = 0; i < 90; i++) {
      await clock.advance(1000)
      expect(owner('t')).toEqual([name])
    }
    server.publish('t', 1)
    await settle()
    expect([tabs.map((each) => each.data('t')), cluster.thefts, server.connections.length]).toEqual([[[1], [1], [1]], [], 3])
  })

  // Shows X23, X28 and T11.
  test('an owner that hangs is robbed within its budget, and never heard again', async () => {
    for (const seed of range(1, 10)) {
      const { cluster, clock, server, open, settle, owner } = fixture({ seed })
      const tabs = range(1, 3).map(() => open())
      for (const each of tabs) each.want('t')
      await settle()
      const old = tabs.find(({ tab }) => tab.name === owner('t')[0])
      old?.tab.hang()
      const at = clock.now
      server.publish('t', 1)
      await clock.until(() => owner('t').some((name) => name !== old?.tab.name))
      expect(clock.now - at).toBeLessThan(16_000)
      expect(clock.now - at).toBeGreaterThan(8000)
      await settle()
      server.publish('t', 2)
      await settle()
      old?.tab.unhang()
      await settle()
      server.publish('t', 3)
      await settle()
      for (const each of tabs) expect([each.data('t'), each.lost]).toEqual([[1, 2, 3], []])
      expect(owner('t')).toHaveLength(1)
      expect(cluster.thefts).toHaveLength(1)
      expect(server.doubles.every(({ stolen }) => stolen === 'hung')).toBe(true)
    }
  })

  // Shows X28.
  test('a frozen owner yields, and comes back as a new worker', async () => {
    for (const without of [[], ['locks']] as const) {
      const { clock, server, open, settle, owner } = fixture()
      const tabs = range(1, 3).map(() => open({ without }))
      for (const each of tabs) each.want('t')
      await settle()
      const old = tabs.find(({ tab }) => tab.name === owner('t')[0])
      const before = old?.bus.getClusterSnapshot().workerId
      const at = clock.now
      await old?.tab.freeze()
      await clock.until(() => owner('t').length === 1 && owner('t')[0] !== old?.tab.name)
      expect(clock.now - at).toBeLessThan(250)
      for (const n of range(1, 5)) server.publish('t', n)
      await clock.advance(30_000)
      await old?.tab.resume()
      await settle()
      expect(old?.bus.getClusterSnapshot().workerId).not.toBe(before)
      for (const each of tabs) expect([each.data('t'), each.lost]).toEqual([range(1, 5), []])
      expect(server.doubles).toEqual([])
    }
  })

  // Shows X28.
  test('the machine sleeps for hours, and nobody is taken for dead', async () => {
    for (const without of [[], ['locks']] as const) {
      for (const seed of range(1, 10)) {
        const { cluster, clock, server, open, settle, owner } = fixture({ seed })
        const tabs = range(1, 3).map(() => open({ without }))
        for (const each of tabs) each.want('t')
        await settle()
        const before = owner('t')
        clock.leap(7_200_000)
        await clock.advance(15_000)
        expect([owner('t'), cluster.thefts]).toEqual([before, []])
        server.publish('t', 1)
        await settle()
        expect(tabs.map((each) => each.data('t'))).toEqual([[1], [1], [1]])
      }
    }
  })

  // Shows X28 and T03.
  test('who could not run itself takes nobody for dead', async () => {
    for (const without of [[], ['locks']] as const) {
      for (const seed of range(1, 20)) {
        const { cluster, clock, server, open, settle, owner } = fixture({ seed })
        const a = open({ without })
        a.want('t')
        await settle()
        const b = open({ without })
        b.want('t')
        await settle()
        for (const ms of [11_000, 40_000, 13_000]) {
          b.tab.hang(ms)
          await clock.advance(ms + 4000)
          expect([owner('t'), cluster.thefts]).toEqual([[a.tab.name], []])
        }
        server.publish('t', 1)
        await settle()
        expect([b.data('t'), server.doubles]).toEqual([[1], []])
      }
    }
  })

  // Shows X23 and T12.
  test('who waits behind a healthy owner reports nothing, for as long as it takes', async () => {
    const { clock, open, settle } = fixture()
    const a = open()
    a.want('t')
    await settle()
    const statuses: string[] = []
    const b = open()
    b.bus.onStatus((status) => statuses.push(status))
    b.want('t')
    await clock.advance(60_000)
    expect(statuses.slice(statuses.indexOf('connected'))).toEqual(['connected'])
    expect([b.bus.state.getSnapshot().lifecycle, b.refused, b.lost]).toEqual(['running', [], []])
  })

  // Shows X23 and T13.
  test('whatever moment it is stopped at, it leaves no lock, and starts again', async () => {
    for (const seed of range(0, 60)) {
      const { cluster, clock, open, settle, owner } = fixture({ seed })
      const [a, b] = [open(), open()]
      a.want('t')
      b.want('t')
      await clock.advance(seed)
      const stops = [a.bus.stop(), seed % 2 ? b.bus.stop() : undefined]
      void a.bus.start()
      await clock.advance(seed / 2)
      stops.push(a.bus.stop())
      await settle()
      await Promise.all(stops)
      if (!(seed % 2)) expect(owner('t')).toEqual([b.tab.name])
      const rest = b.bus.stop()
      await settle()
      await rest
      // Two that leave at once leave the route to each other: the next tab removes it.
      expect(cluster.leaks().filter((leak) => !(seed % 2 && leak.includes(':route:')))).toEqual([])
    }
  })

  // Shows X23.
  test('who has had no connection for long yields to who has one', async () => {
    for (const without of [[], ['locks']] as const) {
      const { clock, server, settle, owner, pair } = fixture()
      const [a, b] = await pair({ without })
      // Its way to the server is cut, again and again.
      const cut = async (ms: number) => {
        for (let t = 0; t < ms; t++) {
          server.drop(a.tab.name)
          await clock.advance(1)
        }
      }
      await cut(20_000)
      expect(owner('t')).toEqual([b.tab.name])
      server.publish('t', 1)
      await settle()
      expect([a.data('t'), b.data('t')]).toEqual([[1], [1]])
    }
  })
})

describe('repair', () => {
  // Shows X27.
  test('messages that are lost between tabs are asked for again, the last one too', async () => {
    for (const seed of range(1, 10)) {
      const { cluster, clock, server, open, settle, owner } = fixture({ seed })
      const tabs = range(1, 3).map(() => open())
      for (const each of tabs) each.want('t')
      await settle()
      const [name] = owner('t')
      const end = cluster.lose(({ from, message }) => from === name && JSON.stringify(message).includes('EVENT') && seed % 2 === cluster.clock.now % 2)
      const all = cluster.lose(() => Math.floor(clock.now) % 3 === 0)
      for (const n of range(1, 200)) {
        server.publish('t', n)
        await clock.advance(3)
      }
      end()
      all()
      await clock.advance(4000)
      for (const each of tabs) expect([each.data('t'), each.lost]).toEqual([range(1, 200), []])
    }
  })

  // Shows X27.
  test('without a history a message that is lost between tabs is told as lost', async () => {
    const { cluster, clock, server, settle, owner, pair } = fixture({ history: 0 })
    const [a, b] = await pair()
    expect(owner('t')).toEqual([a.tab.name])
    server.publish('t', 1)
    await settle()
    const end = cluster.lose(({ message }) => JSON.stringify(message).includes('EVENT'))
    server.publish('t', 2)
    await clock.advance(50)
    end()
    server.publish('t', 3)
    await clock.advance(50)
    expect([b.data('t'), b.lost]).toEqual([[1, 3], ['t']])
    // The last one is missed too.
    const again = cluster.lose(({ message }) => JSON.stringify(message).includes('EVENT'))
    server.publish('t', 4)
    await clock.advance(50)
    again()
    await clock.advance(4000)
    expect([b.data('t'), b.lost]).toEqual([[1, 3], ['t', 't']])
    server.publish('t', 5)
    await settle()
    expect([b.data('t'), b.lost, a.data('t')]).toEqual([[1, 3, 5], ['t', 't'], [1, 2, 3, 4, 5]])
  })

  // Shows X27 and T33.
  test('a history that begins anew is lost once in every tab, and goes on', async () => {
    const { server, open, settle } = fixture()
    const tabs = [open(), open()]
    for (const each of tabs) each.want('t')
    await settle()
    server.publish('t', 1)
    await settle()
    server.renew('t')
    server.drop()
    server.publish('t', 2)
    await settle()
    server.publish('t', 3)
    await settle()
    for (const each of tabs) expect([each.data('t').at(-1), each.lost]).toEqual([3, ['t']])
  })

  // Shows X12 and T42.
  test('5,000 publications a second go in few posts, and a tab that is stuck gets no more than 1 MiB of them', async () => {
    const { cluster, clock, server, open, settle, owner } = fixture({ latency: { network: [1, 1], channel: [1, 1] } })
    const [a, b, c] = [open(), open(), open()]
    for (const each of [a, b, c]) each.want('t')
    await settle()
    const order = [a, b, c].sort((x, y) => Number(owner('t')[0] === y.tab.name) - Number(owner('t')[0] === x.tab.name))
    const [own, fast, slow] = order as [typeof a, typeof a, typeof a]
    let bytes = 0
    let posts = 0
    cluster.lose(({ from, to, message }) => {
      if (from !== own.tab.name) return false
      if (to === fast.tab.name) posts++
      if (to === slow.tab.name && slow.tab.state === 'hung') bytes += JSON.stringify(message).length
      return false
    })
    slow.tab.hang(1000)
    for (let ms = 0; ms < 1000; ms++) {
      for (let i = 0; i < 5; i++) server.publish('t', `${ms}.${i} ${'x'.repeat(600)}`)
      await clock.advance(1)
    }
    await settle()
    expect(bytes).toBeLessThan(1_600_000)
    expect(posts).toBeLessThan(5000 / 10)
    expect([fast.data('t').length, fast.lost, own.data('t').length]).toEqual([5000, [], 5000])
    // The stuck one begins anew, and is told so.
    expect(slow.lost.length).toBeGreaterThan(0)
    const before = slow.data('t').length
    for (const n of range(1, 10)) server.publish('t', n)
    await settle()
    expect(slow.data('t').slice(-10)).toEqual(range(1, 10))
    expect(slow.data('t').length).toBe(before + 10)
  })

  // Shows X12 and T24.
  test('whatever time storage takes, there is one owner and no subscriber is forgotten', async () => {
    for (const seed of range(1, 20)) {
      const { server, open, settle, owner, clock } = fixture({ seed, latency: { storage: [0, 200] } })
      const tabs = range(1, 5).map(() => open())
      for (const each of tabs) each.want('t')
      await settle()
      expect(owner('t')).toHaveLength(1)
      await tabs.find(({ tab }) => tab.name === owner('t')[0])?.tab.close()
      await clock.advance(500)
      server.publish('t', 1)
      await settle()
      for (const each of tabs) if (each.tab.state === 'running') expect(each.data('t')).toEqual([1])
      expect(server.doubles).toEqual([])
    }
  })
})

describe('the runtime alone', () => {
  // Shows K30 and X13.
  test('it publishes what the data was when it was called, through itself and through the owner', async () => {
    const cluster = createTestCluster()
    const [a, b] = [cluster.tab(), cluster.tab()].map((tab) => runtime(cluster, tab)) as [WorkerClusterRuntime, WorkerClusterRuntime]
    for (const each of [a, b]) {
      void each.start()
      each.subscribe('t')
      await cluster.clock.advance(500)
    }
    for (const [i, each] of [a, b].entries()) {
      const data = { n: i }
      const options = { id: `i${i}` }
      void each.publish('t', data, options)
      data.n = 100
      options.id = 'the same'
      await cluster.clock.advance(500)
    }
    expect(cluster.server.published('t').map(({ data, id }) => [data, id])).toEqual([[{ n: 0 }, 'i0'], [{ n: 1 }, 'i1']])
  })

  // Shows X25.
  test('the transport asks the page for a credential', async () => {
    const cluster = createTestCluster()
    const tab = cluster.tab()
    const transport = cluster.transport(tab)
    const asked: string[] = []
    const start = transport.start.bind(transport)
    transport.start = (config, events) => {
      void events.credential?.('connect').then((token) => asked.push(token))
      return start(config, events)
    }
    const one = runtime(cluster, tab, 'local', { transport, credential: async (reason) => `token for ${reason}` })
    void one.start()
    await cluster.clock.advance(500)
    expect(asked).toEqual(['token for connect'])
  })

  // Shows X18.
  test('alone it subscribes for itself, writes nothing and speaks to nobody', async () => {
    const cluster = createTestCluster()
    const [a, b] = [cluster.tab(), cluster.tab()]
    const messages = listen(cluster)
    const got: unknown[] = []
    const one = runtime(cluster, a, 'local', { events: { ...nothing, publication: (topic, { data }) => got.push([topic, data]) } })
    const two = runtime(cluster, b, 'local')
    void one.start()
    void two.start()
    one.subscribe('t')
    two.subscribe('t')
    await cluster.clock.advance(5000)
    cluster.server.publish('t', 1)
    await cluster.clock.advance(100)
    expect([cluster.server.subscriptions('t').sort(), got, messages, cluster.storage.size]).toEqual([[a.name, b.name], [['t', 1]], [], 0])
    const stops = [one.stop(), two.stop()]
    await cluster.clock.advance(500)
    await Promise.all(stops)
    expect(cluster.leaks()).toEqual([])
  })
})
