// Inserts whose key the database generates, while their response is late.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { type Columns, type LocalOptions, local } from '../../src/local/index.js'
import { Device, editIssue, endFakeTimers, type Filter, issue, issues, type Tab } from '../support/device.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

const add = defineMutation<Columns>('addIssue', {
  local: (tx, { id, state }) => tx.insert('issue', id as string, { project: 0, state, version: 0 }),
})

/** Issue 1 is an older row with the state 7, in another project than new rows. */
function start(options?: LocalOptions) {
  const device = Object.assign(new Device(), { deadConnections: Infinity, welcome: { spare: true } })
  const store = (id: number, state: unknown, project = 0) =>
    device.rows.set(id, { id, project, state: state as number, version: 0 })
  device.rows.clear()
  store(0, 0)
  store(1, 7, 1)
  const tab = device.open({ persist: false, ...options })
  async function send(state: unknown = 7): Promise<string> {
    const id = local.temporary()
    tab.client.mutate(add({ id, state }))
    await device.run()
    return id
  }
  /** Records the keys that a list shows, with `new` for a temporary one. */
  async function watch(filter: Filter = {}, page: Tab = tab): Promise<string[]> {
    const states: string[] = []
    page.client.query(issues(filter)).subscribe(({ rows }) => {
      const keys = rows.map(({ id }) => (typeof id === 'string' ? 'new' : id)).join(' ')
      if (keys !== (states.at(-1) ?? '')) states.push(keys)
    })
    await device.run(1000)
    return states
  }
  return { device, tab, store, send, watch }
}

describe.each([false, true])('with instant: %s', (instant) => {
  it('a list that opens after the write shows an equal older row, and then the new one', async () => {
    const { device, store, send, watch } = start({ instant })
    await send()
    const states = await watch()
    store(2, 7)
    await device.run(1000)
    expect(states).toEqual(['0 1', '0 1 new'])
  })

  it.each([false, true])('the detail of an equal older row is never empty (beside a list: %s)', async (hasList) => {
    const { device, tab, send, watch } = start({ instant })
    if (hasList) await watch({ project: 0 })
    await send()
    const lengths = new Set<number>()
    tab.client.query(issue({ id: 1 })).subscribe(({ status, rows }) => status === 'live' && lengths.add(rows.length))
    await device.run(1000)
    expect([...lengths]).toEqual([1])
  })

  it('an equal row shows beside the new one, if a list with the new one lacks it', async () => {
    const { send, watch } = start({ instant })
    const first = await watch({ project: 0 })
    await send()
    expect(await watch()).toEqual(['0 new', '0 1 new'])
    expect(first).toEqual(['0', '0 new'])
  })

  it('an equal row that arrived before the write was sent stays', async () => {
    const { device, store, send, watch } = start({ instant })
    const states = await watch()
    await send(5)
    store(2, 5)
    store(3, 7)
    await device.run(1000)
    await send()
    device.deadConnections = 1
    device.rejects = () => {
      device.deadConnections = Infinity
      return undefined
    }
    await device.run(150_000)
    expect(states.slice(2).filter((keys) => !keys.includes('3'))).toEqual([])
  })

  it('a reloaded page shows an equal row that was loaded while the write waited', async () => {
    const { device, tab, watch } = start({ instant, persist: true })
    await watch()
    await tab.close()
    const second = device.openOffline({ instant })
    second.client.mutate(add({ id: local.temporary(), state: 7 }))
    await watch({}, second)
    second.network = 'up'
    await device.run(20_000)
    await second.close()
    expect((await watch({}, device.open({ instant }))).at(-1)).toBe('0 1 new')
  })

  it('a list that opens after the write keeps a later edit of the new row', async () => {
    const { tab, store, send, watch } = start({ instant })
    tab.client.mutate(editIssue({ id: (await send(8)) as never, state: 9 }))
    store(2, 8)
    expect(await watch()).toEqual(['0 1 new'])
  })

  describe.each([
    [' Milk ', 'milk'],
    [7.5, '7.50'],
    [true, 1],
    ['2026-01-01T02:00:00+02:00', '2026-01-01T00:00:00Z'],
  ])('if the database stores %j as %j', (given, stored) => {
    it('an open list shows the row once', async () => {
      const { device, store, send, watch } = start({ instant })
      const states = await watch()
      await send(given)
      store(2, stored)
      await device.run(10_000)
      expect(states).toEqual(['0 1', '0 1 new'])
    })

    it('a list that opens later shows the row once', async () => {
      const { store, send, watch } = start({ instant })
      await send(given)
      store(2, stored)
      expect(await watch()).toEqual(['0 1 2'])
    })
  })
})

it.each([
  [false, 250],
  [true, 5000],
])('with instant: %s, a row that the server may have rewritten waits for %i ms', async (instant, ms) => {
  const { device, store, send, watch } = start({ instant })
  const states = await watch()
  await send('draft')
  store(2, 'rewritten')
  await device.run(4)
  await vi.advanceTimersByTimeAsync(ms - 10)
  expect(states).toEqual(['0 1', '0 1 new'])
  await device.run(20)
  expect(states.at(-1)).toBe('0 1 2 new')
})
