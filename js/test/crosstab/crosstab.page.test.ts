import { describe, expect, test, vi } from 'vitest'
import { CrossTabDataBus, type TraceEvent } from '../../src/crosstab/index.js'
import * as rungs from '../../src/crosstab/rungs.js'
import { openWorker } from '../../src/crosstab/worker-transport.js'
import { createTestCluster } from '../../src/testing/index.js'
import { fixture } from '../support/crosstab.fixture.js'
import { SCRIPT, workerCluster } from '../support/worker.fixture.js'

vi.mock('../../src/crosstab/rungs.js', { spy: true })

// Shows X18.
test('on a server, where nothing has a document, a bus opens nothing until it is used', async () => {
  const uses: ((bus: CrossTabDataBus) => void)[] = [(bus) => bus.subscribe('t', () => {}), (bus) => void bus.ready().catch(() => {}), (bus) => void bus.publish('t', 1).catch(() => {})]
  for (const use of uses) {
    const cluster = createTestCluster()
    const transport = cluster.transport(cluster.tab())
    const bus = new CrossTabDataBus({ transport })
    await new Promise(setImmediate)
    expect([bus.state.getSnapshot().lifecycle, transport.starts]).toEqual(['idle', 0])
    use(bus)
    await expect.poll(() => transport.starts).toBe(1)
    expect(bus.mode).toBe('local')
    const stopped = bus.stop()
    await cluster.clock.advance(1000)
    await stopped
  }
})

// Shows X17.
test('a trace that throws is reported, and stops nothing', async () => {
  const reported: unknown[] = []
  globalThis.reportError = (error) => void reported.push(error)
  const { open, settle, clock } = fixture()
  const kinds = new Set<TraceEvent['kind']>()
  const a = open(
    {},
    {
      trace({ kind }) {
        kinds.add(kind)
        throw new Error('mine')
      },
    },
  )
  await settle()
  expect(a.bus.state.getSnapshot()).toMatchObject({ lifecycle: 'running', status: 'connected' })
  await clock.advance(11_000)
  expect([kinds, new Set(reported.map(String))]).toEqual([new Set(['lifecycle', 'metrics']), new Set(['Error: mine'])])
  expect(reported.length).toBeGreaterThan(3)
})

describe('a worker', () => {
  // Shows X20.
  test('that a page has let go of is not listened to', () => {
    const port = { onmessage: null as unknown, close: vi.fn(), postMessage() {} }
    const worker = { port, onerror: null as unknown }
    const dedicated = { onmessage: null as unknown, onerror: null as unknown, terminate: vi.fn(), postMessage() {} }
    const { platform } = createTestCluster().tab()
    for (const [kind, made] of [['shared', worker], ['dedicated', dedicated]] as const) {
      const opened = openWorker(kind, 'name', { createWorker: () => made as never }, platform)
      expect(made.onerror).not.toBe(null)
      opened.close()
    }
    expect([port.onmessage, worker.onerror, dedicated.onmessage, dedicated.onerror]).toEqual([null, null, null, null])
    expect([port.close, dedicated.terminate].map((call) => call.mock.calls.length)).toEqual([1, 1])
  })

  // Shows X30.
  test('that serves a tab leaves it time to load what it needs when that worker is gone', async () => {
    const load = vi.mocked(rungs.loadRuntime)
    load.mockClear()
    const cluster = workerCluster()
    const tab = cluster.tab()
    const bus = new CrossTabDataBus({ transport: cluster.transport(tab), platform: tab.platform, workerUrl: SCRIPT })
    await cluster.clock.advance(1000)
    expect([bus.mode, load.mock.calls.length]).toEqual(['shared', 1])
  })
})
