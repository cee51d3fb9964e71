import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineMutation, defineQuery } from '../../src/index.js'
import { type Columns, local } from '../../src/local/index.js'
import { changesOf, corrected } from '../../src/local/news.js'
import { createOutbox } from '../../src/local/outbox.js'
import type { FailedItem } from '../../src/local/types.js'
import type { Shape } from '../../src/protocol/frames.js'
import * as previous from '../../testdata/previous/client.js'
import {
  Device,
  editIssue,
  endFakeTimers,
  type Filter,
  type Issue,
  issue,
  issues,
  shapeOf,
  type Tab,
} from '../support/device.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(async () => {
  await endFakeTimers()
  vi.unstubAllGlobals()
})

const typed = (fingerprint?: string) => defineQuery<Filter, Issue>('issues', fingerprint ? { fingerprint } : {})()

async function visit(device: Device, tab: Tab, ref = issues()): Promise<readonly Issue[]> {
  const { stop, rows } = tab.watch(ref)
  await device.run()
  const shown = rows()
  stop()
  await device.run()
  return shown
}

/** A device with the storage of an old client. testdata/README.md says what each sample has. */
function oldDevice(name: string): Device {
  const sample = JSON.parse(
    readFileSync(new URL(`../../testdata/bb17bb23/issues/${name}.json`, import.meta.url), 'utf8'),
  )
  vi.setSystemTime(sample.recordedAt)
  const device = new Device()
  for (const [key, text] of Object.entries<string>(sample.storage)) device.texts.set(key, text)
  Object.assign(device.localStorage, sample.localStorage)
  return device
}

describe('a stored result', () => {
  type Version = { isPrevious?: true; fingerprint?: string; build?: string }
  it.each<[Version, Version, number]>([
    [{ fingerprint: 'a', build: '1' }, { fingerprint: 'a', build: '2' }, 12],
    [{ fingerprint: 'a' }, { fingerprint: 'b' }, 0],
    [{ build: '1' }, { build: '1' }, 12],
    [{ build: '1' }, { build: '2' }, 0],
    [{ isPrevious: true }, {}, 12],
    [{}, { isPrevious: true }, 12],
  ])('of %j, opened by %j, has %d rows', async (before, after, count) => {
    const device = new Device()
    const open = ({ build, isPrevious }: Version) => device.open({}, { build }, isPrevious && (previous as never))
    const first = open(before)
    await visit(device, first, typed(before.fingerprint))
    await first.close()
    for (const source of ['handover', 'storage']) {
      const tab = Object.assign(open(after), { network: 'down' })
      expect(await visit(device, tab, typed(after.fingerprint)), source).toHaveLength(count)
      delete device.localStorage['tidewire ws://server.test/v1/socket']
    }
  })

  it('is refreshed although its view has crashed', async () => {
    const device = new Device()
    const first = device.open()
    await visit(device, first)
    await first.close()
    device.update(0, { version: 1 })
    const crashed = device.open({ user: 'ann' })
    crashed.watch(issues()).stop()
    await device.run(2000)
    await crashed.close()
    expect(crashed.subscriptions.size).toBe(0)
    expect((await visit(device, device.openOffline()))[0]?.version).toBe(1)
  })

  it.each(['this', 'an old'])('of %s client follows a write, a revocation and a filter', async (which) => {
    const device = which === 'this' ? new Device() : oldDevice('filtered')
    if (which === 'this') {
      const first = device.open()
      for (const ref of [issue({ id: 0 }), issue({ id: 2 }), issues({ state: 0 })]) await visit(device, first, ref)
      await first.close()
    }
    const second = device.open()
    second.watch(issues({ project: 0, state: 0 }))
    await device.run()
    second.client.mutate(editIssue({ id: 0, state: 1 }))
    device.rows.delete(2)
    await device.run()
    await second.close()
    expect([...device.texts.values()].join()).not.toContain('"id":2,')
    const offline = device.openOffline()
    expect(await visit(device, offline, issue({ id: 0 }))).toMatchObject([{ state: 1 }])
    expect(await visit(device, offline, issue({ id: 2 }))).toEqual([])
    expect(await visit(device, offline, issues({ state: 0 }))).toHaveLength(10)
  })

  it.each(['handover', 'storage'])('of an old client opens from %s, but not with a fingerprint', async (source) => {
    for (const fingerprint of [undefined, 'a']) {
      const device = oldDevice('all')
      if (source === 'storage') delete device.localStorage['tidewire ws://server.test/v1/socket']
      const tab = device.openOffline()
      expect(await visit(device, tab, typed(fingerprint))).toHaveLength(fingerprint ? 0 : 12)
      await tab.close()
    }
  })

  it('of an old client opens under every build until the server has replaced it', async () => {
    const device = oldDevice('all')
    for (const build of '23') {
      const tab = device.openOffline({}, { build })
      expect(await visit(device, tab), build).toHaveLength(12)
      await tab.close()
    }
  })

  it.each([
    [{}, {}, 'waits'],
    [{}, { offline: true }, 'returns it'],
    [{ instant: true }, {}, 'returns it'],
    [{ instant: true }, { offline: false }, 'waits'],
  ])('is held with %j, and an offline read with %j %s', async (options, readOptions, outcome) => {
    const device = new Device()
    const tab = device.open(options)
    tab.watch(issues())
    await device.run()
    tab.network = 'down'
    await device.run()
    device.update(0, { version: 1 })
    const read = tab.client.read(issues(), readOptions)
    await device.run(2000)
    tab.network = 'up'
    await device.run(10_000)
    expect((await read)[0]?.version).toBe(outcome === 'waits' ? 1 : 0)
  })
})

describe('a row that storage has yet to write, with a second tab', () => {
  const list = issues({ project: 0 })

  async function arrive(code?: never, otherProject = 1) {
    const device = new Device()
    const [tab, other] = [device.open({}, {}, code), device.open({}, {}, code)]
    tab.watch(list)
    other.watch(issues({ project: otherProject }))
    await device.run(2000)
    for (const id of [12, 13]) device.rows.set(id, { id, project: id % 2, state: 0, version: 0 })
    for (const one of [tab, other]) one.storageFails = true
    await device.run()
    return { device, tab, other }
  }

  const cases = ['this', 'the previous'].flatMap((which) => [0, 1].map((project) => [which, project] as const))
  it.each(cases)('survives a disconnect and reloads of %s client, beside project %d', async (which, project) => {
    const code = which === 'this' ? undefined : (previous as never)
    const { device, tab, other } = await arrive(code, project)
    for (const one of [tab, other]) one.network = 'down'
    await device.run()
    await tab.close()
    for (const reload of [1, 2]) {
      const next = Object.assign(device.open({}, {}, code), { network: 'down' })
      expect(await visit(device, next, list), `reload ${reload}`).toHaveLength(7)
      await next.close()
    }
  })

  it('survives when both close, and then moves to storage', async () => {
    const { device, tab, other } = await arrive()
    for (const one of [tab, other]) await one.close()
    expect(await visit(device, device.openOffline(), list)).toHaveLength(7)
    await device.run(2000)
    expect(JSON.stringify(device.localStorage)).not.toContain('unwritten')
    expect(await visit(device, device.openOffline(), list)).toHaveLength(7)
  })

  it('follows what that tab learns later', async () => {
    const { device, tab, other } = await arrive()
    await tab.close()
    other.watch(issues())
    await device.run()
    device.rows.delete(0)
    device.update(12, { version: 1 })
    await device.run(2000)
    const rows = await visit(device, device.openOffline(), list)
    expect([rows[0]?.id, rows.at(-1)?.version]).toEqual([2, 1])
  })

  it('is deleted at sign-out', async () => {
    const { device, tab, other } = await arrive()
    await tab.close()
    other.client.signOut()
    await device.run()
    expect(JSON.stringify(device.localStorage)).not.toContain('project')
  })
})

it('a denial drops the stored results whose tables are unknown, and a change does not', async () => {
  const device = oldDevice('all')
  for (const [key, text] of device.texts) device.texts.set(key, text.replace('"shape":', '"unused":'))
  device.open().watch(issues({ project: 1 }))
  await device.run()
  device.update(1, { version: 1 })
  await device.run(2000)
  expect(await visit(device, device.openOffline())).toHaveLength(12)
  device.forbidden.add(1)
  await device.run(2000)
  expect(await visit(device, device.openOffline())).toEqual([])
})

describe('news', () => {
  const level = { key: ['id'], columns: ['id'] }
  const shape: Shape = {
    ...shapeOf({ limit: 1 }),
    include: {
      owner: { ...level, kind: 'one', of: 'user', on: { id: 'ownerId' } },
      notes: { ...level, kind: 'many', of: 'note', on: { issue: 'id' } },
      votes: { kind: 'count', id: 'a' },
    },
  }
  const row = { id: 5, ownerId: 1, owner: { id: 1 }, notes: [{ id: 1 }], votes: 0 }

  it.each([
    [{ id: 4 }, []],
    [{ id: 6 }, ['issue:5']],
    [{ ownerId: 2, owner: { id: 2 } }, []],
    [{ owner: null }, ['user:1']],
    [{ notes: [] }, ['note:1']],
  ])('of %j takes back %j', (change, names) => {
    expect([...changesOf(shape, [row], [{ ...row, ...change }])._left.keys()]).toEqual(names)
  })

  it('corrects only includes with the same definition', () => {
    const { _news } = changesOf(shape, [row], [{ ...row, votes: 3 }])
    const other: Shape = { ...shape, include: { total: { kind: 'count', id: 'a' }, votes: { kind: 'count', id: 'b' } } }
    expect(corrected(other, {}, [{ id: 5, total: 0, votes: 0 }], _news)).toEqual([{ id: 5, total: 3, votes: 0 }])
  })
})

describe('an insert that waits for its key', () => {
  const add = defineMutation<Columns>('addIssue', { write: { of: 'issue', key: ['id'], insert: { state: '$state' } } })

  function liveLengths(tab: Tab, ref = issues()): Set<number> {
    const lengths = new Set<number>()
    tab.client.query(ref).subscribe(({ status, rows }) => status === 'live' && lengths.add(rows.length))
    return lengths
  }

  it.each([false, true])('hides only its own row when an emptied result returns (applied: %s)', async (isApplied) => {
    const device = Object.assign(new Device(), { welcome: { spare: true } })
    const first = device.open({ instant: true })
    first.watch(typed('a'))
    await device.run()
    await first.close()
    const tab = device.openOffline({ instant: true })
    // The first query restores all stored results, and the new definition then empties its own.
    tab.watch(issues({ state: 9 }))
    await device.run()
    const lengths = liveLengths(tab, typed('b'))
    tab.client.mutate(add({ state: 7 }))
    await device.run()
    if (isApplied) device.rows.set(12, { id: 12, project: 0, state: 7, version: 0 })
    device.deadConnections = Infinity
    tab.network = 'up'
    await device.run(5000)
    expect([...lengths]).toEqual([13])
  })

  it('does not hide an older row that enters another result', async () => {
    const device = new Device()
    const tab = device.open()
    const { rows } = tab.watch(issues({ state: 1 }))
    const lengths = liveLengths(tab)
    await device.run()
    device.deadConnections = Infinity
    lengths.clear()
    tab.client.mutate(add({ state: 7 }))
    await device.run()
    device.update(3, { state: 1 })
    await device.run()
    expect([...lengths]).toEqual([13])
    expect(rows()).toMatchObject([{ id: 3 }])
  })
})

describe('upgrade, for a write of the same name', () => {
  const addNote = defineMutation<Columns>('addNote', { fingerprint: 'with kind' })
  const upgrade = (name: string, input: unknown) =>
    name === 'addNote' ? addNote({ ...(input as Columns), kind: `${(input as Columns).kind ?? ''}text` }) : undefined

  async function reopen(device: Device) {
    const tab = device.open({ upgrade })
    tab.watch(issues())
    await device.run(5000)
    const failed = () => local.outbox(tab.client).getSnapshot().failed
    return { tab, failed: () => failed().map(({ input }) => input) }
  }

  it.each(['MUTATION_REFUSED', 'INPUT_INVALID'].flatMap((code) => [0, 1, 2].map((lost) => [code, lost] as const)))(
    'applies it once and in order after %s, if response %d is lost',
    async (code, lost) => {
      const device = oldDevice('queued')
      let responses = 0
      device.rejects = ({ name, input }) => (name === 'addNote' && !input.kind ? code : undefined)
      device.losesResponse = () => ++responses === lost
      const { failed } = await reopen(device)
      expect(device.applied.map(({ input }) => input)).toEqual([{ note: 1, kind: 'text' }, { note: 1 }])
      expect(failed()).toEqual([])
    },
  )

  it.each(['MUTATION_REFUSED', 'INPUT_INVALID'])('converts on retry what an old tab failed with %s', async (code) => {
    const device = oldDevice(code.toLowerCase().replace('_', '-'))
    device.rejects = ({ name, input }) => (name === 'addNote' && !input.kind ? code : undefined)
    const { tab, failed } = await reopen(device)
    expect(failed()).toEqual([{ note: 1 }])
    local.outbox(tab.client).getSnapshot().failed[0]?.retry()
    await device.run(5000)
    expect(device.applied.map(({ input }) => input)).toEqual([{ note: 1, kind: 'text' }])
    expect(failed()).toEqual([])
  })

  /** Retries in a new tab what an old tab has failed with, and lets an old tab send it. */
  async function retryBesideOldTab(device: Device, retry: (failed: FailedItem) => void) {
    async function sendFromOldTab(): Promise<void> {
      const old = device.open({}, {}, previous as never)
      old.watch(issues())
      await device.run(5000)
      await old.close()
    }
    await sendFromOldTab()
    const { tab } = await reopen(device)
    tab.network = 'down'
    await device.run()
    local.outbox(tab.client).getSnapshot().failed.forEach(retry)
    await device.run()
    await tab.close()
    vi.clearAllTimers()
    await sendFromOldTab()
  }

  it.each(['MUTATION_REFUSED', 'INPUT_INVALID'])('converts after %s a retry that an old tab sends', async (code) => {
    const device = oldDevice('queued')
    device.rejects = ({ name, input }) => (name === 'addNote' && !input.kind ? code : undefined)
    await retryBesideOldTab(device, ({ retry }) => {
      device.losesResponse = vi.fn(() => false).mockReturnValueOnce(true)
      retry()
      retry()
    })
    expect(device.applied.map(({ input }) => input)).toEqual([{ note: 1 }, { note: 1, kind: 'text' }])
    expect((await reopen(device)).failed()).toEqual([])
  })

  it('converts once, however often the write is retried', async () => {
    const device = oldDevice('queued')
    device.rejects = ({ name }) => (name === 'addNote' ? 'INPUT_INVALID' : undefined)
    for (let i = 0; i < 3; i++) await retryBesideOldTab(device, ({ retry }) => retry())
    expect((await reopen(device)).failed()).toEqual([{ note: 1, kind: 'text' }])
  })

  it.each([
    ['INPUT_INVALID', { kind: 'list' }],
    ['RECORD_GONE', undefined],
  ])('does not convert a retry after %s with the input %j', async (code, input) => {
    const device = oldDevice('queued')
    device.rejects = ({ name }) => (name === 'addNote' ? code : undefined)
    await retryBesideOldTab(device, ({ retry }) => {
      device.rejects = () => undefined
      retry(input)
    })
    expect(device.applied[1]?.input).toEqual({ note: 1, ...input })
  })

  it('leaves a write that succeeds as it is', async () => {
    const device = oldDevice('queued')
    await reopen(device)
    expect(device.applied.map(({ input }) => input)).toEqual([{ note: 1 }, { note: 1 }])
  })

  it('converts once, and never a write of the present definition', async () => {
    const device = oldDevice('queued')
    device.rejects = ({ name }) => (name === 'addNote' ? 'MUTATION_REFUSED' : undefined)
    const { tab, failed } = await reopen(device)
    tab.client.mutate(addNote({ kind: 'list' })).accepted.catch(() => {})
    await device.run()
    expect(failed()).toEqual([{ note: 1, kind: 'text' }, { kind: 'list' }])
  })
})

describe('a silent network', () => {
  it('opens a listed row after a second, and is noticed after three', async () => {
    const device = new Device()
    const tab = device.open()
    tab.watch(issues())
    await device.run()
    tab.network = 'silent'
    const { state } = tab.watch(issue({ id: 3 }))
    await device.run(1000)
    expect(state()).toMatchObject({ provisional: true, rows: [{ id: 3 }] })
    await device.run(2000)
    expect(tab.world.state.error?.code).toBe('SERVER_SILENT')
  })

  it('holds a write for three seconds on each dead connection', async () => {
    const device = new Device()
    const tab = device.open()
    tab.watch(issues())
    await device.run()
    tab.world.socket.end(1006)
    await device.run(1000)
    device.deadConnections = 2
    tab.client.mutate(editIssue({ id: 0, state: 1 }))
    await device.run(7000)
    expect(device.applied).toHaveLength(1)
  })
})

describe('the outbox', () => {
  const never = () => new Promise(() => {})
  const LOCKS = {
    missing: undefined,
    granted: { request: async (_: string, __: object, held: () => unknown) => Promise.resolve().then(held) },
    forbidden: { request: () => Promise.reject(new Error('forbidden')) },
    hanging: { request: never },
  }
  const STORAGE = { missing: undefined, failing: { open: () => undefined }, hanging: { open: () => ({}) } }
  const cases = Object.keys(LOCKS).flatMap((locks) => Object.keys(STORAGE).map((storage) => [locks, storage]))

  it.each(cases)('sends around each outage, with locks %s and storage %s', async (locks, storage) => {
    vi.stubGlobal('navigator', { locks: LOCKS[locks as 'missing'] })
    vi.stubGlobal('indexedDB', STORAGE[storage as 'missing'])
    const sent: string[] = []
    let online = false
    const outbox = createOutbox({
      user: 'ann',
      server: `${locks} ${storage}`,
      ready: () => online,
      send: async (writes) => writes.map(({ name }) => ({ done: sent.push(name) })),
      accepted() {},
    })
    for (const name of 'abcd') {
      outbox.add({ name, input: {} })
      outbox.wake()
      await vi.advanceTimersByTimeAsync(11_000)
      online = !online
    }
    outbox.close()
    await vi.advanceTimersByTimeAsync(0)
    expect(sent).toEqual([...'abcd'])
  })

  it('returns to storage that works again, with what was written and cancelled meanwhile', async () => {
    const device = new Device()
    const tab = device.open()
    await visit(device, tab)
    tab.network = 'down'
    await device.run()
    const edit = (id: number) => tab.client.mutate(editIssue({ id, state: 1 }))
    const durable = () => local.outbox(tab.client).getSnapshot().durable
    edit(0)
    const cancelled = edit(1)
    cancelled.accepted.catch(() => {})
    await device.run()
    tab.storageFails = true
    edit(2)
    expect([await cancelled.cancel(), durable()]).toEqual([true, false])
    tab.storageFails = false
    await device.run(40_000)
    expect(durable()).toBe(true)
    await tab.close()
    vi.clearAllTimers()
    await visit(device, device.open())
    expect(device.applied.map(({ input }) => input.id)).toEqual([0, 2])
  })
})
