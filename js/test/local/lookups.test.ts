// Inserts whose response is late, on a server that says which rows they have made.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { type Columns, local } from '../../src/local/index.js'
import { looseKey } from '../../src/local/spelling.js'
import { Device, endFakeTimers, type Filter, type Issue, issues, type Tab } from '../support/device.js'
import { generator } from '../support/random.js'
import { sized, testSeed } from '../support/settings.js'
import { sumOf } from '../support/table.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

const add = defineMutation<Columns>('addIssue', {
  local: (tx, { id, state, version }) => tx.insert('issue', id as string, { project: 0, state, version }),
})

/** Records the status and the keys that a list shows, with `new` for a temporary one. */
function watch(tab: Tab, filter: Filter = {}): string[] {
  const states: string[] = []
  tab.client.query(issues(filter)).subscribe(({ status, rows }) => {
    const state = [status, ...rows.map(({ id }) => (typeof id === 'string' ? 'new' : id))].join(' ')
    if (rows.length && state !== states.at(-1)) states.push(state)
  })
  return states
}

const lookupsOf = (tab: Tab) => tab.world.sockets.flatMap(({ sent }) => sent).filter(({ type }) => type === 'lookup')
const pendingOf = (tab: Tab) => local.outbox(tab.client).getSnapshot().pending

describe.each([false, true])('with instant: %s', (instant) => {
  /** A page that shows issue 0, and has sent some inserts with the state 7. */
  async function start(inserts = 1) {
    const device = Object.assign(new Device(), { deadConnections: Infinity, welcome: { spare: true, lookup: true } })
    const store = (id: number, state = 7, version = 1) => device.rows.set(id, { id, project: 0, state, version })
    device.rows.clear()
    store(0, 0, 0)
    const tab = device.open({ instant })
    const states = watch(tab)
    await device.run(1000)
    for (let version = 1; version <= inserts; version++) {
      tab.client.mutate(add({ id: local.temporary(), state: 7, version }))
    }
    await device.run()
    states.length = 0
    const keys = pendingOf(tab).map(({ key }) => key)
    /** Applies an insert, and by default rewrites its state. */
    function commit(id: number, index = 0, rewrites = true): void {
      store(id, rewrites ? 8 : 7, index + 1)
      device.found.set(keys[index] as string, { records: [{ of: 'issue', id }] })
    }
    return { device, tab, states, keys, store, commit }
  }

  it('shows an equal row of another user, and a rewritten row once', async () => {
    const { device, tab, states, store, commit } = await start()
    store(1)
    await device.run(1000)
    commit(2)
    await device.run(1000)
    store(3)
    await device.run(10_000)
    expect(states).toEqual(['live 0 1 new', 'live 0 1 2', 'live 0 1 2 3'])
    expect(lookupsOf(tab)).toHaveLength(2)
  })

  it('asks nothing while responses follow their rows promptly', async () => {
    const { device, tab, states, store } = await start(0)
    for (let id = 1; id <= 20; id++) {
      vi.stubGlobal('fetch', async () => {
        store(id)
        await new Promise((resolve) => setTimeout(resolve, 70))
        return { ok: true, status: 200, json: async () => ({ results: [{ records: [{ of: 'issue', id }] }] }) }
      })
      tab.client.mutate(add({ id: local.temporary(), state: 7, version: 1 }))
      await device.run(80)
    }
    await device.run(1000)
    expect(states.at(-1)).toMatch(/19 20$/)
    expect(lookupsOf(tab)).toEqual([])
  })

  it('removes rows without an answer, and asks again on the next connection', async () => {
    const { device, tab, states, store, commit } = await start()
    device.lookups = 'ignored'
    // Offline, only `instant` waits this long for a row with other values.
    commit(1, 0, instant)
    device.rows.delete(0)
    await device.run(500)
    tab.network = 'down'
    store(2)
    await device.run(500)
    device.lookups = 'answered'
    tab.network = 'up'
    await device.run(40_000)
    expect(states).toEqual(['live new', 'stale new', 'live 1 2'])
  })

  it('makes a first result live only when it is whole', async () => {
    const { device, tab, store, commit } = await start()
    store(1)
    commit(2)
    const later = watch(tab, { project: 0 })
    await device.run(800)
    expect(later).toEqual(['live 0 1 2'])
  })

  it.each([
    ['answered', 'stale 0 1 new'],
    ['ignored', 'stale 0 new'],
  ] as const)('shows the row once after an offline reload, if the lookup was %s', async (lookups, shown) => {
    const { device, tab, store, commit } = await start()
    device.lookups = lookups
    store(1)
    commit(2)
    await device.run(3000)
    await tab.close()
    const states = watch(device.openOffline({ instant }))
    await device.run(3000)
    expect(states.at(-1)).toBe(shown)
  })

  it('keeps going by values for a write that was sent without lookups', async () => {
    const { device, tab, store } = await start(0)
    await tab.close()
    device.welcome.lookup = false
    const earlier = device.open({ instant })
    watch(earlier)
    await device.run(1000)
    earlier.client.mutate(add({ id: local.temporary(), state: 7, version: 1 }))
    await device.run()
    store(1)
    await device.run(3000)
    await earlier.close()
    device.welcome.lookup = true
    const states = watch(device.open({ instant }))
    await device.run(3000)
    expect(states).toEqual(['stale 0 1', 'live 0 1'])
  })

  it('stores no result again that lacks the new row', async () => {
    const { device, tab, commit } = await start()
    watch(tab, { state: 0 })
    await device.run(5000)
    const set = vi.spyOn(device.texts, 'set')
    commit(1)
    await device.run(5000)
    expect(set.mock.calls.map(([key]) => key).filter((key) => key.includes('state'))).toEqual([])
  })

  it('adds no optimistic row to rendered rows that have it', async () => {
    const { device, tab, commit } = await start()
    await tab.close()
    commit(1)
    const page = device.open({ instant })
    const rows = [...device.rows.values()]
    page.client.query(issues({}), { initial: { rows, key: ['id'], version: 1, epoch: 'e', sum: sumOf(rows) } })
    const states = watch(page)
    await device.run(1000)
    expect(states.filter((state) => !state.endsWith(' 0 1'))).toEqual([])
    expect(states.at(-1)).toBe('live 0 1')
  })

  it('adds no optimistic row to a page that reads the outbox after the row has arrived', async () => {
    const { device, tab, commit } = await start()
    await tab.close()
    commit(1)
    const page = device.open({ instant, persist: false })
    const states = watch(page)
    const slow = (key: string) => new Promise<string | undefined>((done) => setTimeout(done, 500, texts.get(key)))
    const texts = new Map(device.texts)
    vi.spyOn(device.texts, 'get').mockImplementation(slow as never)
    await device.run(400)
    expect(pendingOf(page)).toHaveLength(0)
    await device.run(8000)
    expect(pendingOf(page)).toHaveLength(1)
    expect(states).toEqual(['live 0 1'])
  })

  it.each([
    ['cannot tell', null],
    ['names no record', {}],
    ['keeps refusing', undefined],
  ])('goes by values if the server %s', async (_, found) => {
    const { device, states, keys, store } = await start()
    if (found === undefined) device.lookups = 'refused'
    else device.found.set(keys[0] as string, found)
    store(1)
    store(2, 5)
    await device.run(10_000)
    expect(states).toEqual(['live 0 2 new'])
  })

  it('shows each created row once through commits, disconnects, new queries and reloads', async () => {
    for (let round = 0; round < sized(3, 24); round++) {
      const seed = testSeed() + round
      const random = generator(seed)
      const { device, store, commit, ...first } = await start(3)
      let { tab } = first
      // In a long outage values decide, and they cannot tell a rewritten row.
      const rewrites = round % 2 === 0
      let committed = 0
      const wrong: string[] = []
      function follow(filter: Filter): void {
        let hadAll = false
        tab.client.query(issues(filter)).subscribe(({ status, rows }) => {
          if (status === 'idle') return
          const copies = [1, 2, 3].map((mine) => rows.filter(({ version }: Issue) => version === mine).length).join('')
          if (copies !== '111' && (hadAll || /[2-9]/.test(copies))) wrong.push(JSON.stringify([filter, status, rows]))
          hadAll ||= copies === '111'
        })
      }
      follow({})
      for (let id = 1; id < 30; id++) {
        const action = Math.floor(random() * 8)
        if (action === 0 && committed < 3) {
          commit(id, committed, rewrites)
          committed++
        } else if (action === 1) store(id, 7, 0)
        else if (action === 2) follow({ limit: 100 + id })
        else if (action === 3) tab.network = random() < 0.5 && !rewrites ? 'down' : 'up'
        else if (action === 4) {
          await tab.close(random() < 0.3)
          tab = random() < 0.3 ? device.openOffline({ instant }) : device.open({ instant })
          follow({})
        } else await device.run(random() < 0.7 ? 60 : 1500)
      }
      tab.network = 'up'
      await device.run(35_000)
      expect(wrong, `seed ${seed}`).toEqual([])
      const { status, rows } = tab.client.query(issues({})).getSnapshot()
      expect([status, rows.length], `seed ${seed}`).toEqual(['live', device.rows.size + 3 - committed])
      await tab.close()
    }
  })
})

it('takes no different values for the same', () => {
  const values = ['9007199254740992', '9007199254740993', 0, '', null, 'null']
  expect(new Set(values.map((value) => looseKey({ value }, ['value']))).size).toBe(values.length)
  expect(looseKey({ a: 'x,y', b: 'z' }, ['a', 'b'])).not.toBe(looseKey({ a: 'x', b: 'y,z' }, ['a', 'b']))
})
