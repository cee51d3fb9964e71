// What else happens while rows wait for a lookup.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { LinkedClient } from '../../src/client/client.js'
import { defineMutation } from '../../src/index.js'
import { type Columns, local } from '../../src/local/index.js'
import { WITHDRAWN } from '../../src/query/list.js'
import { Device, endFakeTimers, type Issue, issues, type Tab } from '../support/device.js'
import { settle } from '../support/fake.js'
import { type Served, sentBy, serveByHand, watch } from '../support/served.js'
import { sumOf } from '../support/table.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

const add = defineMutation<Columns>('addIssue', {
  local: (tx, { id, state }) => tx.insert('issue', id as string, { project: 0, state, version: 0 }),
})
const other = defineMutation<Columns>('other')
const row = (id: number, state = 0): Issue => ({ id, project: 0, state, version: 0 })
const SECRET = 987_654

describe.each([false, true])('with instant: %s', (instant) => {
  async function start() {
    const device = Object.assign(new Device(), { deadConnections: Infinity, welcome: { spare: true, lookup: true } })
    const store = (id: number, state = 0) => device.rows.set(id, row(id, state))
    device.rows.clear()
    store(0)
    const tab = device.open({ instant })
    tab.client.connect()
    await device.run(1000)
    async function insert(): Promise<string> {
      tab.client.mutate(add({ id: local.temporary(), state: 7 }))
      await device.run()
      return local.outbox(tab.client).getSnapshot().pending.at(-1)?.key as string
    }
    return { device, tab, store, insert }
  }

  it.each<[string, (served: Served, tab: Tab) => unknown]>([
    ['a patch', ({ patch }) => patch([row(0)], { del: SECRET })],
    ['a withdrawal', ({ snapshot }) => snapshot([], { epoch: WITHDRAWN })],
    [
      'a denial',
      ({ reply, snapshot }) => {
        reply({ type: 'subscribed', shape: { of: '', key: [], columns: [] } })
        snapshot([], { epoch: WITHDRAWN, denied: true })
      },
    ],
    ['a refusal', ({ reply }) => reply({ type: 'unsubscribed', code: 'TOPIC_FORBIDDEN' })],
    ['a sign-out', (_, { client }) => client.signOut()],
    ['a sign-out in another tab', (_, { client }) => (client as LinkedClient)._context.connection.signOut()],
    ['a sign-out that discards writes', (_, { client }) => client.signOut({ unsent: 'discard' })],
    [
      'another user',
      async (_, { world }) => {
        world.socket.end(1006)
        await vi.advanceTimersByTimeAsync(2000)
        world.socket.open()
        await settle()
        world.socket.welcome({ actor: 'bob', lookup: true })
      },
    ],
  ])('neither shows nor stores a deferred row after %s', async (_, revoke) => {
    const { device, tab, insert } = await start()
    await insert()
    const set = vi.spyOn(device.texts, 'set')
    const served = await serveByHand(tab)
    served.snapshot([row(0), row(SECRET)])
    await revoke(served, tab)
    await served.found()
    await device.run(3000)
    await tab.close()
    expect(JSON.stringify([served.states, set.mock.calls, device.localStorage])).not.toMatch(/\b987654\b/)
  })

  it('guesses no row that a deferred result lacks', async () => {
    const { device, tab, store, insert } = await start()
    store(SECRET)
    const earlier = tab.watch(issues({ project: 0, limit: 5 }))
    await device.run()
    earlier.stop()
    await device.run(20_000)
    await insert()
    device.rows.delete(SECRET)
    await device.run()
    device.lookups = 'ignored'
    const states = watch(tab, { project: 0, limit: 6 })
    await device.run(200)
    await device.run(2000)
    expect(states.join()).not.toContain(SECRET)
  })

  it.each(['live', 'first', 'withdrawn'])(
    'settles an earlier write only when a %s result shows its row',
    async (kind) => {
      const { device, tab, insert } = await start()
      let respond = () => {}
      const response = { ok: true, status: 200, json: async () => ({ results: [{ result: null }] }) }
      vi.stubGlobal('fetch', () => new Promise((resolve) => (respond = () => resolve(response))))
      const served = await serveByHand(tab)
      if (kind === 'live') served.snapshot([row(0)])
      if (kind === 'withdrawn') served.snapshot([], { epoch: WITHDRAWN })
      const read = tab.client.mutate(other({})).settled.then(async () => {
        const shown = served.states.at(-1)
        return [shown, (await tab.client.read(issues({ project: 0 }))).length]
      })
      await device.run()
      await insert()
      if (kind !== 'live') served.snapshot([row(0)])
      served.patch([row(0), row(1)], { put: row(1), at: 1 })
      respond()
      for (let i = 0; i < 2; i++) {
        await device.run(300)
        served.reached()
      }
      await served.found()
      await served.found()
      expect(await Promise.race([read, 'unsettled'])).toEqual(['live 0 1 new', 3])
    },
  )

  it.each([
    ['gets 503', 50],
    ['waits behind a write that gets 503', 10],
  ])('shows the rows of a busy table with few lookups while an insert %s', async (how, most) => {
    const { device, tab, store, insert } = await start()
    vi.stubGlobal('fetch', async () => new Response('', { status: 503 }))
    const states = watch(tab)
    if (how !== 'gets 503') tab.client.mutate(other({}))
    await device.run()
    await insert()
    for (let id = 1; id <= 100; id++) {
      store(id)
      await device.run(400)
      expect(states.at(-1)).toMatch(new RegExp(`^live .* ${id} new$`))
    }
    expect(sentBy(tab, 'lookup').length).toBeLessThan(most)
  })

  it.each([
    ['refused', 400],
    ['ignored', 12_000],
  ] as const)('makes a query live if lookups are %s', async (lookups, ms) => {
    const { device, tab, insert } = await start()
    await insert()
    device.lookups = lookups
    const states = watch(tab)
    await device.run(ms)
    expect(states.at(-1)).toBe('live 0 new')
  })

  it('shows a hidden row offline if the insert was never sent', async () => {
    const { device, tab, store, insert } = await start()
    const states = watch(tab)
    tab.client.mutate(other({}))
    await device.run()
    await insert()
    store(1)
    await device.run(40)
    tab.network = 'down'
    await device.run(2000)
    expect(states.at(-1)).toBe('stale 0 1 new')
  })

  it('leaves no list blank offline whose rows were all replaced', async () => {
    const { device, tab, store, insert } = await start()
    const states = watch(tab)
    await insert()
    device.rows.clear()
    for (const id of [1, 2, 3]) store(id)
    await device.run(40)
    tab.network = 'down'
    await device.run(9000)
    expect(states.at(-1)).toBe('stale 1 2 3 new')
    await tab.close()
    const reloaded = watch(device.openOffline({ instant }))
    await device.run(2000)
    expect(reloaded.at(-1)).toBe('stale 1 2 3 new')
  })

  it('shows inserts in rendered rows if the connection ends before the lookup', async () => {
    const { device, tab, insert } = await start()
    await insert()
    const rows = [row(0)]
    tab.client.query(issues({}), { initial: { rows, key: ['id'], version: 1, epoch: 'e', sum: sumOf(rows) } })
    const states = watch(tab)
    await device.run(40)
    tab.network = 'down'
    await insert()
    expect(states.at(-1)).toBe('stale 0 new new')
  })

  it('shows the row once after a node without lookups and an offline reload', async () => {
    const { device, tab, store, insert } = await start()
    const states = watch(tab)
    await insert()
    device.welcome.lookup = false
    tab.world.socket.end(1006)
    store(1, 7)
    store(2)
    await device.run(10_000)
    expect(states.at(-1)).toBe('live 0 2 new')
    await tab.close()
    const reloaded = watch(device.openOffline({ instant }))
    await device.run(2000)
    expect(reloaded.at(-1)).toBe('stale 0 2 new')
  })

  it.each([
    [1100, 0],
    [12, 100_000],
  ])('bounds %d deferred frames with %d further bytes, and shows the row once', async (count, bytes) => {
    const { tab, insert } = await start()
    const key = await insert()
    const served = await serveByHand(tab)
    served.snapshot([row(0), row(1, 8)])
    for (let state = 1; state <= count; state++) {
      const put = { ...row(0, state), text: 'x'.repeat(bytes) }
      served.patch([put, row(1, 8)], { put, at: 0 })
    }
    expect(tab.client.query(issues({ project: 0 }))).toHaveProperty('_overlay._deferred', undefined)
    await served.found({ [key]: { records: [{ of: 'issue', id: 1 }] } })
    expect(served.states.filter((state) => /live|1/.test(state))).toEqual(['live 0 1'])
  })
})
