import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { LinkedClient } from '../../src/client/client.js'
import { defineMutation, defineQuery } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { createLocal } from '../../src/local/local.js'
import type { Local, LocalOptions } from '../../src/local/types.js'
import { type Listed, type Prediction, Store } from '../../src/local/store.js'
import type { Columns, Tx } from '../../src/definitions/tx.js'
import type { OutboxStorage } from '../../src/local/write.js'
import { compareRows, match } from '../../src/match/index.js'
import { fromSnapshot } from '../../src/query/list.js'
import { Backend, order, type Task, where } from '../support/backend.js'
import { problemResponse, settle, successResponse, World } from '../support/fake.js'
import { memoryOutbox } from '../support/outbox.js'
import { generator } from '../support/random.js'
import { Table } from '../support/table.js'
import { expectFast, sized, SPEED, testSeed } from '../support/settings.js'
import { stubLocalStorage } from '../support/web-storage.js'

let warned: ReturnType<typeof vi.spyOn>
beforeEach(() => {
  vi.useFakeTimers()
  warned = vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  warned.mockRestore()
})

const tasks = defineQuery<{ org: number; limit?: number }, Task>('tasks')
const edit = defineMutation<{ id: number | string; title?: string; pos?: number }>('edit', { local: (tx, { id, ...change }) => tx.update('task', id, change) })
const add = defineMutation<{ id?: string; title: string }>('add', { local: (tx, { id = '', title }) => tx.insert('task', id, { org: 1, pos: 50, title }) })

interface Named {
  readonly id: number
  readonly title: string
}

/** A page with a list of four tasks. */
async function open(options: LocalOptions = {}, input: { org: number; limit?: number } = { org: 1 }, outbox = memoryOutbox) {
  const backend = new Backend()
  for (const [id, title] of [...'abcd'].entries()) backend.rows.set(id, { id, org: 1, pos: 10 * id, title })
  backend.changes['edit'] = (rows, { id, ...change }) => void rows.set(id as number, { ...(rows.get(id as number) as Task), ...change })
  backend.changes['add'] = (rows, { title }) => void rows.set(57, { id: 57, org: 1, pos: 50, title: title as string })
  const world = new World({ local: (client) => createLocal(client, options, outbox) })
  const list = world.client.query(tasks(input))
  const seen: string[] = []
  const titles = () => list.getSnapshot().rows.map(({ title }) => title).join('')
  list.subscribe(() => seen.push(titles()))
  const socket = await world.connect()
  socket.answersHeartbeats = true
  backend.connected(socket)
  /** Lets everything arrive that is on its way. */
  const arrive = async () => {
    for (let i = 0; i < 5; i++) {
      await settle()
      backend.hear()
      while (backend.feed.length) backend.feed.shift()?.()
      backend.answers.shift()?.()
    }
    await settle()
  }
  await arrive()
  seen.length = 0
  return { backend, world, client: world.client, local: (world.client as LinkedClient)._context.plugin as Local, list, titles, seen, socket, arrive }
}

/** A device whose pages keep what they know, with lists and the last user. */
function device() {
  const backend = new Backend()
  const texts = new Map<string, string>()
  const names: Record<string, string> = {}
  stubLocalStorage(names)
  const storage: OutboxStorage = { get: (key) => texts.get(key), set: (key, text) => texts.set(key, text), delete: (key) => texts.delete(key), keys: () => [...texts.keys()] }
  function page(token: string | (() => string), options: LocalOptions = {}) {
    const world = new World({ token: typeof token === 'string' ? () => token : token, local: local({ storage, persist: true, mutations: [edit], ...options }) })
    const waits = () => {
      const { pending, durable } = local.outbox(world.client).getSnapshot()
      return { pending: pending.map(({ input }) => (input as Named).title), durable }
    }
    /** Ends the page with all that it still had to do. */
    function end() {
      world.client.close()
      vi.clearAllTimers()
      backend.requests.length = 0
    }
    onTestFinished(end)
    return { world, waits, end }
  }
  return { backend, page, names, storage }
}

it('the keys that a page makes are UUIDs of version 7, in the order of their time', async () => {
  const ids = Array.from({ length: 50 }, () => (vi.advanceTimersByTime(1), local.id()))
  for (const id of ids) expect(id).toMatch(/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
  expect([...ids].sort()).toEqual(ids)
})

it('the keys of one millisecond are in order too', () => {
  const ids = Array.from({ length: 5000 }, local.id)
  expect(ids.every((id, i) => id.length === 36 && id > (ids[i - 1] ?? ''))).toBe(true)
})

/** Lets up to 30 s pass, but not so much that the next request is given up. */
async function nextRequest(backend: Backend): Promise<void> {
  for (let i = 0; i < 30 && !backend.requests.length; i++) await vi.advanceTimersByTimeAsync(1000)
}

describe('what a page writes', () => {
  // Shows L13, L17 and S39.
  it('shows at once and everywhere, with one call of listeners, and leaves other rows and lists alone', async () => {
    const { backend, client, list, titles, seen, arrive } = await open()
    const top = client.query(tasks({ org: 1, limit: 2 }))
    const calls = vi.fn()
    top.subscribe(calls)
    backend.hear()
    await arrive()
    seen.length = 0
    calls.mockClear()
    const { rows } = list.getSnapshot()
    const others = top.getSnapshot()

    const write = client.mutate(edit({ id: 3, title: 'x' }))
    expect([titles(), seen]).toEqual(['abcx', ['abcx']])
    expect(list.getSnapshot().rows[0]).toBe(rows[0])
    // The list of the first two does not have it.
    expect([top.getSnapshot(), calls.mock.calls]).toEqual([others, []])
    expect(top.getSnapshot()).toBe(others)

    // Others' changes show while it waits, also in the same row.
    backend.commit(() => {
      backend.rows.set(0, { id: 0, org: 1, pos: 0, title: 'A' })
      backend.rows.set(3, { id: 3, org: 1, pos: -1, title: 'theirs' })
    })
    await arrive()
    expect(titles()).toBe('xAbc')

    const shown = list.getSnapshot().rows
    backend.execute()
    await arrive()
    await write.settled
    // The server's row has the values that were shown: it is the same object.
    expect(list.getSnapshot().rows).toBe(shown)
    expect(seen).toEqual(['abcx', 'xAbc'])
  })

  // Shows L13.
  it('goes without a trace when it is refused, and the newest row of the server shows', async () => {
    const { backend, client, titles, arrive, seen } = await open()
    const write = client.mutate(edit({ id: 1, title: 'x' }))
    client.mutate(edit({ id: 2, title: 'y' })).settled.catch(() => {})
    backend.commit(() => backend.rows.set(1, { id: 1, org: 1, pos: 10, title: 'B' }))
    await arrive()
    expect(titles()).toBe('axyd')
    backend.execute({ refuse: { status: 403, code: 'MUTATION_REFUSED', detail: 'no title', reason: 'TITLE_EMPTY' } })
    await arrive()
    await expect(write.accepted).rejects.toMatchObject({ code: 'MUTATION_REFUSED', reason: 'TITLE_EMPTY' })
    expect(titles()).toBe('aByd')
    expect(seen).toEqual(['axcd', 'axyd', 'aByd'])
  })

  // Shows L18.
  it('a prediction that throws, or gives something else each time, is reported by name and does not stop the write', async () => {
    const { backend, client, titles, arrive } = await open()
    const broken = defineMutation<{ id: number }>('broken', { local: (tx, { id }) => Object.assign(tx.get('task', id) as object, { title: 'x' }) })
    const growing = defineMutation<{ id: number }>('growing', { local: (tx, { id }) => tx.update<Task>('task', id, ({ title }) => ({ title: `${title}!` })) })
    const timed = defineMutation<{ id: number }>('timed', { local: (tx, { id }) => tx.update('task', id, { pos: Date.now() }) })
    const writes = [broken, growing, timed].map((define) => client.mutate(define({ id: 1 })))
    expect(warned.mock.calls.map((call: unknown[]) => call[0])).toEqual([
      expect.stringMatching(/update of broken throws/),
      expect.stringMatching(/update of growing gives something else/),
      expect.stringMatching(/update of timed calls Date.now.*tx.now/),
    ])
    expect(titles()).toBe('acdb!')
    for (const { accepted } of writes) {
      await settle()
      backend.execute()
      await arrive()
      await accepted
    }
    expect(titles()).toBe('abcd')
  })

  // Shows L19.
  it('is gone with its user, before anything of the next one shows', async () => {
    const { backend, client, world, titles, socket, seen } = await open()
    const write = client.mutate(edit({ id: 1, title: 'x' }))
    await settle()
    socket.reply({ type: 'unsubscribed', sid: '1', code: 'SOCKET_UNAUTHENTICATED' })
    expect(client.signOut()).toBe(1)
    expect([titles(), seen.at(-1)]).toEqual(['', ''])
    await expect(write.accepted).rejects.toMatchObject({ code: 'SIGNED_OUT' })
    client.signIn()
    await settle()
    backend.connected(await world.accept({ actor: 'bob' }))
    while (backend.feed.length) backend.feed.shift()?.()
    await settle()
    expect(titles()).toBe('abcd')
    expect(backend.requests).toHaveLength(1)
  })

  // Shows L35.
  it('goes to an endpoint of the application in the same way', async () => {
    const { client, backend, titles, arrive } = await open()
    const keys: string[] = []
    let answer!: (response: Response) => void
    const own = defineMutation<{ id: number; title: string }>('own', {
      local: (tx, { id, title }) => tx.update('task', id, { title }),
      once: false,
      send(_, { key }) {
        keys.push(key)
        return new Promise<Response>((resolve) => (answer = resolve))
      },
    })
    const write = client.mutate(own({ id: 0, title: 'x' }))
    await settle()
    answer(new Response('<h1>Bad gateway</h1>', { status: 502 }))
    await vi.advanceTimersByTimeAsync(100)
    expect(titles()).toBe('xbcd')
    // It answers after its commit, and the frame comes later.
    backend.commit(() => backend.rows.set(0, { id: 0, org: 1, pos: 0, title: 'x' }))
    answer(new Response(null, { status: 204 }))
    await write.accepted
    expect(titles()).toBe('xbcd')
    await arrive()
    await write.settled
    expect([titles(), keys.length, new Set(keys).size, backend.requests]).toEqual(['xbcd', 2, 1, []])

    const refused = client.mutate(own({ id: 0, title: 'y' }))
    await settle()
    answer(Response.json({ message: 'no' }, { status: 422 }))
    await expect(refused.accepted).rejects.toMatchObject({ code: 'MUTATION_REFUSED', cause: expect.stringContaining('no') })
    expect(titles()).toBe('xbcd')
  })

  it('may have any characters in its name', async () => {
    const backend = new Backend()
    new World().client.mutate(defineMutation<{ id?: number }>('50% off/new?')())
    await settle()
    expect(backend.requests[0]?.path).toBe('/v1/mutations/50%25%20off%2Fnew%3F')
    backend.requests[0]?.answer(successResponse(null))
  })

  // Shows L23.
  it.each([
    ['with an outbox', true],
    ['as one request', false],
  ])('waits for a server that knows no writes yet, %s', async (_, kept) => {
    const backend = new Backend()
    const world = new World({ heartbeatMs: 1e9, ...(kept && { local: local({ storage: new Map() as never }) }) })
    const { client } = world
    onTestFinished(client.close)
    await world.connect()
    world.socket.answersHeartbeats = true
    const write = client.mutate(edit({ id: 1, title: 'x' }))
    for (const [status, code] of [[404, 'NOT_FOUND'], [405, 'METHOD_NOT_ALLOWED']] as const) {
      await nextRequest(backend)
      backend.requests.shift()?.answer(problemResponse(status, { code }))
    }
    await nextRequest(backend)
    expect(backend.requests).toHaveLength(1)
    backend.requests.shift()?.answer(kept ? Response.json({ results: [{ result: 7 }] }) : successResponse(7))
    expect(await write.accepted).toBe(7)

    // An endpoint of the application has its own reasons.
    const own = defineMutation('own', { once: false, send: async () => Response.json({ code: 'NOT_FOUND' }, { status: 404 }) })
    await expect(client.mutate(own({})).accepted).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  // Shows L20 and L25.
  it('counts as sent only when the server was within reach, so it may wait for months', async () => {
    const { backend, page } = device()
    const { world, end } = page('ann')
    const socket = await world.connect({ actor: 'ann' })
    const bodies = () => backend.requests.map(({ body }) => body.mutations)
    // There is no network, which the connection does not know at first.
    vi.stubGlobal('navigator', { onLine: false })
    world.client.mutate(edit({ id: 0, title: 'from the field' }))
    for (let i = 0; i < 20; i++) {
      await vi.advanceTimersByTimeAsync(5000)
      if (i === 5) socket.end(1006)
      expect(bodies().flat()).toEqual([])
      backend.requests.shift()?.fail(new TypeError('Failed to fetch'))
    }
    end()
    vi.stubGlobal('navigator', {})
    vi.setSystemTime(Date.now() + 90 * 86_400_000)

    const next = page('ann').world
    const last = await next.connect({ actor: 'ann' })
    await settle()
    expect(bodies()).toEqual([[{ key: expect.any(String), name: 'edit', input: { id: 0, title: 'from the field' } }]])
    backend.requests.shift()?.fail(new TypeError('Failed to fetch'))

    // Requests come through, the connection does not.
    last.end(1006)
    await vi.advanceTimersByTimeAsync(5000)
    expect(bodies()).toEqual([[]])
    backend.execute()
    backend.answers.shift()?.()
    await settle()
    expect(bodies()).toMatchObject([[{ name: 'edit', sentAgoMs: expect.any(Number) }]])
  })

  // Shows L20.
  it('is sent by the next page of its user, also where nothing else needs a connection', async () => {
    const { backend, page } = device()
    const first = page('ann')
    await first.world.connect({ actor: 'ann' })
    first.world.client.mutate(edit({ id: 0, title: 'left' }))
    await settle()
    first.end()
    const { world } = page('ann')
    await settle()
    await world.accept({ actor: 'ann' })
    expect(backend.requests.map(({ body }) => body.mutations)).toMatchObject([[{ input: { title: 'left' } }]])
  })

  it('may have a text that begins as the keys of new records do', async () => {
    const { client, backend, titles, arrive } = await open()
    const write = client.mutate(edit({ id: 1, title: 'temporary: closed' }))
    await settle()
    expect(backend.requests[0]?.body.mutations).toMatchObject([{ input: { id: 1, title: 'temporary: closed' } }])
    backend.execute()
    await arrive()
    await write.settled
    expect(titles()).toBe('atemporary: closedcd')
  })

  // Shows L41.
  it('a record that the database numbers can be changed before that, and keeps its place on the page', async () => {
    const { client, backend, list, titles, arrive } = await open()
    const id = local.temporary()
    const last = () => list.getSnapshot().rows.at(-1) as Task & Columns
    client.mutate(add({ id, title: 'e' }))
    client.mutate(edit({ id, title: 'f' }))
    expect([titles(), local.keyOf(last())]).toEqual(['abcdf', id])
    await settle()
    expect(backend.requests[0]?.body.mutations).toMatchObject([{ name: 'add', input: { title: 'e' } }])
    expect(backend.requests[0]?.body.mutations[0]?.input).not.toHaveProperty('id')
    backend.execute()
    // The frame comes before the answer: the row is not there twice.
    while (backend.feed.length) backend.feed.shift()?.()
    expect(titles()).toBe('abcdf')
    await arrive()
    expect([titles(), last().id, local.keyOf(last())]).toEqual(['abcdf', 57, id])
    expect(backend.requests[0]?.body.mutations).toMatchObject([{ name: 'edit', input: { id: 57, title: 'f' } }])
    backend.execute()
    await arrive()
    expect([titles(), backend.rows.get(57)?.title, local.keyOf(last())]).toEqual(['abcdf', 'f', id])
    // A component may still know the first key.
    client.mutate(edit({ id, title: 'g' }))
    expect(titles()).toBe('abcdg')
    expect(JSON.stringify(backend.requests)).not.toContain('temporary')
  })

  // Shows S37.
  it('a record that the database numbers can be changed twice before that, in no conflict', async () => {
    const { client, backend, arrive } = await open()
    const retitle = defineMutation<{ id: string; title: string }>('edit', { conflict: 'server-wins', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const id = local.temporary()
    client.mutate(add({ id, title: 'e' }))
    for (const title of ['f', 'g']) client.mutate(retitle({ id, title }))
    for (let i = 0; i < 3; i++) {
      await settle()
      backend.execute()
      await arrive()
    }
    expect([backend.rows.get(57)?.title, backend.conflicts]).toEqual(['g', 0])
  })

  it('a new record has what the database gives it, as far as that is known', async () => {
    const { client, backend, local, titles, arrive } = await open()
    vi.setSystemTime(Date.UTC(2026, 0, 2, 3, 4, 5))
    const made = { at: '$now', day: '$now.date', zoneless: '$now.local', text: '$now.sql', ms: '$now.ms', s: '$now.s' }
    const own = defineMutation<{ id: number; org?: number; pos?: number; title: string }>('add', { write: { of: 'task', key: ['id'], insert: { id: '$id', org: '$org', pos: '$pos', title: '$title' }, defaults: { org: 1, pos: 15, note: null, price: '$$5', ...made } } })
    client.mutate(own({ id: 57, pos: 5, title: 'x' }))
    expect(titles()).toBe('axbcd')
    const times = { at: '2026-01-02T03:04:05.000Z', day: '2026-01-02', zoneless: '2026-01-02T03:04:05.000', text: '2026-01-02 03:04:05', ms: Date.now(), s: Date.now() / 1000 }
    expect(local._store._get('task', 57)).toEqual({ id: 57, org: 1, pos: 5, title: 'x', note: null, price: '$5', ...times })
    // What the database has made of it counts more.
    backend.commit(() => backend.rows.set(58, { id: 58, org: 1, pos: 50, title: 'z' }))
    await arrive()
    client.mutate(own({ id: 58, title: 'y' }))
    expect(titles()).toBe('axbcdy')
  })

  it('a record whose key the page leaves out gets one of the database', async () => {
    const { client, backend, titles, arrive } = await open()
    const own = defineMutation<{ id?: number; title: string }>('add', { write: { of: 'task', key: ['id'], insert: { id: '$id', org: 1, pos: 50, title: '$title' } } })
    client.mutate(own({ title: 'x' }))
    expect(titles()).toBe('abcdx')
    await settle()
    expect(backend.requests[0]?.body.mutations[0]?.input).toEqual({ title: 'x' })
    backend.execute()
    await arrive()
    expect(titles()).toBe('abcdx')
  })

  it('a list that belongs to a record without a key loads until the record has one', async () => {
    const { client, backend, arrive } = await open()
    const id = local.temporary()
    const own = client.query(tasks({ org: id as never }))
    own.subscribe(() => {})
    client.mutate(add({ id, title: 'e' }))
    await arrive()
    expect([own.getSnapshot().status, backend.requests.length]).toEqual(['loading', 1])
    backend.rows.set(99, { id: 99, org: 57, pos: 1, title: 'of the new one' })
    backend.execute()
    await arrive()
    expect(own.getSnapshot()).toMatchObject({ status: 'live', rows: [{ id: 99 }] })
  })

  it('a new record to which the database gives another key than the page is there once', async () => {
    const { client, backend, titles, arrive } = await open()
    client.mutate(add({ id: '56', title: 'e' }))
    await settle()
    backend.execute()
    backend.answers.shift()?.()
    await settle()
    expect(titles()).toBe('abcde')
    await arrive()
    expect(titles()).toBe('abcde')
  })

  it('a record whose number was in an answer that got lost is named by the repetition', async () => {
    const { client, backend, titles, arrive } = await open()
    const id = local.temporary()
    client.mutate(add({ id, title: 'e' }))
    client.mutate(edit({ id, title: 'f' }))
    await settle()
    backend.execute({ lose: true })
    await arrive()
    await nextRequest(backend)
    backend.execute()
    await arrive()
    expect(backend.requests[0]?.body.mutations).toMatchObject([{ name: 'edit', input: { id: 57, title: 'f' } }])
    backend.execute()
    await arrive()
    expect([titles(), backend.rows.get(57)?.title]).toEqual(['abcdf', 'f'])
  })

  // Shows L17.
  it('shows at once with what the server takes from its user', async () => {
    const { client, world, socket, local } = await open()
    const own = defineMutation<{ id: number }>('own', { write: { of: 'task', key: ['id'], insert: { id: '$id', owner: '$actor.id', team: '$actor.team', role: '$actor.role' } } })
    client.mutate(own({ id: 8 }))
    expect(local._store._get('task', 8)).toEqual({ id: 8, owner: null, team: 'red' })
    socket.end(1006)
    await world.reconnect({ actor: 'ann' })
    client.mutate(own({ id: 9 }))
    expect(local._store._get('task', 9)).toMatchObject({ id: 9, owner: 'ann' })
  })

  // Shows L42.
  it('a time that the database sets is predicted by the clock of the server', async () => {
    const { client, backend, arrive } = await open()
    let now = ''
    const stamp = defineMutation('stamp', { local: (tx) => void (now = tx.now) })
    client.mutate(stamp({}))
    await settle()
    const served = Date.now() + 3_600_000
    backend.requests.shift()?.answer(Response.json({ results: [{ result: null, now: served }] }))
    await arrive()
    client.mutate(stamp({}))
    expect(Math.abs(Date.parse(now) - served)).toBeLessThan(1000)
    const first = now
    await vi.advanceTimersByTimeAsync(5000)
    client.mutate(edit({ id: 1, title: 'x' }))
    expect(now).toBe(first)
  })

  // Shows S09.
  it('records that come on a channel are there, but a row of a list counts more', async () => {
    const { client, socket, arrive } = await open()
    client.channel('news').on('message', () => {})
    await arrive()
    socket.reply({ type: 'subscribed', sid: '2', channel: 'news' })
    const record = (id: number) => (client as never as { _context: { plugin: { _record(ref: object): { getSnapshot(): { row: unknown } } } } })._context.plugin._record({ of: 'task', id }).getSnapshot().row
    socket.reply({ type: 'message', channel: 'news', id: 'm', data: { records: [{ of: 'task', id: 9, row: { id: 9, title: 'z' } }, { of: 'task', id: 1, row: { id: 1, title: 'old' } }, null, { of: 4 }] } })
    expect([record(9), record(1)]).toEqual([{ id: 9, title: 'z' }, { id: 1, org: 1, pos: 10, title: 'b' }])
  })

  it('can be taken back before it is sent, and ends with the one that takes its place', async () => {
    const { client, backend, titles, arrive } = await open()
    const type = defineMutation<{ id: number; title: string }>('edit', { merge: 'last', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const first = client.mutate(edit({ id: 0, title: 'x' }))
    const second = client.mutate(edit({ id: 0, title: 'y' }))
    await settle()
    expect([await first.cancel(), await second.cancel(), titles()]).toEqual([false, true, 'xbcd'])
    await expect(second.accepted).rejects.toMatchObject({ code: 'CANCELLED' })
    const typed = ['1', '2', '3'].map((title) => client.mutate(type({ id: 1, title })).settled)
    expect(titles()).toBe('x3cd')
    for (let i = 0; i < 2; i++) {
      backend.execute()
      await arrive()
    }
    await Promise.all([first.settled, ...typed])
    expect([titles(), backend.requests]).toEqual(['x3cd', []])
    // Those that have become one are taken back together, whichever is asked.
    client.mutate(edit({ id: 0, title: 'z' }))
    const both = ['4', '5', '6'].map((title) => client.mutate(type({ id: 1, title })))
    const ends = Promise.allSettled(both.map(({ accepted }) => accepted))
    await settle()
    expect(await both[0]?.cancel()).toBe(true)
    expect(await ends).toMatchObject(Array(3).fill({ status: 'rejected' }))
    // So are a new record and what was written to it.
    const made = client.mutate(add({ id: 'n', title: 'n' }))
    const changed = client.mutate(edit({ id: 'n', title: 'm' })).accepted.catch(({ code }) => code)
    expect([titles(), await made.cancel(), await changed, titles()]).toEqual(['z3cdm', true, 'CANCELLED', 'z3cd'])
  })

  it('may take the place of very many others, as when somebody types for an hour without a network', async () => {
    const { client, backend, arrive } = await open()
    const type = defineMutation<Named>('edit', { merge: 'last' })
    client.mutate(edit({ id: 0, title: 'sent' }))
    const count = sized(1200, 10_000)
    const writes = Array.from({ length: count }, (_, i) => client.mutate(type({ id: 0, title: `${i}` })))
    for (let i = 0; i < 2; i++) {
      await settle()
      backend.execute()
      await arrive()
    }
    await Promise.all(writes.map(({ settled }) => settled))
    expect(backend.rows.get(0)?.title).toBe(`${count - 1}`)
  })

  it('takes no write along to a record that was there before, but all that need the key of a new one', async () => {
    const { client, backend, titles, arrive } = await open()
    const put = defineMutation<Named>('put', { local: (tx, { id, title }) => tx.insert('task', id, { title }) })
    const retitle = defineMutation<Named>('edit', { conflict: 'server-wins', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const addCard = defineMutation<{ id: string; list: string }>('add card', { local: (tx, { id, list }) => tx.insert('card', id, { list }) })
    client.mutate(edit({ id: 0, title: 'x' }))
    await settle()
    client.mutate(put({ id: 1, title: '' })).settled.catch(() => {})
    const taken = client.mutate(put({ id: 1, title: 'y' }))
    taken.settled.catch(() => {})
    client.mutate(retitle({ id: 1, title: 'z' }))
    const list = local.temporary()
    const made = client.mutate(add({ id: list, title: 'e' }))
    const ends = Promise.allSettled([made, client.mutate(addCard({ id: 'c', list })), client.mutate(edit({ id: 3, title: list }))].map(({ settled }) => settled))
    expect([await taken.cancel(), await made.cancel(), titles()]).toEqual([true, true, 'xzcd'])
    expect(await ends).toMatchObject(Array(3).fill({ reason: { code: 'CANCELLED' } }))
    backend.execute()
    await arrive()
    backend.execute({ refuse: { status: 403, code: 'MUTATION_REFUSED', detail: 'no title' } })
    await arrive()
    expect(backend.requests[0]?.body.mutations).toMatchObject([{ input: { title: 'z' }, before: { title: 'b' } }])
  })

  it('ends when another tab takes it back, also while this one takes back something that was sent', async () => {
    let box!: ReturnType<typeof memoryOutbox>
    let slow: Promise<unknown> | undefined
    const { client, local: page } = await open({}, undefined, (options) => {
      box = memoryOutbox(options)
      return { ...box, cancel: (key) => (slow as Promise<unknown>).then(() => box.cancel(key)) }
    })
    const first = client.mutate(edit({ id: 0, title: 'x' }))
    const end = client.mutate(edit({ id: 1, title: 'y' })).settled.catch(({ code }) => code)
    await settle()
    let go = () => {}
    slow = new Promise<void>((resolve) => (go = resolve))
    const taken = first.cancel()
    await box.cancel(page._outbox.getSnapshot().pending[1]?.key as string)
    go()
    expect([await taken, await Promise.race([end, settle()])]).toEqual([false, 'CANCELLED'])
  })

  it('is undone, the last first: one that was not sent never was, and no one takes back what others have done', async () => {
    const retitle = defineMutation<{ id: number; title?: string }>('edit', {
      local: (tx, { id, ...change }) => tx.update('task', id, change),
      undo: ({ id }, { title }) => ['edit', { id, title }],
    })
    const remove = defineMutation<{ id: number }>('remove', { local: (tx, { id }) => tx.delete('task', id), undo: (_, row) => ['put', row] })
    const put = defineMutation<Task>('put', { local: (tx, row) => tx.insert('task', row.id, { ...row }) })
    const client = new World({ local: local({ mutations: [put] }) }).client
    await expect(local.undo(client)).resolves.toBe(false)

    const { backend, titles, arrive, local: page } = await open({ mutations: [put] })
    backend.changes['remove'] = (rows, { id }) => void rows.delete(id as number)
    backend.changes['put'] = (rows, row) => void rows.set(row['id'] as number, row as unknown as Task)
    const done = async () => {
      for (await settle(); backend.requests.length; ) {
        backend.execute()
        await arrive()
      }
    }
    for (const title of ['x', 'y']) page.mutate(retitle({ id: 0, title }))
    page.mutate(remove({ id: 1 }))
    await settle()
    expect([titles(), await page._undo(), titles()]).toEqual(['ycd', true, 'ybcd'])
    await done()
    expect([await page._undo(), titles()]).toEqual([true, 'xbcd'])
    await done()
    expect([await page._undo(), titles()]).toEqual([true, 'abcd'])
    await done()
    expect([await page._undo(), titles(), backend.rows.get(0)?.title]).toEqual([false, 'abcd', 'a'])

    page.mutate(remove({ id: 2 }))
    await done()
    expect([titles(), await page._undo(), titles()]).toEqual(['abd', true, 'abcd'])
    await done()
    page.mutate(retitle({ id: 3, title: 'mine' }))
    await done()
    backend.commit(() => backend.rows.set(3, { id: 3, org: 1, pos: 30, title: 'theirs' }))
    await arrive()
    expect([await page._undo(), titles(), backend.requests]).toEqual([false, 'abctheirs', []])
  })

  it('is undone without a word of its mutation if it is a declared update, or was not sent', async () => {
    const { backend, titles, arrive, client, local: page } = await open()
    const of = { of: 'task', key: ['id'] }
    const finish = defineMutation<{ id: number; name?: string }>('finish', { write: { ...of, update: { title: '$name', pos: 10 } } })
    const retitle = defineMutation<{ id: number; name?: string }>('edit', { write: { ...of, update: { title: '$name', pos: '$pos' } } })
    const make = defineMutation<{ title: string }>('add', { write: { ...of, insert: { title: '$title', org: 1, pos: 50 } } })
    client.mutate(retitle({ id: 0, name: 'x' }))
    client.mutate(make({ title: 'y' }))
    client.mutate(make({ title: 'z' }))
    await settle()
    expect([titles(), await page._undo(), titles()]).toEqual(['xbcdyz', true, 'xbcdy'])
    backend.changes['edit'] = (rows, { id, name }) => void rows.set(id as number, { ...(rows.get(id as number) as Task), title: name as string })
    for (let i = 0; i < 3; i++) {
      backend.execute()
      await arrive()
    }
    // What cannot be taken back any more does not stand before what can.
    expect([await page._undo(), titles()]).toEqual([true, 'abcdy'])
    expect(backend.requests[0]?.body.mutations[0]).toMatchObject({ name: 'edit', input: { id: 0, name: 'a' } })
    backend.execute()
    await arrive()
    expect(await page._undo()).toBe(false)
    client.mutate(finish({ id: 1, name: 'w' }))
    await settle()
    expect([await page._undo(), titles()]).toEqual([false, 'awcdy'])
    // What the server sets itself it sets again.
    const stamp = defineMutation<{ id: number; name?: string }>('stamp', { write: { ...of, update: { title: '$name', pos: '$now.ms' } } })
    backend.changes['stamp'] = (rows, { id, name }) => void rows.set(id as number, { id: id as number, org: 1, pos: Date.now(), title: name as string })
    client.mutate(stamp({ id: 2, name: 'v' }))
    for (let i = 0; i < 2; i++) {
      await settle()
      backend.execute()
      await arrive()
    }
    expect([await page._undo(), backend.requests[0]?.body.mutations[0]?.input]).toEqual([true, { id: 2, name: 'c' }])
  })

  it('is undone twice at once, though the database writes values in its own form', async () => {
    const { backend, titles, arrive, client, local: page } = await open()
    const retitle = defineMutation<{ id: number; name: string }>('edit', { write: { of: 'task', key: ['id'], update: { title: '$name' } } })
    backend.changes['edit'] = (rows, { id, name }) => void rows.set(id as number, { ...(rows.get(id as number) as Task), title: `${name as string}.` })
    for (const name of ['x', 'y']) client.mutate(retitle({ id: 1, name }))
    for (await settle(); backend.requests.length; ) {
      backend.execute()
      await arrive()
    }
    expect(titles()).toBe('ay.cd')
    expect([await page._undo(), await page._undo(), titles()]).toEqual([true, true, 'abcd'])
  })

  // Shows S37.
  it('is not undone if it met what somebody else had written: it has changed nothing', async () => {
    const { backend, titles, arrive, client, local: page } = await open()
    const retitle = defineMutation<{ id: number; name: string }>('edit', { conflict: 'server-wins', write: { of: 'task', key: ['id'], update: { title: '$name' } } })
    client.mutate(retitle({ id: 1, name: 'm' }))
    await settle()
    const theirs = { id: 1, org: 1, pos: 10, title: 't' }
    backend.commit(() => backend.rows.set(1, theirs))
    backend.execute({ refuse: { status: 409, code: 'CONFLICT', record: { of: 'task', id: 1, row: theirs } } })
    await arrive()
    expect([await page._undo(), titles(), backend.requests]).toEqual([false, 'atcd', []])
  })

  // Shows S37.
  it.each([
    ['the server wins', 'server-wins' as const, undefined, 'atcd'],
    ['the page makes another write of both', { merge: ({ id, title }: Named, row: Columns, before: Columns) => ({ id, title: `${title}${row['title']}${before['title']}` }) }, 'mtb', 'amtbcd'],
  ])('when somebody else has changed the same, %s', async (_, conflict, sent, after) => {
    const { client, backend, titles, arrive } = await open()
    const define = defineMutation<Named>('edit', { conflict, local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const write = client.mutate(define({ id: 1, title: 'm' }))
    expect(titles()).toBe('amcd')
    await settle()
    expect(backend.requests[0]?.body.mutations[0]?.before).toEqual({ title: 'b' })
    const theirs = { id: 1, org: 1, pos: 10, title: 't' }
    backend.commit(() => backend.rows.set(1, theirs))
    backend.execute({ refuse: { status: 409, code: 'CONFLICT', record: { of: 'task', id: 1, row: theirs } } })
    await arrive()
    const outcome = write.accepted.then(() => 'saved', ({ code }) => code)
    const next = backend.requests[0]?.body.mutations[0]
    expect([next?.input['title'], next?.before]).toEqual([sent, sent && { title: 't' }])
    if (sent) backend.execute()
    await arrive()
    expect([titles(), await outcome]).toEqual([after, sent ? 'saved' : 'CONFLICT'])
  })

  // Shows S37.
  it('is merged three times, then refused', async () => {
    const { client, backend, arrive } = await open()
    const define = defineMutation<Named>('edit', { conflict: { merge: (mine) => mine }, local: (tx, { id, title }) => tx.update('task', id, { title }) })
    client.mutate(define({ id: 1, title: 'm' }))
    for (let i = 0; i < 4; i++) {
      await settle()
      expect([backend.requests.length, local.outbox(client).getSnapshot().failed]).toEqual([1, []])
      backend.execute({ refuse: { status: 409, code: 'CONFLICT', record: { of: 'task', id: 1, row: { id: 1, org: 1, pos: 10, title: `t${i}` } } } })
      await arrive()
    }
    expect(local.outbox(client).getSnapshot().failed).toMatchObject([{ error: { code: 'CONFLICT' } }])
  })

  // Shows S37.
  it('does not overwrite what somebody else has written because another write of the user has met it', async () => {
    const { client, backend, titles, arrive } = await open()
    const define = defineMutation<Named>('edit', { conflict: 'server-wins', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const theirs = { id: 1, org: 1, pos: 10, title: 't' }
    const refuse = { status: 409, code: 'CONFLICT', record: { of: 'task', id: 1, row: theirs } }
    client.mutate(define({ id: 1, title: 'm' }))
    client.mutate(define({ id: 1, title: 'n' }))
    await settle()
    backend.commit(() => backend.rows.set(1, theirs))
    backend.execute({ refuse })
    await arrive()
    expect(backend.requests[0]?.body.mutations[0]).toMatchObject({ input: { title: 'n' }, before: { title: 'b' } })
    backend.execute({ refuse })
    await arrive()
    expect(titles()).toBe('atcd')
  })

  it('is refused if the page cannot merge it, and holds up no other', async () => {
    const reported = vi.fn()
    vi.stubGlobal('reportError', reported)
    const { client, backend, arrive } = await open()
    const merge = () => {
      throw new Error('no title')
    }
    const define = defineMutation<Named>('edit', { conflict: { merge }, local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const write = expect(client.mutate(define({ id: 1, title: 'm' })).accepted).rejects.toMatchObject({ code: 'CONFLICT' })
    client.mutate(edit({ id: 2, title: 'n' }))
    await settle()
    backend.commit(() => backend.rows.set(1, { id: 1, org: 1, pos: 10, title: 't' }))
    backend.execute()
    await arrive()
    await write
    expect(reported).toHaveBeenCalledOnce()
    expect(backend.requests[0]?.body.mutations).toMatchObject([{ input: { title: 'n' } }])
  })

  // Shows S37.
  it('is in no conflict with what the same user has written in another tab at the same time', async () => {
    let box!: ReturnType<typeof memoryOutbox>
    const { client, backend, arrive } = await open({}, undefined, (options) => (box = memoryOutbox(options)))
    const define = defineMutation<Named>('edit', { conflict: 'server-wins', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    client.mutate(define({ id: 1, title: 'm' }))
    box.add({ name: 'edit', input: { id: 1, title: 'n' }, needs: ['task:1'], before: { title: 'b' } })
    await settle()
    backend.execute()
    await arrive()
    expect(backend.requests[0]?.body.mutations[0]).toMatchObject({ input: { title: 'n' }, before: { title: 'm' } })
  })

  // Shows S37.
  it('is in no conflict if an earlier write of the user was refused, taken back or met one in another column', async () => {
    const { client, backend, arrive } = await open()
    const define = defineMutation<{ id: number; title?: string; pos?: number }>('edit', { conflict: 'server-wins', local: (tx, { id, ...change }) => tx.update('task', id, change) })
    const sent = () => backend.requests[0]?.body.mutations[0]
    client.mutate(define({ id: 1, title: '' })).settled.catch(() => {})
    const second = client.mutate(define({ id: 1, title: 'm' }))
    second.settled.catch(() => {})
    client.mutate(define({ id: 1, title: 'n', pos: 5 }))
    client.mutate(define({ id: 1, pos: 7 }))
    await settle()
    expect(await second.cancel()).toBe(true)
    backend.execute({ refuse: { status: 403, code: 'MUTATION_REFUSED', detail: 'no title' } })
    await arrive()
    expect(sent()).toMatchObject({ input: { title: 'n' }, before: { title: 'b', pos: 10 } })
    const theirs = { id: 1, org: 1, pos: 10, title: 't' }
    backend.commit(() => backend.rows.set(1, theirs))
    backend.execute({ refuse: { status: 409, code: 'CONFLICT', record: { of: 'task', id: 1, row: theirs } } })
    await arrive()
    expect(sent()).toMatchObject({ input: { pos: 7 }, before: { pos: 10 } })
  })

  // Shows S37.
  it('is in no conflict with a value that the same user has set back meanwhile, or that is no text', async () => {
    let box!: ReturnType<typeof memoryOutbox>
    const { client, backend, arrive } = await open({}, undefined, (options) => (box = memoryOutbox(options)))
    const define = defineMutation<{ id: number; title: unknown }>('edit', { conflict: 'server-wins', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    const next = async () => {
      await settle()
      backend.execute()
      await arrive()
      return backend.requests[0]?.body.mutations[0]?.before
    }
    client.mutate(define({ id: 1, title: 'm' }))
    client.mutate(edit({ id: 1, title: 'b' }))
    client.mutate(define({ id: 1, title: ['m'] }))
    box.add({ name: 'edit', input: { id: 1, title: ['n'] }, needs: ['task:1'], before: { title: ['m'] } })
    expect([await next(), await next(), await next()]).toEqual([undefined, { title: 'b' }, { title: ['m'] }])
    client.mutate(define({ id: 1, title: ['o'] }))
    box.add({ name: 'edit', input: { id: 1, title: ['p'] }, needs: ['task:1'], before: { title: ['n'] } })
    expect([await next(), await next()]).toEqual([{ title: ['n'] }, { title: ['o'] }])
  })

  // Shows S37.
  it('is compared with the value that the same user sent before, when the answer to that was lost', async () => {
    const { client, backend, arrive } = await open()
    const define = defineMutation<{ id: number; title?: string; pos?: number }>('edit', { conflict: 'server-wins', local: (tx, { id, ...change }) => tx.update('task', id, change) })
    client.mutate(define({ id: 1, title: '1.5' }))
    await settle()
    client.mutate(define({ id: 1, title: '1.6', pos: 11 }))
    client.mutate(define({ id: 2, title: '1.7' }))
    backend.execute({ lose: true })
    await arrive()
    await vi.advanceTimersByTimeAsync(1000)
    backend.execute()
    await arrive()
    expect(backend.requests[0]?.body.mutations).toEqual([{ key: expect.any(String), name: 'edit', input: { id: 1, title: '1.6', pos: 11 }, before: { title: '1.5', pos: 10 } }])
    backend.execute()
    await arrive()
    expect(backend.requests[0]?.body.mutations[0]?.before).toEqual({ title: 'c' })
  })

  // Shows S37.
  it('is in no conflict with what the same user wrote before, however slow the disk is', async () => {
    const { backend, page, storage } = device()
    backend.rows.set(1, { id: 1, org: 1, pos: 10, title: 'a' })
    backend.changes['edit'] = (rows, { title }) => void rows.set(1, { id: 1, org: 1, pos: 10, title: `${title as string}0` })
    const define = defineMutation<Named>('edit', { conflict: 'server-wins', local: (tx, { id, title }) => tx.update('task', id, { title }) })
    let disk = Promise.resolve()
    const { world } = page('ann', { storage: { ...storage, keys: () => disk.then(storage.keys) } })
    world.client.query(tasks({ org: 1 })).subscribe(() => {})
    backend.connected(await world.connect({ actor: 'ann' }))
    const arrive = async () => {
      for (let i = 0; i < 5; i++) {
        await settle()
        backend.hear()
        while (backend.feed.length) backend.feed.shift()?.()
        backend.answers.shift()?.()
      }
    }
    await arrive()
    const first = world.client.mutate(define({ id: 1, title: '1.5' }))
    world.client.mutate(define({ id: 1, title: '1.6' }))
    await arrive()
    backend.execute()
    let go = () => {}
    disk = new Promise((resolve) => (go = resolve))
    await arrive()
    await first.settled
    go()
    await arrive()
    expect(backend.requests[0]?.body.mutations[0]).toMatchObject({ input: { title: '1.6' }, before: { title: '1.50' } })
  })

  // Shows L33.
  it('of an older page is understood by its earlier name, or by what the new page makes of it', async () => {
    const old = (options: Parameters<typeof memoryOutbox>[0]) => {
      const box = memoryOutbox(options)
      for (const [name, input] of [['rename', { id: 0, title: 'x' }], ['retitle', { number: 1, to: 'y' }], ['gone', {}]] as const) box.add({ name, input })
      return box
    }
    const now = defineMutation<{ id: number; title: string }>('edit', { aliases: ['rename'], local: (tx, { id, title }) => tx.update('task', id, { title }) })
    // It does not understand all that it gets.
    vi.stubGlobal('reportError', () => {})
    const upgrade = (_: string, input: unknown) => {
      const { number, to } = input as { number: number; to: string }
      return now({ id: number, title: to.trim() })
    }
    const { backend, titles, arrive } = await open({ mutations: [now], upgrade }, undefined, old)
    expect(titles()).toBe('xycd')
    const sent = []
    while (backend.requests.length) {
      sent.push(...(backend.requests[0]?.body.mutations ?? []).map(({ name, input }) => [name, input]))
      backend.execute()
      await arrive()
    }
    expect(sent).toEqual([['edit', { id: 0, title: 'x' }], ['edit', { id: 1, title: 'y' }], ['gone', {}]])
    expect(titles()).toBe('xycd')
  })

  // Shows L01 and L33.
  it('is repeated as it was when its answer is lost, whatever a newer page makes of it', async () => {
    const { backend, page } = device()
    const upgrade = (name: string, input: unknown) => (name === 'touch' ? edit({ id: (input as Named).id, title: 'touched' }) : undefined)
    const sent = () => backend.requests.flatMap(({ body }) => body.mutations.map(({ key, name, input }) => [key.split('/')[1], name, input]))
    const touch = defineMutation<{ id: number }>('touch')
    const old = page('ann')
    await old.world.connect({ actor: 'ann' })
    old.world.client.mutate(touch({ id: 1 }))
    await settle()
    old.world.client.mutate(touch({ id: 2 }))
    backend.execute({ lose: true })
    backend.answers.shift()?.()
    await settle()
    old.end()

    const { world, end } = page('ann', { upgrade })
    await world.connect({ actor: 'ann' })
    world.socket.answersHeartbeats = true
    await vi.advanceTimersByTimeAsync(5000)
    expect(sent()).toEqual([['1', 'touch', { id: 1 }]])
    // Only if the server does not know it any more, as what it is now.
    backend.requests.shift()?.answer(Response.json({ results: [{ error: { status: 404, code: 'MUTATION_UNKNOWN' } }] }))
    await vi.advanceTimersByTimeAsync(1)
    expect(sent()).toEqual([['1', 'edit', { id: 1, title: 'touched' }]])
    backend.requests.shift()?.answer(Response.json({ results: [{ result: null }] }))
    await settle()
    // The other was never sent.
    expect(sent()).toEqual([['2', 'edit', { id: 2, title: 'touched' }]])
    backend.requests.shift()?.fail(new TypeError('Failed to fetch'))
    await settle()
    end()

    const last = page('ann', { upgrade: () => touch({ id: 3 }), mutations: [] })
    await last.world.connect({ actor: 'ann' })
    await vi.advanceTimersByTimeAsync(5000)
    expect(sent()).toEqual([['2', 'edit', { id: 2, title: 'touched' }]])
    expect(last.waits().pending).toEqual(['touched'])
  })

  // Shows L28.
  it('waits until the user is known, and is sent then', async () => {
    const { backend, world } = await open({}, { org: 2 })
    const late = new World({ token: () => 'a', local: (client) => createLocal(client, {}, memoryOutbox) })
    const write = late.client.mutate(edit({ id: 0, title: 'x' }))
    const taken = late.client.mutate(edit({ id: 0, title: 'y' }))
    await settle()
    expect([await taken.cancel(), backend.requests.length, late.client.signOut({ unsent: 'keep' })]).toEqual([true, 0, 1])
    await expect(write.accepted).rejects.toMatchObject({ code: 'SIGNED_OUT' })
    late.client.signIn()
    const next = late.client.mutate(edit({ id: 0, title: 'z' }))
    await settle()
    await late.accept({ actor: 'bob' })
    expect(backend.requests.map(({ headers, body }) => [headers['Authorization'], body.mutations[0]?.input])).toEqual([['Bearer a', { id: 0, title: 'z' }]])
    backend.execute()
    backend.answers.shift()?.()
    await next.settled
    world.client.close()
  })

  // Shows L28.
  it('is refused before it shows if there is too much that waits for the user', async () => {
    new Backend()
    const { client } = new World({ token: () => 'a', local: (client) => createLocal(client, {}, memoryOutbox) })
    for (let i = 0; i < 1000; i++) client.mutate(edit({ id: i, title: 'x' })).settled.catch(() => {})
    await expect(client.mutate(edit({ id: 0, title: 'y' })).accepted).rejects.toMatchObject({ code: 'OUTBOX_FULL' })
    expect(client.signOut()).toBe(1000)
  })

  // Shows L28.
  it('is never written as the user whom the last page has seen', async () => {
    const { backend, page } = device()
    const ann = page('ann')
    await ann.world.connect({ actor: 'ann' })
    ann.end()

    const bob = page('bob')
    const write = bob.world.client.mutate(edit({ id: 0, title: 'of Bob' }))
    write.settled.catch(() => {})
    await settle()
    expect(bob.waits()).toEqual({ pending: ['of Bob'], durable: false })
    bob.end()
    const again = page('ann')
    await again.world.connect({ actor: 'ann' })
    await vi.advanceTimersByTimeAsync(60_000)
    expect(backend.requests).toEqual([])
    again.end()

    const next = page('bob')
    next.world.client.mutate(edit({ id: 0, title: 'of Bob too' }))
    await next.world.connect({ actor: 'bob' })
    await settle()
    expect(next.waits()).toEqual({ pending: ['of Bob too'], durable: true })
    expect(backend.requests.map(({ headers, body }) => [headers['Authorization'], body.mutations.map(({ input }) => input['title'])])).toEqual([['Bearer bob', ['of Bob too']]])
  })

  // Shows L28.
  it('is not written as somebody else whose token the page has got meanwhile', async () => {
    const { backend, page } = device()
    let token = 'ann'
    const { world } = page(() => token)
    const socket = await world.connect({ actor: 'ann', expiresInMs: 100_000, heartbeatMs: 1e9 })
    const plain = new World({ token: () => token })
    const first = await plain.connect({ actor: 'ann', expiresInMs: 100_000, heartbeatMs: 1e9 })
    onTestFinished(plain.client.close)
    const sent = () => backend.requests.splice(0).map(({ headers, answer }) => (answer(problemResponse(401, { code: 'SOCKET_UNAUTHENTICATED' })), headers['Authorization']))
    // Bob logs in on another page, without a word to this one, which renews its token.
    token = 'bob'
    await vi.advanceTimersByTimeAsync(95_000)
    for (const one of [socket, first]) {
      expect(one.of('auth')).toEqual([{ type: 'auth', token: 'bob' }])
      one.reply({ type: 'refused', re: 'auth', code: 'AUTH_REFRESH_REFUSED', cause: 'the token is of another actor' })
    }
    world.client.mutate(edit({ id: 0, title: 'of Ann' })).settled.catch(() => {})
    const write = expect(plain.client.mutate(edit({ id: 0, title: 'of Ann' })).accepted).rejects.toMatchObject({ code: 'SIGNED_OUT' })
    await settle()
    expect(sent()).toEqual(['Bearer ann', 'Bearer ann'])
    // Hers has expired. A request would be faster than the next connection.
    for (const one of [socket, first]) one.end(1008, 'expired')
    await vi.advanceTimersByTimeAsync(5000)
    expect(sent()).toEqual([])
    for (const one of [world, plain]) await one.accept({ actor: 'bob', heartbeatMs: 1e9 })
    await vi.advanceTimersByTimeAsync(60_000)
    await write
    expect(sent()).toEqual([])
  })

  // Shows L28.
  it('is not written as somebody else when its token is refused while the connection stands', async () => {
    const { backend, page } = device()
    let token = 'ann'
    const { world } = page(() => token)
    await world.connect({ actor: 'ann', heartbeatMs: 1e9 })
    world.client.mutate(edit({ id: 0, title: 'of Ann' })).settled.catch(() => {})
    await settle()
    token = 'bob'
    backend.requests.shift()?.answer(problemResponse(401, { code: 'SOCKET_UNAUTHENTICATED' }))
    await vi.advanceTimersByTimeAsync(5000)
    expect(backend.requests).toEqual([])
    await world.accept({ actor: 'bob', heartbeatMs: 1e9 })
    await vi.advanceTimersByTimeAsync(5000)
    expect([world.state.user, backend.requests]).toEqual(['bob', []])
  })

  it('connects again when the token of a page that needs no connection has expired', async () => {
    const backend = new Backend()
    let box!: ReturnType<typeof memoryOutbox>
    let n = 0
    const world = new World({ token: () => `t${++n}`, local: (client) => createLocal(client, {}, (options) => (box = memoryOutbox(options))) })
    const socket = await world.connect({ actor: 'ann' })
    socket.end(4001)
    expect(world.state.status).toBe('idle')
    // Another tab of the user writes.
    box.add({ name: 'edit', input: { id: 0, title: 'x' } })
    await settle()
    const sent = () => backend.requests.map(({ headers, body }) => [headers['Authorization'], body.mutations.length])
    expect(sent()).toEqual([['Bearer t1', 0]])
    backend.requests.shift()?.answer(problemResponse(401, { code: 'SOCKET_UNAUTHENTICATED' }))
    await vi.advanceTimersByTimeAsync(500)
    expect(sent()).toEqual([])
    await world.accept({ actor: 'ann' })
    expect(sent()).toEqual([['Bearer t2', 1]])
    world.client.close()
  })

  // Shows L28.
  it('as one request does not go as who signs in before its user was named', async () => {
    const backend = new Backend()
    let token = 'ann'
    const world = new World({ token: () => token })
    onTestFinished(world.client.close)
    world.client.connect()
    const write = expect(world.client.mutate(edit({ id: 0, title: 'x' })).accepted).rejects.toMatchObject({ code: 'SIGNED_OUT' })
    await settle()
    backend.requests.shift()?.fail(new TypeError('Failed to fetch'))
    token = 'bob'
    world.client.signIn()
    await vi.advanceTimersByTimeAsync(5000)
    await world.accept({ actor: 'bob' })
    await vi.advanceTimersByTimeAsync(30_000)
    expect(backend.requests).toEqual([])
    await write
  })

  it('as one request is repeated though the clock was set back', async () => {
    const backend = new Backend()
    const world = new World()
    onTestFinished(world.client.close)
    const { accepted } = world.client.mutate(edit({ id: 0, title: 'x' }))
    await settle()
    backend.requests.shift()?.fail(new TypeError('Failed to fetch'))
    vi.setSystemTime(Date.now() - 3_600_000)
    await vi.advanceTimersByTimeAsync(1000)
    const [request] = backend.requests
    // The server refuses a time before now.
    expect(request?.body).toEqual({ input: { id: 0, title: 'x' } })
    request?.answer(successResponse(7))
    expect(await accepted).toBe(7)
  })

  it('as one request outlives that its user signs in again', async () => {
    const backend = new Backend()
    let n = 0
    const world = new World({ token: () => `t${++n}`, heartbeatMs: 1e9 })
    onTestFinished(world.client.close)
    await world.connect({ actor: 'ann' })
    const write = world.client.mutate(edit({ id: 0, title: 'x' }))
    await settle()
    backend.requests.shift()?.fail(new TypeError('Failed to fetch'))
    world.client.signIn()
    await vi.advanceTimersByTimeAsync(5000)
    expect(backend.requests).toEqual([])
    await world.accept({ actor: 'ann' })
    await nextRequest(backend)
    expect(backend.requests.map(({ headers }) => headers['Authorization'])).toEqual(['Bearer t2'])
    backend.requests.shift()?.answer(successResponse(7))
    expect(await write.accepted).toBe(7)
  })

  // Shows L28.
  it('after signIn waits for the name of who has come', async () => {
    const { backend, page } = device()
    let token = 'ann'
    const { world, waits } = page(() => token)
    await world.connect({ actor: 'ann' })
    token = 'bob'
    world.client.signIn()
    world.client.mutate(edit({ id: 0, title: 'of Bob' }))
    await settle()
    expect([waits(), backend.requests]).toEqual([{ pending: ['of Bob'], durable: false }, []])
    await world.accept({ actor: 'bob' })
    await settle()
    expect(backend.requests.map(({ headers }) => headers['Authorization'])).toEqual(['Bearer bob'])
    expect(waits()).toEqual({ pending: ['of Bob'], durable: true })
  })

  // Shows L19 and L29.
  it('lists that the last user has left are not shown to the next one', async () => {
    const { page } = device()
    const table = new Table()
    table.put(1, 'a', 0)
    const shape = { of: 'card', key: ['id'], columns: ['id', 'n'] }
    const follow = ({ world }: ReturnType<typeof page>) => {
      const list = world.client.query('cards')
      const seen: string[] = []
      list.subscribe(({ status, rows }) => seen.push(`${status} ${rows.length}`))
      return seen
    }
    const ann = page('ann')
    follow(ann)
    table.answer(await ann.world.connect({ actor: 'ann' }), shape)
    await vi.advanceTimersByTimeAsync(2000)
    ann.end()
    await settle()

    const same = page('ann', { user: 'ann' })
    const hers = follow(same)
    await settle()
    table.answer(await same.world.connect({ actor: 'ann' }), shape)
    expect([hers, table.asked]).toEqual([['loading 0', 'stale 1', 'live 1'], [undefined, expect.objectContaining({ offset: 1 })]])
    same.end()
    await settle()

    const bob = page('bob')
    const his = follow(bob)
    await settle()
    table.answer(await bob.world.connect({ actor: 'bob' }), shape)
    expect([his, table.asked[2]]).toEqual([['loading 0', 'live 1'], undefined])
  })

  // Shows L29.
  it('lists that somebody saw last are there when the next page subscribes; others a little later, or not at all', async () => {
    vi.stubGlobal('addEventListener', () => {})
    const look = (visibilityState: string) => Object.assign(document, { visibilityState }).dispatchEvent(new Event('visibilitychange'))
    const { page, names, storage } = device()
    const table = new Table()
    table.put(1, 'a', 0)
    const follow = ({ world }: ReturnType<typeof page>, query = 'cards') => {
      const list = world.client.query(query)
      const seen: string[] = []
      list.subscribe(({ status, rows }) => seen.push(`${status} ${rows.length}`))
      return seen
    }
    const visit = async (options?: LocalOptions) => {
      vi.stubGlobal('document', new EventTarget())
      const next = page('ann', { user: 'ann', ...options })
      const seen = [...follow(next)]
      const socket = await next.world.connect({ actor: 'ann' })
      table.answer(socket, { of: 'card', key: ['id'], columns: ['id', 'n'] })
      await vi.advanceTimersByTimeAsync(2000)
      return { ...next, seen, socket }
    }
    const first = await visit()
    expect(first.seen).toEqual(['loading 0'])
    look('hidden')
    first.end()
    const second = await visit()
    expect(second.seen).toEqual(['stale 1'])
    // It dies while somebody looks: what lies on disk is newer than what the first has left.
    second.end()
    const third = await visit({ persist: [tasks] })
    expect(third.seen).toEqual(['loading 0'])
    // The queries that are kept do not have this one.
    look('hidden')
    expect(Object.values(names).join()).not.toContain('cards')
    third.end()

    const last = await visit()
    const written = vi.spyOn(storage, 'set')
    const left = () => Object.values(names).join().includes('cards')
    look('hidden')
    expect(left()).toBe(true)
    // Too much to be read before anything shows. The rest is on disk at once.
    last.socket.reply(table.commit(table.put(2, 'x'.repeat(500_000), 1)))
    look('hidden')
    expect(left()).toBe(false)
    await settle()
    expect(written).toHaveBeenCalledWith(expect.stringContaining('cards'), expect.stringContaining('xxx'))
    // A list that a server has rendered, and that this one has not sent, may be another user's.
    look('hidden')
    last.world.client.query('bills', { initial: { version: 1, epoch: 'e', key: ['id'], rows: [{ id: 1 }], sum: '1' } })
    look('hidden')
    expect(Object.values(names).join()).not.toContain('bills')
    // Newer lists are on the disk alone.
    const small = () => Object.values(names).join().includes('cards')
    last.socket.reply(table.commit(table.put(2, 'y', 1)))
    look('hidden')
    expect(small()).toBe(true)
    last.socket.reply(table.commit(table.put(2, 'z', 1)))
    await settle()
    expect(small()).toBe(false)
    // Whoever signs out on a page that keeps nothing leaves nothing either.
    look('hidden')
    last.end()
    const other = page('ann', { persist: false })
    await other.world.connect({ actor: 'ann' })
    expect(small()).toBe(true)
    const lists = async () => [...(await storage.keys())].filter((key) => key.includes(' lists ')).length
    expect(await lists()).toBeGreaterThan(0)
    other.world.client.signOut()
    expect(names).toEqual({})
    await settle()
    expect(await lists()).toBe(0)
  })

  // Shows L20 and L28.
  it('is kept without a network if the application knows its user, and for that user alone', async () => {
    const { backend, page } = device()
    const ann = page('ann', { user: 'ann' })
    ann.world.client.mutate(edit({ id: 0, title: 'on the train' })).settled.catch(() => {})
    await settle()
    expect(ann.waits()).toEqual({ pending: ['on the train'], durable: true })
    ann.end()

    // The application is wrong.
    const bob = page('bob', { user: () => 'ann' })
    expect(bob.waits()).toEqual({ pending: [], durable: true })
    await settle()
    expect(bob.waits()).toEqual({ pending: ['on the train'], durable: true })
    const write = bob.world.client.mutate(edit({ id: 0, title: 'as Ann' }))
    await bob.world.connect({ actor: 'bob' })
    await expect(write.accepted).rejects.toMatchObject({ code: 'SIGNED_OUT' })
    await vi.advanceTimersByTimeAsync(60_000)
    expect([bob.waits(), backend.requests]).toEqual([{ pending: [], durable: true }, []])
    bob.end()

    await page('ann').world.connect({ actor: 'ann' })
    await settle()
    expect(backend.requests.map(({ headers, body }) => [headers['Authorization'], body.mutations.map(({ input }) => input['title'])])).toEqual([['Bearer ann', ['on the train', 'as Ann']]])
  })

  it('an input without a JSON form, and a closed client, refuse it', async () => {
    const { client, titles } = await open()
    const circle: Record<string, unknown> = { id: 1, title: 'x' }
    circle['self'] = circle
    await expect(client.mutate(edit(circle as never)).accepted).rejects.toMatchObject({ code: 'DATA_INVALID' })
    expect(titles()).toBe('abcd')
    client.close()
    await expect(client.mutate(edit({ id: 1, title: 'x' })).accepted).rejects.toMatchObject({ code: 'CLOSED' })
    expect(titles()).toBe('abcd')
  })
})

/** A store with one list, and what the server has sent of it. */
function listOf(rows: readonly object[], shape: object) {
  const list: Listed = {
    _shape: { of: 'task', key: ['id'], columns: ['id', 'org', 'pos', 'title'], where, order, params: { org: 1 }, ...shape } as NonNullable<Listed['_shape']>,
    _list: fromSnapshot({ version: 1, epoch: 'e', key: ['id'], rows: rows as never, sum: '' }, undefined),
    _show() {},
  }
  const store = new Store((call) => call(list))
  const show = (run: (tx: Tx) => void) => {
    const prediction: Prediction = { _at: 0, _touched: new Map(), _run: run }
    store._replay([prediction])
    return (list._shown ?? list._list?._rows) as unknown as readonly Task[]
  }
  return { show, store, list }
}

describe('where a predicted row stands', () => {
  // Shows L15.
  it('is where the database would put it; a full list may lack its last row', () => {
    const seed = testSeed()
    const random = generator(seed)
    const below = (n: number) => Math.floor(random() * n)
    let exact = 0
    for (let i = 0; i < sized(200, 3000); i++) {
      const db = new Map<number, Task>()
      for (let id = 0; id < 5 + below(16); id++) db.set(id, { id, org: below(4) ? 1 : 0, pos: below(30), title: 't' })
      const result = () => [...db.values()].filter((row) => match(where, { org: 1 }, row as never)).sort(compareRows(order) as never).slice(0, 10)
      const first = result()
      const { show } = listOf(first, { limit: 10 })
      const run = Array.from({ length: 1 + below(3) }, () => {
        // The user sees no others.
        const known = result().filter(({ id }) => first.some((row) => row.id === id))
        const row = known[below(known.length)]
        const made = { id: 99 + below(3), org: 1, pos: below(40), title: 'new' }
        const kind = row ? below(4) : 0
        if (kind === 0 || !row) {
          db.set(made.id, made)
          return (tx: Tx) => tx.insert('task', made.id, made)
        }
        if (kind === 1) {
          db.delete(row.id)
          return (tx: Tx) => tx.delete('task', row.id)
        }
        const change: Partial<Task> = kind === 2 ? { title: 'edited' } : { pos: below(40) }
        db.set(row.id, { ...row, ...change })
        return (tx: Tx) => tx.update('task', row.id, change)
      })
      const want = result()
      const got = show((tx) => run.forEach((one) => one(tx)))
      expect(got, `seed ${seed}, case ${i}`).toEqual(want.slice(0, got.length))
      if (got.length === want.length) exact++
    }
    expect(exact).toBeGreaterThan(sized(100, 1500))
  })

  const rows = [{ id: 1, title: 'a' }, { id: 2, title: 'c' }]
  const byTitle = (collation: string) => ({ engine: 'postgres', columns: [{ name: 'title', type: 'text', collation }], keys: [{ column: 'title', nulls: 'last' }] })
  const undecided: readonly (readonly [string, object, (tx: Tx) => void, object])[] = [
    ['a new row whose place only the locale knows is placed by a guess', { order: byTitle('locale'), where: undefined }, (tx) => tx.insert('task', 3, { title: 'b' }), [rows[0], { id: 3, title: 'b' }, rows[1]]],
    ['a row moves by a guess if only the locale knows its place', { order: byTitle('locale'), where: undefined }, (tx) => tx.update('task', 1, { title: 'z' }), [{ id: 2, title: 'c' }, { id: 1, title: 'z' }]],
    ['a new row whose sort value the database assigns is the greatest', { order: { ...byTitle(''), keys: [{ column: 'title', desc: true, nulls: 'last' }] }, where: undefined }, (tx) => tx.insert('task', 3, {}), [{ id: 3 }, ...rows]],
    ['a temporary key sorts after UUIDs', { order: { ...order, columns: [{ name: 'id', type: 'uuid' }], keys: [{ column: 'id', nulls: 'last' }] }, where: undefined }, (tx) => tx.insert('task', 'temporary:1-2-3-4', {}), [...rows, { id: 'temporary:1-2-3-4' }]],
    ['ILIKE is guessed', { order: byTitle(''), where: { ...where, where: { op: 'like', column: 'title', value: 'B%', fold: true, exact: false } } }, (tx) => ['b', 'x'].forEach((title, i) => tx.insert('task', 3 + i, { title })), [rows[0], { id: 3, title: 'b' }, rows[1]]],
    ['a new row without a column of the condition shows', { order: byTitle('') }, (tx) => tx.insert('task', 3, { title: 'b' }), [rows[0], { id: 3, title: 'b' }, rows[1]]],
    ['a row that is there stays', { order: byTitle('') }, (tx) => tx.update('task', 2, { title: 'b' }), [{ id: 1, title: 'a' }, { id: 2, title: 'b' }]],
    ['a new row under a policy shows', { order: byTitle(''), where: undefined, policy: true }, (tx) => tx.insert('task', 3, { title: 'b' }), [rows[0], { id: 3, title: 'b' }, rows[1]]],
    ['what can be decided is', { order: byTitle(''), where: undefined }, (tx) => tx.insert('task', 3, { title: 'b' }), [rows[0], { id: 3, title: 'b' }, rows[1]]],
  ]
  // Shows L16.
  it.each(undecided)('%s', (_, shape, run, want) => {
    expect(listOf(rows, shape).show(run)).toEqual(want)
  })

  it('the names of new records are kept for the newest 1,000', () => {
    const store = new Store(() => {})
    for (let i = 0; i <= 1000; i++) store._name('task', `temporary:${i}`, i)
    expect(['temporary:0', 'temporary:1', 'temporary:1000'].map(store._keyOf)).toEqual(['temporary:0', 1, 1000])
  })

  it.runIf(SPEED)('is found fast in a list of 1,000 rows', () => {
    vi.useRealTimers()
    const now = () => performance.now()
    const many = Array.from({ length: 1000 }, (_, id) => ({ id, org: 1, pos: id * 10, title: 't' }))
    const { show } = listOf(many, {})
    const times = Array.from({ length: 200 }, (_, i) => {
      const begun = now()
      show((tx) => tx.insert('task', 5000 + i, { org: 1, pos: (i * 377) % 9000, title: 'x' }))
      return now() - begun
    }).sort((a, b) => a - b)
    // The target is 0.3 ms; a busy machine gets more.
    expectFast(times[100], 3)
  })
})

