import { afterEach, beforeEach, describe, expect, expectTypeOf, it, vi } from 'vitest'
import { defineEntity, defineMutation, defineQuery } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { problemResponse, World } from '../support/fake.js'
import { addLine, addOrder, broken, editLine, Shop, tokenOf, track } from '../support/shop.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const edit = (note: unknown) => editLine({ ord: 0, item: 'a', note })
const status = (status: number) => new Response('<html>', { status })

async function open(withLocal = true, token?: () => string) {
  const shop = new Shop()
  const page = shop.open(withLocal, token)
  await shop.run()
  return {
    shop,
    ...page,
    line: shop.rows(0, 'lines')[0] ?? {},
    write: (ref: ReturnType<typeof edit>) => track(page.client.mutate(ref)),
  }
}

/** Opens a page whose socket answers probes, as one to a healthy node does. */
async function openHealthy(withLocal: boolean) {
  const page = await open(withLocal)
  for (const socket of page.world.sockets) {
    socket.answersHeartbeats = true
    socket.welcome = socket.welcome.bind(socket, { actor: 'ann', identity: 'org:0' })
  }
  return page
}

describe.each([true, false])('local: %s', (withLocal) => {
  it('sends a write again after 10 s without a response, and so the next write', async () => {
    const { shop, write } = await openHealthy(withLocal)
    const respond = fetch
    const frozen = vi.fn(respond)
    vi.stubGlobal('fetch', frozen)
    for (const note of 'ab') {
      frozen.mockReturnValueOnce(new Promise(() => {}))
      const mine = write(edit(note))
      await shop.run(9500)
      expect(mine.outcome).toBe('pending')
      await shop.run(1500)
      expect(mine.outcome).toBe('saved')
    }
    expect(shop.applied.map(({ note }) => note)).toEqual(['a', 'b'])
  })

  it('doubles the time of a slow write, which is applied once', async () => {
    const { shop, write } = await openHealthy(withLocal)
    shop.latency = () => 12_500
    const mine = write(edit('slow'))
    await shop.run(90_000, 90)
    expect(mine.outcome).toBe('saved')
    expect(shop.calls.map(({ key }) => key)).toEqual(Array(5).fill(shop.calls[0]?.key))
    expect(shop.applied).toHaveLength(1)
  })

  it('lets a send function take longer than a first request', async () => {
    const { shop, client } = await open(withLocal)
    const send = vi.fn(() => new Promise((resolve) => setTimeout(resolve, 50_000)))
    const mine = track(client.mutate(defineMutation('own', { once: false, send })({})))
    await shop.run(55_000, 55)
    expect([mine.outcome, send.mock.calls.length]).toEqual(['saved', 1])
  })

  it('keeps the order of edits across an outage, and compares only supplied columns', async () => {
    const { shop, write, line } = await open(withLocal)
    shop.online = false
    for (const note of 'hello') write(edit(note))
    line.at = 7
    await shop.run(10_000)
    shop.online = true
    await shop.run(40_000)
    expect(shop.applied.map(({ note }) => note).join('')).toBe('hello')
  })

  it('rejects a lost conflict', async () => {
    const { shop, write, line } = await open(withLocal)
    line.note = 'theirs'
    const mine = write(edit('mine'))
    await shop.run()
    expect([mine.outcome, line.note]).toEqual(['CONFLICT', 'theirs'])
  })

  it("rejects a lost conflict after the response to the user's previous edit was lost", async () => {
    const { shop, write, line } = await open(withLocal)
    shop.loseResponse = () => shop.calls.length === 1
    const writes = ['first', 'second'].map((note) => write(edit(note)))
    while (!shop.applied.length) await shop.run(1, 1)
    line.note = 'theirs'
    await shop.run(5000)
    expect([line.note, ...writes.map(({ outcome }) => outcome)]).toEqual(['theirs', 'saved', 'CONFLICT'])
  })

  it("merges each queued edit with the other user's, in order", async () => {
    const { shop, write, line } = await open(withLocal)
    const merging = defineMutation('mergeLine', {
      ...editLine.options,
      conflict: { merge: (mine, theirs) => ({ ...mine, note: `${theirs.note}+${mine.note}` }) },
    })
    line.note = 'theirs'
    const writes = ['a', 'b'].map((note) => write(merging({ ord: 0, item: 'a', note })))
    await shop.run()
    expect([line.note, ...writes.map(({ outcome }) => outcome)]).toEqual(['theirs+a+b', 'saved', 'saved'])
  })

  it('resolves a create with its row', async () => {
    const { shop, client } = await open(withLocal)
    const { accepted } = client.mutate(addOrder({ note: 'x' }))
    await shop.run()
    expect(await accepted).toEqual({ id: 1, note: 'x' })
  })

  it.each([429, 502, 503, 504])('retries status %i without end', async (code) => {
    const { shop, write } = await open(withLocal)
    shop.intercept = () => status(code)
    const mine = write(edit('x'))
    await shop.run(900_000)
    expect(mine.writing.attempts).toBeGreaterThan(20)
    shop.intercept = () => undefined
    await shop.run(40_000)
    expect(mine.outcome).toBe('saved')
  })

  it.each([
    ['fails on the server', broken],
    ['gets 500 from its endpoint', defineMutation('a', { once: false, send: async () => status(500) })],
    ['gets a login page', defineMutation('b', { once: false, send: async () => status(200) })],
    ['throws', defineMutation('c', { once: false, send: () => Promise.reject(new Error('422')) })],
    ['hangs', defineMutation('d', { once: false, send: () => new Promise(() => {}) })],
  ])('stalls a write that %s, and goes on', async (_, define) => {
    const { shop, write } = await open(withLocal)
    const [bad, good] = [write(define({})), write(edit('x'))]
    await shop.run(110_000)
    expect([bad.outcome, good.outcome, bad.writing.lastError?.code]).toEqual(['pending', 'pending', expect.any(String)])
    await shop.run(80_000)
    expect([bad.outcome, good.outcome]).toEqual(['MUTATION_STALLED', 'saved'])
  })

  it.each([
    [502, { code: 'APP_UNAVAILABLE', reason: 'WRITE_FAULT' }, 'MUTATION_STALLED'],
    [502, { code: 'APP_UNAVAILABLE' }, 'pending'],
  ])('after minutes of %i %j, a write is %s', async (status, problem, outcome) => {
    const { shop, write } = await open(withLocal)
    shop.intercept = () => problemResponse(status, problem)
    const mine = write(edit('x'))
    await shop.run(200_000)
    expect(mine.outcome).toBe(outcome)
  })

  it('does not wait the whole time for each of several failing writes', async () => {
    const { shop, write } = await open(withLocal)
    for (let i = 0; i < 5; i++) write(broken({}))
    const good = write(edit('x'))
    await shop.run(150_000)
    expect(good.outcome).toBe('saved')
  })

  it('gives up a failing write at once when it is cancelled', async () => {
    const { shop, write } = await open(withLocal)
    const [bad, unsent, good] = [write(broken({})), write(edit('no')), write(edit('x'))]
    await shop.run(40_000)
    expect([await unsent.writing.cancel(), await bad.writing.cancel()]).toEqual([true, false])
    await shop.run()
    expect([bad.outcome, unsent.outcome, good.outcome]).toEqual(['MUTATION_STALLED', 'CANCELLED', 'saved'])
  })

  it('rejects only the write that is too large for a proxy, or too deep', async () => {
    const { shop, write } = await open(withLocal)
    shop.intercept = (body) => (body.length > 1000 ? status(413) : undefined)
    const writes = ['a', 'x'.repeat(1000), JSON.parse('['.repeat(200) + ']'.repeat(200)), 'b'].map((note) =>
      write(addOrder({ note })),
    )
    await shop.run()
    expect(writes.map(({ outcome }) => outcome)).toEqual(['saved', 'BODY_TOO_LARGE', 'DATA_INVALID', 'saved'])
  })

  it('reads a value that is deeper than the call stack', async () => {
    const { shop, world, rows } = await open(withLocal)
    const note = '['.repeat(20_000) + ']'.repeat(20_000)
    world.socket.onmessage?.({
      data: `{"type":"snapshot","qid":"orders","version":2,"epoch":"e","key":["id"],"sum":"0","rows":[{"id":1,"note":${note}}]}`,
    })
    await shop.run(2000)
    expect(rows('orders').length).toBe(1)
  })
})

describe('without local or a connection', () => {
  it.each([
    ['a fixed token', 'SOCKET_UNAUTHENTICATED', () => tokenOf(0)],
    [
      "a token that is followed by another tenant's",
      'IDENTITY_CHANGED',
      () => vi.fn(() => tokenOf(1)).mockReturnValueOnce(tokenOf(0)),
    ],
    ['a token that is renewed', 'saved', () => () => tokenOf(0)],
  ])('when %s has expired: %s', async (_, outcome, token) => {
    const shop = new Shop()
    shop.intercept = vi.fn().mockReturnValueOnce(problemResponse(401, { code: 'SOCKET_UNAUTHENTICATED' }))
    const mine = track(new World({ token: token() }).client.mutate(edit('x')))
    await shop.run(2000)
    expect([mine.outcome, shop.applied.length]).toEqual([outcome, +(outcome === 'saved')])
  })
})

describe('with local', () => {
  it('keeps a lost conflict, and retries it against what the user sees then', async () => {
    const { shop, write, line, outbox } = await open()
    line.note = 'theirs'
    write(edit('mine'))
    await shop.run()
    outbox().failed[0]?.retry()
    await shop.run()
    expect([line.note, shop.calls.at(-1)?.before]).toEqual(['mine', { note: 'theirs' }])
  })

  it('finds no conflict among queued edits that a page without their record sends', async () => {
    const { shop, write, line } = await open()
    shop.online = false
    await shop.run(10)
    for (const note of 'abc') write(edit(note))
    await shop.run(10)
    shop.crash()
    shop.evict()
    Object.assign(shop, { online: true, lagging: true, loseResponse: () => shop.calls.length === 1 })
    const page = shop.open(true)
    await shop.run(5000)
    expect([page.rows('lines'), line.note]).toEqual([[], 'c'])
  })

  it("finds another user's edit among queued edits that a page without their record repeats", async () => {
    const { shop, write, line } = await open()
    for (const note of 'abc') write(edit(note))
    while (!shop.applied.length) await shop.run(1, 1)
    shop.crash()
    line.note = 'theirs'
    shop.lagging = true
    const page = shop.open(true)
    await shop.run(5000)
    expect([page.rows('lines'), line.note, page.outbox().failed.length]).toEqual([[], 'theirs', 2])
  })

  it('fails the dependents of a stalled write, and retries it with the same key', async () => {
    const { shop, write, outbox, client, notes } = await open()
    const id = local.temporary()
    shop.intercept = (body) => (body.includes('addOrder') ? status(500) : undefined)
    write(addOrder({ id, note: 'order' }))
    write(addLine({ ord: id, item: 'b', note: 1 }))
    for (const note of [2, 3]) write(editLine({ ord: id, item: 'b', note }))
    const detail = client.query({ query: 'lines', input: { ord: id } })
    detail.subscribe(() => {})
    const { settled } = write(edit('other')).writing
    await shop.run(200_000)
    expect([outbox().failed.length, detail.getSnapshot().error?.code]).toEqual([4, 'RECORD_GONE'])
    await settled
    shop.intercept = () => undefined
    outbox().failed[0]?.retry()
    await shop.run()
    expect(new Set(shop.calls.filter(({ name }) => name === 'addOrder').map(({ key }) => key)).size).toBe(1)
    expect([notes('lines'), outbox().failed, detail.getSnapshot().status]).toEqual([['other', 3], [], 'live'])
  })

  it('keeps and shows a write made after an offline reload, for its tenant only', async () => {
    const { shop } = await open()
    const reload = async (token: () => string) => {
      await shop.run(2000)
      shop.crash()
      const page = shop.open(true, token)
      await shop.run()
      return page
    }
    const noToken = () => expect.fail('the token endpoint is unreachable')
    shop.online = false
    track((await reload(noToken)).client.mutate(edit('offline')))
    expect((await reload(noToken)).notes('lines')).toEqual(['offline'])
    shop.online = true
    const other = await reload(() => tokenOf(1))
    expect([other.notes('lines'), shop.applied]).toEqual([[''], []])
    expect(structuredClone(other.outbox().pending)).toMatchObject([{ lastError: { code: 'IDENTITY_CHANGED' } }])
    await reload(() => tokenOf(0))
    expect(shop.applied).toEqual([{ org: 0, note: 'offline' }])
  })

  it.each([true, false])("does not take a new tab's first write for the last tenant's (online: %s)", async (online) => {
    const { shop } = await open()
    shop.crash()
    shop.online = online
    track(shop.open(true, () => tokenOf(1)).client.mutate(addOrder({ note: 'x' })))
    await shop.run()
    shop.online = true
    await shop.run(10_000)
    expect(shop.applied).toEqual([{ org: 1, note: 'x' }])
  })

  it("ignores records in a client's message", async () => {
    const { world, client } = await open()
    const record = local.record(defineEntity<{ amount: number }>('invoice')(1), client)
    const message = {
      type: 'message',
      channel: 'chat',
      id: 'm',
      data: { records: [{ of: 'invoice', id: 1, row: { amount: 9 } }] },
    }
    world.socket.reply({ ...message, from: { session: 's' } })
    expect(record.getSnapshot().row).toBeUndefined()
    world.socket.reply(message)
    expect(record.getSnapshot().row).toEqual({ amount: 9 })
    expectTypeOf(record.getSnapshot().row?.amount).toEqualTypeOf<number | undefined>()
  })

  it.each([0, 3])('shows each new row once and without a gap, with %i lost responses', async (lost) => {
    const { shop, client, write, notes } = await open()
    shop.latency = () => 60
    shop.loseResponse = () => shop.calls.length <= lost
    const seen = new Set<string>()
    client.query('orders').subscribe(() => seen.add(notes('orders').join('')))
    write(addOrder({ note: 'a' }))
    await shop.run(80)
    write(addOrder({ note: 'b' }))
    await shop.run(4000, 200)
    expect([...seen]).toEqual(['', 'a', 'ab'])
  })

  it('answers a new query from known records while offline', async () => {
    const { shop, client, write } = await open()
    shop.rows(0, 'orders').push({ id: 1, note: 'a' }, { id: 2, note: 'b' })
    await shop.run()
    shop.online = false
    await shop.run()
    const where = {
      engine: 'postgres',
      columns: { note: { type: 'text' } },
      where: { op: '=', column: 'note', param: 'note' },
    }
    const byNote = defineQuery('byNote', {
      shape: { of: 'order', key: ['id'], columns: ['id', 'note'], where, params: {} },
    })
    const query = client.query(byNote({ note: 'b' }))
    query.subscribe(() => {})
    expect(query.getSnapshot()).toEqual({ status: 'stale', provisional: true, rows: [{ id: 2, note: 'b' }] })
    write(addOrder({ note: 'b' }))
    expect(query.getSnapshot().rows).toHaveLength(2)
    client.signOut()
    expect(query.getSnapshot().rows).toEqual([])
  })

  it('notifies a bounded number of times for a loop of writes, and snapshots stay current', async () => {
    const { client, write, rows, outbox } = await open()
    const listener = vi.fn()
    client.query('orders').subscribe(listener)
    for (let note = 0; note < 200; note++) write(addOrder({ note }))
    expect([rows('orders').length, outbox().pending.length]).toEqual([200, 200])
    expect(listener.mock.calls.length).toBeLessThan(25)
  })
})

// A tab with the released client repeats a stored write under its `key`, whatever else it holds.
it('sends a merged write under its stored key', async () => {
  const { shop, client, write, line } = await open()
  const merging = defineMutation('mergeLine', { ...editLine.options, conflict: { merge: (mine) => mine } })
  line.note = 'theirs'
  const mine = write(merging({ ord: 0, item: 'a', note: 'mine' }))
  const stored = local.outbox(client).getSnapshot().pending.at(-1)?.key
  await shop.run()
  const keys = shop.calls.filter(({ name }) => name === 'mergeLine').map(({ key }) => key)
  expect([mine.outcome, ...keys]).toEqual(['saved', stored, stored])
})
