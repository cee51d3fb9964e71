import { createCollection } from '@tanstack/db'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineMutation, defineQuery, paginate, type QueryRef } from '../../src/index.js'
import { tidewireCollectionOptions } from '../../src/integrations/tanstack-db/index.js'
import { type LocalOptions, local } from '../../src/local/index.js'
import type { Shape } from '../../src/protocol/frames.js'
import { Device, editIssue, endFakeTimers, type Filter, type Issue, issue, shapeOf } from '../support/device.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

/** A query as `tidewire types --local` defines it. */
function list(filter: Filter = {}, more: Partial<Shape> = {}, fingerprint = 'served'): QueryRef<Issue> {
  const template = { fingerprint, shape: { ...shapeOf(filter), ...more } }
  return defineQuery<Filter, Issue>('issues', { template })(filter)
}
const descending = {
  order: { ...shapeOf({}).order, keys: [{ column: 'id', desc: true, nulls: 'last' }] },
} as Partial<Shape>

async function start(source: Filter = {}, options: LocalOptions = { instant: true }, welcome = { spare: true }) {
  const device = Object.assign(new Device(), { welcome })
  const tab = device.open(options)
  const stop = local.preload(list(source), tab.client)
  await device.run()
  async function visit(id: number, ms = 1200): Promise<void> {
    const { stop } = tab.watch(issue({ id }))
    await device.run(ms)
    stop()
    await device.run()
  }
  const details = () => [...tab.subscriptions.values()].flatMap(({ input }) => input.id ?? [])
  return { device, tab, stop, visit, details }
}

describe('a local answer', () => {
  it.each<[string, Filter, QueryRef<Issue>, number[]]>([
    ['a key', { limit: 4 }, issue({ id: 3 }), [3]],
    ['a key that nothing holds', { limit: 4 }, issue({ id: 4 }), []],
    ['a key that fails another test', {}, list({ id: 3, state: 1 }), []],
    ['a filter and a sort of a whole list', {}, list({ project: 1, limit: 2 }, descending), [11, 9]],
    ['a filter of a cut list', { limit: 4 }, list({ project: 1 }), [1, 3]],
    ['a sort of a cut list', { limit: 4 }, list({ project: 1 }, descending), []],
    ['a wider filter', { project: 1 }, list({ state: 0 }), []],
    ['another column', {}, list({ state: 0 }, { columns: ['id', 'body'] }), []],
    ['a query with its own rules', {}, { ...issue({ id: 3 }), template: null }, []],
    ['an outdated template', {}, list({ state: 0 }, {}, 'older'), []],
  ])('to %s', async (_, source, ref, ids) => {
    const { tab, device } = await start(source)
    const { state } = tab.watch(ref)
    const rows = ids.map((id) => device.rows.get(id))
    expect(state()).toEqual(ids.length ? { status: 'stale', provisional: true, rows } : { status: 'loading', rows })
  })

  it('has a record that waits for its key, and ends with its write', async () => {
    const { tab, device } = await start()
    const add = defineMutation('addIssue', { write: { of: 'issue', key: ['id'], insert: { state: 0 } } })
    const id = local.temporary()
    device.rejects = () => 'MUTATION_REFUSED'
    tab.client.mutate(add({ id })).accepted.catch(() => {})
    const { state } = tab.watch(issue({ id: id as never }))
    expect(state()).toMatchObject({ provisional: true, rows: [{ id }] })
    await device.run()
    expect(state()).toMatchObject({ status: 'refused', rows: [] })
  })

  it.each<[string, Filter, QueryRef<Issue>, number[]]>([
    ['held matches', { state: 0 }, list({ state: 7 }), [1, 2, 3]],
    ['held matches, descending', { state: 0 }, list({ state: 7 }, descending), [3, 2, 1]],
    ['a list in the opposite order', {}, list({ state: 7, limit: 2 }, descending), [3, 2]],
  ])('sorts pending inserts by when they were made: %s', async (_, source, ref, versions) => {
    const { tab, device } = await start(source)
    const insert = { state: 7, version: '$version' }
    const add = defineMutation('addIssue', { write: { of: 'issue', key: ['id'], insert } })
    tab.network = 'down'
    await device.run()
    for (const version of [1, 2, 3]) tab.client.mutate(add({ version }))
    expect(tab.watch(ref).state()).toMatchObject({ provisional: true, rows: versions.map((version) => ({ version })) })
  })

  it('names unknown includes, and never passes for complete', async () => {
    const { tab } = await start()
    const ref = list({ state: 0 }, { page: { size: 20, max: 40 }, include: { notes: { kind: 'count', id: 'n' } } })
    const pages = paginate(tab.client, ref)
    pages.subscribe(() => {})
    const read = vi.fn()
    tab.client.read(ref).then(read, () => {})
    await vi.advanceTimersByTimeAsync(10)
    expect(pages.getSnapshot()).toMatchObject({ provisional: true, hasMore: true, unknown: ['notes'] })
    expect(read).not.toHaveBeenCalled()
  })

  it.each([
    { instant: true, network: 'up', waitMs: 0, isReady: false },
    { instant: true, network: 'down', waitMs: 0, isReady: false },
    { instant: false, network: 'up', waitMs: 1100, isReady: false },
    { instant: false, network: 'down', waitMs: 0, isReady: true },
  ] as const)('makes a collection ready only offline and without instant: %o', async (test) => {
    const { tab, device } = await start({}, { instant: test.instant })
    tab.network = test.network
    await device.run()
    const options = tidewireCollectionOptions({
      query: list({ project: 1 }),
      getKey: ({ id }) => id,
      client: tab.client,
    })
    const collection = createCollection({ ...options, startSync: true })
    // The server answers only during `device.run`.
    await vi.advanceTimersByTimeAsync(test.waitMs)
    expect([collection.size, collection.isReady()]).toEqual([6, test.isReady])
    tab.network = 'up'
    await device.run(5000)
    expect([collection.size, collection.isReady()]).toEqual([6, true])
    await collection.cleanup()
  })

  it('empties in the same notification as its source', async () => {
    const { tab } = await start()
    const { rows } = tab.watch(issue({ id: 3 }))
    const seen: number[] = []
    tab.client.query(list()).subscribe(() => seen.push(rows().length))
    tab.world.socket.reply({ type: 'unsubscribed', sid: [...tab.subscriptions.keys()][0], code: 'TOPIC_FORBIDDEN' })
    expect(seen).toEqual([1, 0])
  })

  it.each([true, false])('offline has all held matches (instant: %s)', async (instant) => {
    const { tab, device } = await start({ state: 0 }, { instant })
    tab.network = 'down'
    await device.run()
    const { state } = tab.watch(list({ state: 1 }, descending))
    const error = expect.objectContaining({ code: 'CONNECTION_FAILED' })
    expect(state()).toEqual({ status: 'loading', error, rows: [], ...(instant && { provisional: true }) })
    for (const id of [2, 5]) tab.client.mutate(editIssue({ id, state: 1 }))
    expect(state()).toMatchObject({ status: 'stale', rows: [{ id: 5 }, { id: 2 }] })
  })

  it('does not come from a result whose subscription has failed, which still shows its writes', async () => {
    const { tab } = await start()
    tab.world.socket.reply({ type: 'unsubscribed', sid: [...tab.subscriptions.keys()][0], code: 'INTERNAL' })
    expect(tab.watch(issue({ id: 3 })).rows()).toEqual([])
    tab.client.mutate(editIssue({ id: 0, state: 1 }))
    expect(tab.watch(list()).rows()[0]?.state).toBe(1)
  })

  it('continues a long scan after a frame', async () => {
    const { tab, device } = await start()
    for (let id = 12; id < 2000; id++) device.rows.set(id, { id, project: 0, state: 0, version: 0 })
    await device.run()
    const now = vi.spyOn(performance, 'now').mockImplementation((): number => 10 * now.mock.calls.length)
    const { rows } = tab.watch(list({ limit: 2 }, descending))
    const [first, byKey] = [rows(), tab.client.query(issue({ id: 1999 })).getSnapshot().rows]
    now.mockRestore()
    await vi.advanceTimersByTimeAsync(1)
    expect([first, byKey, rows()]).toMatchObject([[], [{ id: 1999 }], [{ id: 1999 }, { id: 1998 }]])
  })
})

describe('a closed query', () => {
  it('stays live as a spare subscription', async () => {
    const { tab, device, visit } = await start({ limit: 1 })
    await visit(5)
    device.update(5, { version: 1 })
    await device.run()
    expect(tab.watch(issue({ id: 5 })).state()).toMatchObject({ status: 'live', rows: [{ version: 1 }] })
    expect(tab.world.socket.of('spare').map(({ spare }) => spare)).toEqual([true, false])
  })

  it('gives way to newer ones, the brief ones first, and leaves memory and the device', async () => {
    const { tab, device, visit, details } = await start({ limit: 1 }, { instant: { keep: 2 } })
    for (const id of [1, 2]) await visit(id)
    for (const id of [3, 4]) await visit(id, 200)
    await device.run(1000)
    expect(details()).toEqual([2, 4])
    expect(local.record({ of: 'issue', id: 1 }, tab.client).getSnapshot().row).toBeUndefined()
    expect([...device.texts.keys()].join().match(/(?<="id":)\d/g)).toEqual(['2', '4'])
  })

  it('ages only while connected, and subscribes after the open ones', async () => {
    const { tab, device, visit, details } = await start({ limit: 1 }, { instant: { keepMs: 10_000 } })
    await visit(1)
    tab.watch(issue({ id: 2 }))
    tab.network = 'down'
    await device.run(20_000)
    tab.network = 'up'
    await device.run(5000)
    expect(details()).toEqual([2, 1])
    expect(tab.world.socket.of('subscribe').map(({ spare }) => spare)).toEqual([undefined, undefined, true])
    await device.run(10_000)
    expect(details()).toEqual([2])
  })

  it.each([false, true])('ends without an error when the server needs room (reopened: %s)', async (reopened) => {
    const { tab, device, visit, details } = await start({ limit: 1 })
    await visit(5)
    const query = tab.client.query(issue({ id: 5 }))
    const statuses = new Set<string>()
    if (reopened) query.subscribe(({ status }) => statuses.add(status))
    const sid = [...tab.subscriptions.keys()].pop()
    tab.subscriptions.delete(sid)
    tab.world.socket.reply({ type: 'unsubscribed', sid, code: 'SUBSCRIPTION_LIMIT', spare: true })
    await device.run()
    expect([details().length, query.getSnapshot().rows.length]).toEqual([+reopened, +reopened])
    expect(statuses).not.toContain('refused')
  })

  it('is not kept on a server that cannot end it, or for the next user', async () => {
    const earlier = await start({ limit: 1 }, { instant: true }, { spare: false })
    await earlier.visit(5)
    expect(earlier.details()).toEqual([])
    const { tab, device, visit, details } = await start({ limit: 1 })
    await visit(5)
    Object.assign(device.welcome, { actor: 'bob' })
    tab.client.signIn()
    await device.run()
    expect([details(), tab.watch(issue({ id: 5 })).rows()]).toEqual([[], []])
  })

  it.each(['handover', 'storage'])('answers an offline page from the %s, but not under a new type', async (source) => {
    const { tab, device, stop } = await start()
    stop()
    await tab.close()
    if (source === 'storage') delete device.localStorage['tidewire ws://server.test/v1/socket']
    const offline = device.openOffline({ instant: true })
    const { rows } = offline.watch(issue({ id: 7 }))
    await device.run()
    expect(rows()).toMatchObject([{ id: 7 }])
    expect(offline.watch({ ...list(), fingerprint: 'new' }).rows()).toEqual([])
  })
})
