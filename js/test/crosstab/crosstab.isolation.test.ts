import { describe, expect, test } from 'vitest'
import { CrossTabDataBus, type Mode } from '../../src/crosstab/index.js'
import { TidewireTransport } from '../../src/crosstab/tidewire.js'
import type { DataBusTransport } from '../../src/crosstab/transport.js'
import { range } from '../support/crosstab.fixture.js'
import { SCRIPT, workerCluster } from '../support/worker.fixture.js'

interface Form {
  n: number
  text: string
  parts: unknown[]
}

const form = (n: number): Form => ({ n, text: `text ${n}`, parts: [{ n }, [n]] })

/** What handlers and callers do to what they hold. */
const changes: ((data: Form) => void)[] = [
  (data) => (data.text = ''),
  (data) => (data.n *= 100),
  (data) => data.parts.push(() => {}),
  (data) => Object.assign(data.parts[0] as object, { n: 'another', call() {} }),
  (data) => ((data.parts[1] as unknown[]).length = 0),
  (data) => Object.assign(data, { self: data, symbol: Symbol('mine') }),
  (data) => delete (data as Partial<Form>).parts,
]
const spoil = (data: Form) => changes.forEach((change) => change(data))

const MODES: Readonly<Record<Mode, readonly ('locks' | 'channel')[]>> = { shared: [], coordinated: [], 'coordinated-ttl': ['locks'], local: ['channel'] }

describe.each(Object.keys(MODES) as Mode[])('%s', (mode) => {
  function world(history = 1000) {
    const cluster = workerCluster({ history })
    /** `like`: its data is what that transport makes of it. */
    const open = (like?: DataBusTransport<never>) => {
      const tab = cluster.tab({ without: MODES[mode] })
      const transport: DataBusTransport = Object.assign(cluster.transport(tab), like?.encode && { encode: like.encode })
      return new CrossTabDataBus({ transport, platform: tab.platform, clusterKey: 'k', workerUrl: SCRIPT, mode })
    }
    return { cluster, open, settle: () => cluster.clock.advance(1000) }
  }

  // Shows K30 and X12.
  test.each([1000, 0])('what a handler or a caller does to its data reaches no other tab (history of %i)', async (history) => {
    const { cluster, open, settle } = world(history)
    const tabs = range(1, 3).map(() => ({ bus: open(), got: [] as Form[], lost: 0 }))
    for (const { bus, got } of tabs) {
      bus.on('lost', () => expect.fail('nothing is lost'))
      bus.subscribe<Form>('t', (data, { position }) => {
        got.push(JSON.parse(JSON.stringify(data)) as Form)
        spoil(data)
        if (position) Object.assign(position, { offset: 1000, epoch: 'mine' })
      })
      await settle()
    }
    expect(tabs.map(({ bus }) => bus.mode)).toEqual([mode, mode, mode])
    let n = 0
    for (const { bus } of tabs) {
      const data = form(++n)
      const options = { id: `i${n}` }
      const sent = bus.publish('t', data, options)
      spoil(data)
      options.id = 'the same'
      await settle()
      await sent
      cluster.server.publish('t', form(++n))
      await settle()
    }
    for (const { got } of tabs) expect(got).toEqual(range(1, n).map(form))
    if (!history) return
    // One that comes later has what the others had.
    const late: Form[] = []
    const [first] = cluster.server.published('t')
    open().subscribe<Form>('t', (data) => late.push(data), { from: first?.position })
    await settle()
    expect(late).toEqual(range(2, n).map(form))
  })

  // Shows X13.
  test('what arrives does not depend on the tab that publishes, or on the one that sends', async () => {
    class Amount {
      readonly cents = 1250
      toJSON(): string {
        return '12.50'
      }
    }
    const { cluster, open, settle } = world()
    const buses = range(1, 3).map(() => open(new TidewireTransport()))
    for (const bus of buses) bus.subscribe('t', () => {})
    await settle()
    for (const bus of buses) {
      const sent = bus.publish('t', { price: new Amount(), at: new Date(0), none: undefined })
      await settle()
      await sent
      for (const data of [{ bytes: new Uint8Array(2) }, [new Map([[1, 2]])], new Set([1]), new ArrayBuffer(1)]) {
        await expect(bus.publish('t', data)).rejects.toMatchObject({ code: 'DATA_INVALID', cause: expect.stringMatching(/(bytes|0|data) is .* (Uint8Array|Map|Set|ArrayBuffer)/) })
      }
    }
    expect(cluster.server.published('t').map(({ data }) => data)).toStrictEqual(buses.map(() => ({ price: '12.50', at: '1970-01-01T00:00:00.000Z' })))
  })

  // Shows K30 and X13.
  test('what is published before there is a connection is as it was when it was published', async () => {
    const { cluster, open, settle } = world()
    const bus = open()
    const data = form(1)
    const sent = bus.publish('t', data)
    spoil(data)
    await settle()
    await sent
    expect(cluster.server.published('t').map(({ data }) => data)).toEqual([form(1)])
  })
})
