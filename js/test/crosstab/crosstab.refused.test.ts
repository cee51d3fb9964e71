import { describe, expect, test } from 'vitest'
import { CrossTabDataBus, type Mode } from '../../src/crosstab/index.js'
import type { DataBusTransport } from '../../src/crosstab/transport.js'
import { TidewireError } from '../../src/index.js'
import { fixture, range } from '../support/crosstab.fixture.js'
import { SCRIPT, workerCluster } from '../support/worker.fixture.js'

const MODES: Readonly<Record<Mode, readonly ('locks' | 'channel')[]>> = { shared: [], coordinated: [], 'coordinated-ttl': ['locks'], local: ['channel'] }

describe.each(Object.keys(MODES) as Mode[])('%s: a topic that was refused', (mode) => {
  async function world() {
    const cluster = workerCluster()
    const { server, clock } = cluster
    const open = () => {
      const tab = cluster.tab({ without: MODES[mode] })
      return new CrossTabDataBus({ transport: cluster.transport(tab), platform: tab.platform, clusterKey: 'k', workerUrl: SCRIPT, mode })
    }
    const settle = () => clock.advance(1500)
    const buses = [open(), open()] as const
    const refused: number[] = [0, 0]
    const got: unknown[][] = [[], []]
    for (const [i, bus] of buses.entries()) {
      bus.on('refused', () => (refused[i] = (refused[i] as number) + 1))
      await settle()
    }
    server.refuse('t')
    for (const [i, bus] of buses.entries()) {
      bus.subscribe('t', (data) => got[i]?.push(data))
      await settle()
    }
    expect(refused.every((count) => count > 0)).toBe(true)
    server.allow('t')
    return { server, buses, got, settle }
  }

  // Shows X04.
  test('is asked for with each new connection', async () => {
    const { server, got, settle } = await world()
    server.drop()
    await settle()
    server.publish('t', 1)
    await settle()
    expect(got).toEqual([[1], [1]])
  })

  // Shows X01.
  test('is asked for when another handler comes, in whichever tab', async () => {
    for (const i of [0, 1]) {
      const { server, buses, got, settle } = await world()
      const more: unknown[] = []
      buses[i as 0 | 1].subscribe('t', (data) => more.push(data))
      await settle()
      server.publish('t', 1)
      await settle()
      expect([more, got[i]]).toEqual([[1], [1]])
      if (mode !== 'local') expect(got).toEqual([[1], [1]])
    }
  })
})

/** A transport whose server takes so many topics of a connection. */
function limited(transport: DataBusTransport, limit: number): DataBusTransport {
  const topics = new Set<string>()
  let refused: Parameters<DataBusTransport['start']>[1]['refused']
  return {
    start: (config, events) => {
      topics.clear()
      refused = events.refused
      return transport.start(config, events)
    },
    stop: () => transport.stop(),
    subscribe(topic, from) {
      if (!topics.has(topic) && topics.size === limit) return queueMicrotask(() => refused(topic, new TidewireError('SUBSCRIPTION_LIMIT'), false))
      topics.add(topic)
      return transport.subscribe(topic, from)
    },
    unsubscribe(topic) {
      topics.delete(topic)
      return transport.unsubscribe(topic)
    },
    publish: (topic, data, options) => transport.publish(topic, data, options),
  }
}

describe('more topics than a connection may have', () => {
  const LIMIT = 8
  function world(history: number) {
    const cluster = workerCluster({ history, transport: (scope) => limited(cluster.transport(scope), LIMIT) })
    const open = (topics: string[]) => {
      const tab = cluster.tab()
      const got: Record<string, unknown[]> = Object.fromEntries(topics.map((topic) => [topic, []]))
      const [refused, lost]: [string[], string[]] = [[], []]
      const bus = new CrossTabDataBus({ transport: limited(cluster.transport(tab), LIMIT), platform: tab.platform, clusterKey: 'k', workerUrl: SCRIPT })
      bus.on('refused', ({ topic, error }) => refused.push(`${topic} ${(error as TidewireError).code}`))
      bus.on('lost', ({ topic }) => lost.push(topic))
      const want = (topic: string) => bus.subscribe(topic, (data) => (got[topic] ??= []).push(data))
      topics.forEach(want)
      return { tab, bus, got, refused, lost, want }
    }
    return { cluster, open, settle: () => cluster.clock.advance(2000) }
  }

  // Shows X30.
  test('the tab that does not fit leaves the shared connection, and has all of its own', async () => {
    const { cluster, open, settle } = world(1000)
    const tabs: ReturnType<typeof open>[] = []
    for (const i of [1, 2, 3]) {
      tabs.push(open(range(1, 4).map((n) => `${i}.${n}`)))
      await settle()
    }
    const topics = tabs.flatMap(({ got }) => Object.keys(got))
    for (const topic of topics) cluster.server.publish(topic, topic)
    await settle()
    for (const { got, refused } of tabs) expect([got, refused]).toEqual([Object.fromEntries(Object.keys(got).map((topic) => [topic, [topic]])), []])
    expect(tabs.map(({ bus }) => bus.mode)).toEqual(['shared', 'shared', 'coordinated'])
    expect(tabs[2]?.bus.modeReason).toBe('shared: SUBSCRIPTION_LIMIT')
  })

  // Shows X27.
  test('while it moves nothing is missed, or it is lost where there is no history', async () => {
    for (const history of [1000, 0]) {
      const { cluster, open, settle } = world(history)
      open(range(1, 5).map((n) => `1.${n}`))
      await settle()
      const b = open(['t', 'u'])
      await settle()
      cluster.server.publish('t', 1)
      await settle()
      b.want('v')
      b.want('w')
      for (const n of range(2, 100)) {
        cluster.server.publish('t', n)
        await cluster.clock.advance(1)
      }
      await settle()
      expect(b.bus.mode).toBe('coordinated')
      if (history) expect([b.got['t'], b.lost]).toEqual([range(1, 100), []])
      else expect([b.got['t']?.at(-1), b.lost.sort()]).toEqual([100, ['t', 'u']])
    }
  })

  // Shows X12.
  test('a tab that wants more than that itself is told what the server refuses', async () => {
    const { open, settle } = world(1000)
    const a = open(range(1, 10).map((n) => `t.${n}`))
    await settle()
    expect(new Set(a.refused)).toEqual(new Set(['t.9 SUBSCRIPTION_LIMIT', 't.10 SUBSCRIPTION_LIMIT']))
  })
})

// Shows X02.
test.each(['the transport gives up', 'the page is hidden'])('without a history a loss is told when %s, and the tab comes back', async (how) => {
  const { clock, server, open, settle } = fixture({ history: 0 })
  const a = open()
  a.want('t')
  await settle()
  if (how === 'the page is hidden') await a.tab.hide()
  else a.transport.fail(new Error('broken'))
  await clock.advance(500)
  server.publish('t', 1)
  await a.tab.show()
  await clock.advance(2000)
  server.publish('t', 2)
  await settle()
  expect([a.data('t'), a.lost]).toEqual([[2], ['t']])
})
