// What lookups must not cost: unbounded waits, rows of a read or a window, and edits.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { rowsHook } from '../../src/bindings/hooks.js'
import { defineMutation } from '../../src/index.js'
import { type Columns, local } from '../../src/local/index.js'
import { Device, endFakeTimers, type Filter, type Issue, issues, type Tab } from '../support/device.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

const add = defineMutation<Columns>('addIssue', {
  local: (tx, { id, state }) => tx.insert('issue', id as string, { project: 0, state, version: 0 }),
})
const edit = defineMutation<Columns>('setState', {
  write: { of: 'issue', key: ['id'], update: { state: '$state' } },
  conflict: 'server-wins',
})

const keysOf = (rows: readonly unknown[]) =>
  (rows as Issue[]).map(({ id }) => (typeof id === 'string' ? 'new' : id)).join(' ')

/** Records the status and the keys that a list shows, with `new` for a temporary one. */
function watch(tab: Tab, filter: Filter = {}): string[] {
  const states: string[] = []
  tab.client.query(issues(filter)).subscribe(({ status, rows }) => {
    const state = `${status} ${keysOf(rows)}`
    if (rows.length && state !== states.at(-1)) states.push(state)
  })
  return states
}

/** A page that shows issue 0. Its writes get no response. */
async function start(instant: boolean, filter: Filter = {}, lookup = true) {
  const device = Object.assign(new Device(), { deadConnections: Infinity, welcome: { spare: true, lookup } })
  const store = (id: number, state = 0) => device.rows.set(id, { id, project: 0, state, version: 0 })
  device.rows.clear()
  store(0)
  const tab = device.open({ instant })
  const states = watch(tab, filter)
  await device.run(2000)
  const pending = () => local.outbox(tab.client).getSnapshot().pending

  /** Sends an insert with the state 7, and returns the function that applies it. */
  async function insert(temporary = local.temporary()) {
    tab.client.mutate(add({ id: temporary, state: 7 })).accepted.catch(() => {})
    await device.run()
    const key = pending().at(-1)?.key as string
    return (id: number, state = 7) => {
      store(id, state)
      device.found.set(key, { records: [{ of: 'issue', id }] })
    }
  }
  async function reloadOffline(filter: Filter = {}) {
    const states = watch(device.openOffline({ instant }), filter)
    await device.run(8000)
    return states.at(-1)
  }
  return { device, tab, states, store, insert, pending, reloadOffline }
}

describe('without instant, on a server without lookups', () => {
  async function waiting() {
    const page = await start(false, {}, false)
    await page.insert()
    return page
  }

  it('makes a query live with its snapshot', async () => {
    const { device, tab } = await waiting()
    const states = watch(tab, { project: 0 })
    await device.run(40)
    expect(states).toEqual(['live 0 new'])
  })

  it("shows another user's row after 250 ms", async () => {
    const { device, states, store } = await waiting()
    store(1)
    await device.run(4)
    await device.run(252)
    expect(states.at(-1)).toBe('live 0 1 new')
  })

  it("stores another user's row", async () => {
    const { device, tab, store, reloadOffline } = await waiting()
    store(1)
    await device.run(40)
    await tab.close()
    expect(await reloadOffline()).toBe('stale 0 1 new')
  })
})

describe.each([false, true])('with instant: %s', (instant) => {
  it('bounds the waits for a lookup that has no answer', async () => {
    const { device, tab, states, store, insert } = await start(instant)
    device.lookups = 'ignored'
    await insert()
    store(1)
    const opened = watch(tab, { project: 0 })
    await device.run(4)
    await device.run(5100)
    expect(states.at(-1)).toBe('live 0 1 new')
    await device.run(5200)
    expect(opened.at(-1)).toBe('live 0 1 new')
  })

  it("shows another user's row in time after a disconnect", async () => {
    const { device, tab, states, store, insert } = await start(instant)
    const commit = await insert()
    store(1)
    commit(2)
    await device.run(4)
    tab.network = 'down'
    await device.run(instant ? 5000 : 252)
    expect(states.at(-1)).toBe('stale 0 1 new')
  })

  it('shows a rewritten row once if the lookup is prompt, and ends a duplicate with a late one', async () => {
    const { device, tab, states, insert } = await start(instant)
    const commit = await insert()
    commit(1, 8)
    await device.run(200)
    expect(states).toEqual(['live 0', 'live 0 new', 'live 0 1'])
    await tab.close()

    device.lookups = 'ignored'
    const page = device.open({ instant })
    const later = watch(page)
    await device.run(1000)
    page.network = 'down'
    await device.run(8000)
    expect(later.at(-1)).toBe('stale 0 1 new')
    device.lookups = 'answered'
    page.network = 'up'
    await device.run(40_000)
    expect(later.at(-1)).toBe('live 0 1')
  })

  it.each([
    ['another', 0, 'up'],
    ['an equal', 7, 'up'],
    ['another', 0, 'down'],
  ] as const)('reads %s row that waits, with state %d and the network %s', async (_, state, network) => {
    const { device, tab, store, insert } = await start(instant)
    await insert()
    store(1, state)
    await device.run(40)
    const read = tab.client.read(issues({})).then(keysOf)
    tab.network = network
    await device.run(6000)
    expect(await Promise.race([read, 'unsettled'])).toBe('0 1 new')
  })

  it('gives a row that waits to a hook that reads once', async () => {
    const { device, tab, store, insert } = await start(instant)
    await insert()
    store(1)
    await device.run(40)
    const view = rowsHook()(issues({}), { client: tab.client, live: false })
    view.subscribe(() => {})
    await device.run(1000)
    store(2)
    await device.run(1000)
    expect(keysOf(view.getSnapshot().rows)).toBe('0 1 new')
  })

  it('ends a read while further rows keep arriving', async () => {
    const { device, tab, store, insert } = await start(instant)
    await insert()
    let read: Promise<string> | undefined
    for (let id = 1; id < 12; id++) {
      store(id)
      await device.run(40)
      read ??= tab.client.read(issues({})).then(keysOf)
    }
    expect(await Promise.race([read, 'unsettled'])).toMatch(/^0 1 /)
  })

  it('does not take a sign-out for the empty result of a read', async () => {
    const { device, tab, store, insert } = await start(instant)
    await insert()
    store(1)
    await device.run(40)
    const read = tab.client.read(issues({})).then(keysOf, () => 'rejected')
    tab.client.signOut()
    await device.run(1000)
    expect(await Promise.race([read, 'unsettled'])).not.toBe('')
  })

  it('shows a row once offline that a tab has stored without knowing of its write', async () => {
    const { device, tab, insert, reloadOffline } = await start(instant)
    // The tabs of a device have no channel, so this one never hears of the write.
    const unaware = device.open({ instant })
    watch(unaware, { project: 0 })
    await device.run(2000)
    const commit = await insert()
    await tab.close()
    commit(1)
    await device.run(3000)
    await unaware.close(true)
    expect(await reloadOffline({ project: 0 })).toBe('stale 0 1')
  })

  it.each([2, 3])('keeps a created row when new rows fill a window of %d', async (limit) => {
    const { device, states, store, insert } = await start(instant, { limit })
    const commit = await insert()
    commit(1)
    store(2)
    await device.run(40)
    await device.run(200)
    expect(states).toEqual(['live 0', 'live 0 new', limit === 2 ? 'live 0 1' : 'live 0 1 2'])
  })

  it('shows a row once through the cancellation and retry of its paused write', async () => {
    const { device, tab, states, insert, pending } = await start(instant)
    vi.stubGlobal('fetch', async () => ({ ok: false, status: 503, headers: new Headers(), json: async () => ({}) }))
    const commit = await insert()
    commit(1)
    await device.run(2000)
    void pending()[0]?.cancel()
    await device.run(2000)
    local.outbox(tab.client).getSnapshot().failed[0]?.retry()
    await device.run(2000)
    expect(pending()).toHaveLength(1)
    expect(states).toEqual(['live 0', 'live 0 new', 'live 0 1'])
  })

  it.each([
    ['real', 'first', 8],
    ['real', 'repeated', 8],
    ['temporary', 'first', 7],
    ['temporary', 'repeated', 7],
  ])('compares an edit by the %s key with what the user saw, after a %s response', async (key, response, seen) => {
    const { device, tab, store, insert, pending } = await start(instant)
    const record = { of: 'issue', id: 1, ...(response === 'first' && { row: { id: 1, state: 7 } }) }
    const reply = { ok: true, status: 200, json: async () => ({ results: [{ records: [record] }] }) }
    let respond = () => {}
    vi.stubGlobal('fetch', () => new Promise((resolve) => (respond = () => resolve(reply))))
    const temporary = local.temporary()
    const commit = await insert(temporary)
    if (key === 'temporary') tab.client.mutate(edit({ id: temporary, state: 20 }))
    commit(1)
    await device.run(1000)
    store(1, 8)
    await device.run()
    if (key === 'real') tab.client.mutate(edit({ id: 1, state: 20 }))
    store(1, 9)
    await device.run()
    respond()
    await device.run()
    expect(pending().map(({ before }) => before)).toEqual([{ state: seen }])
  })
})
