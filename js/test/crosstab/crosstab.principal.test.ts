import { describe, expect, test } from 'vitest'
import { CrossTabDataBus, type DataBusOptions } from '../../src/crosstab/index.js'
import { createPrincipal } from '../../src/crosstab/principal.js'
import { WorkerClusterRuntime } from '../../src/crosstab/runtime.js'
import { fixture } from '../support/crosstab.fixture.js'
import { SCRIPT, workerCluster } from '../support/worker.fixture.js'

type Options = Partial<DataBusOptions<object>>

describe.each(['shared', 'coordinated', 'coordinated-ttl'] as const)('%s: who shares', (mode) => {
  const credential = async () => 'token'
  const one = { url: 'wss://one.example' }
  const cases: [string, boolean, Options, Options][] = [
    ['tabs that say nothing', true, {}, {}],
    ['tabs with one address', true, { config: one }, { config: { ...one } }],
    ['tabs with two addresses', false, { config: one }, { config: { url: 'wss://two.example' } }],
    ['tabs with two tokens', false, { config: { ...one, token: 'of alice' } }, { config: { ...one, token: 'of bob' } }],
    ['tabs with two addresses and one clusterKey', true, { config: one, clusterKey: 'k' }, { config: {}, clusterKey: 'k' }],
    ['tabs with credentials', false, { credential }, { credential }],
    ['tabs with credentials of one principal', true, { credential, principal: 'alice' }, { credential, principal: 'alice' }],
    ['tabs with credentials of two principals', false, { credential, principal: 'alice' }, { credential, principal: 'bob' }],
    ['tabs with credentials of nobody', true, { credential, principal: '' }, { credential, principal: '' }],
  ]
  // Shows X30.
  test.each(cases)('%s: %s', async (_, share, ...options) => {
    const cluster = workerCluster()
    const buses: CrossTabDataBus<object>[] = []
    for (const each of options) {
      const tab = cluster.tab()
      buses.push(new CrossTabDataBus<object>({ transport: cluster.transport(tab), platform: tab.platform, workerUrl: SCRIPT, mode, ...each }))
      await cluster.clock.advance(1000)
    }
    const [a, b] = buses.map((bus) => bus.getClusterSnapshot())
    expect(b?.workers.some(({ workerId }) => workerId === a?.workerId)).toBe(share)
    if (options[0].credential && options[0].principal === undefined) expect([buses[0]?.mode, buses[0]?.modeReason]).toEqual(['local', expect.stringContaining('a credential needs a principal')])
  })
})

// Shows X30.
test('a runtime alone refuses a credential without a principal, where tabs would share it', () => {
  const { cluster } = fixture()
  const tab = cluster.tab()
  const events = { publication() {}, subscribed() {}, lost() {}, refused() {}, status() {} }
  const options = { transport: cluster.transport(tab), config: {}, platform: tab.platform, events, credential: async () => 'token' }
  expect(() => new WorkerClusterRuntime(options)).toThrow('a credential needs a principal')
  for (const more of [{ principal: 'alice' }, { mode: 'local' as const }]) new WorkerClusterRuntime({ ...options, ...more })
})

describe('who is logged in', () => {
  const lifecycle = ({ bus }: { bus: CrossTabDataBus }) => bus.state.getSnapshot().lifecycle

  // Shows T38.
  test('a tab that logs in stops none of those that are not', async () => {
    const { server, open, settle } = fixture()
    const tabs = [open(), open(), open({}, { principal: '' })] as const
    for (const each of tabs) each.want('t')
    await settle()
    void tabs[0].bus.setPrincipal('ann')
    await settle()
    server.publish('t', 1)
    await settle()
    expect(tabs.map((each) => [lifecycle(each), each.data('t')])).toEqual(tabs.map(() => ['running', [1]]))
  })

  // Shows T38.
  test('a tab from the cache learns of the logout, also when that has cleared the storage', async () => {
    for (const clears of [true, false]) {
      const { cluster, open, settle } = fixture()
      const [a, b, eve] = [open({}, { principal: 'ann' }), open({}, { principal: 'ann' }), open({}, { principal: 'eve' })]
      await settle()
      for (const each of [b, eve]) await each.tab.hide()
      await settle()
      void a.bus.setPrincipal(undefined)
      const { storage } = a.tab.platform
      if (clears) for (let i = storage?.length ?? 0; i--; ) storage?.removeItem(storage.key(i) as string)
      await settle()
      for (const each of [b, eve]) expect(await each.tab.show()).toBe(true)
      await settle()
      expect([lifecycle(a), lifecycle(b)]).toEqual(['running', 'stopped'])
      if (!clears) expect(lifecycle(eve)).toBe('running')
      expect([...cluster.storage].flat().join(' ')).not.toMatch(/ann|eve/)
    }
  })

  test('a logout between pagehide and freeze is not missed', async () => {
    const { cluster, settle } = fixture()
    const signIn = () => createPrincipal(cluster.tab().platform, 'test:', 'ann', () => {})
    const [cached, other] = [signIn(), signIn()]
    cached._hide()
    await settle()
    other._leave()
    await settle()
    cached._hide()
    expect(cached._gone()).toBe(true)
  })

  // Shows T38.
  test('a tab from the cache goes on when nobody has left, or its user is back', async () => {
    const { open, settle } = fixture()
    const [a, b] = [open({}, { principal: 'ann' }), open({}, { principal: 'ann' })]
    await settle()
    for (let i = 0; i < 2; i++) {
      await b.tab.hide()
      await settle()
      expect(await b.tab.show()).toBe(true)
      await settle()
      expect(lifecycle(b)).toBe('running')
    }
    await a.tab.hide()
    await a.tab.show()
    await settle()
    expect(lifecycle(a)).toBe('running')
  })

  // Shows T38.
  test('a tab that was told does not tell those that have logged in again', async () => {
    const { open, settle } = fixture()
    const [a, b] = [open({}, { principal: 'ann' }), open({}, { principal: 'ann' })]
    await settle()
    void a.bus.setPrincipal(undefined)
    await settle()
    void a.bus.setPrincipal('ann')
    await settle()
    void b.bus.setPrincipal(undefined)
    await settle()
    expect([lifecycle(a), lifecycle(b)]).toEqual(['running', 'running'])
    // As ann again, it tells and is told.
    for (const each of [b, a]) {
      void b.bus.setPrincipal('ann')
      void a.bus.setPrincipal('ann')
      await settle()
      void each.bus.setPrincipal('eve')
      await settle()
      expect([a, b].filter((each) => lifecycle(each) === 'stopped')).toHaveLength(1)
    }
  })

  // Shows X05 and T38.
  test('however many users come and go, storage keeps a few keys', async () => {
    const { cluster, open, settle } = fixture()
    const a = open({}, { principal: 'user 0' })
    await settle()
    for (let i = 1; i <= 60; i++) {
      if (i % 2) await a.tab.hide()
      if (i % 2) await a.tab.show()
      await settle()
      void a.bus.setPrincipal(`user ${i}`)
      await settle()
      // Closed without a logout.
      const other = open({}, { principal: `other ${i}` })
      await settle()
      await other.tab.close()
    }
    const end = a.bus.stop()
    await settle()
    await end
    expect(cluster.storage.size).toBeLessThanOrEqual(16)
  })
})
