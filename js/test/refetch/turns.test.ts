// @vitest-environment happy-dom
// What pages do beside a backend that cannot serve them all at once.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Follower, type RefreshState } from '../../src/refetch/follower.js'
import { refresherAt } from '../../src/refetch/refresher.js'
import { pass, Site, show } from '../support/refetch.js'

const SPREAD_MS = 200_000

beforeEach(() => {
  vi.useFakeTimers()
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  let seed = 1
  vi.spyOn(Math, 'random').mockImplementation(() => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed / 2_147_483_647
  })
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

/** Opens some pages, which share the site's connection and have no budget. */
async function open(count: number, spreadMs: number) {
  const site = Object.assign(new Site(), { spreadMs })
  const refresher = refresherAt(site.url)
  refresher.budget.setRate(1e9)
  const seen = { state: undefined as RefreshState | undefined, isOverdue: false }
  async function load(follower: Follower): Promise<void> {
    const after = refresher.signals.latest
    const response = await fetch('/page')
    const ticket = response.headers.get('Tidewire-Ticket') ?? ''
    follower.ended(
      response.ok ? { coverage: 'complete', tickets: [{ ticket, after }] } : { coverage: 'failed', tickets: [] },
    )
  }
  for (let n = 0; n < count; n++) {
    const subject = {
      name: 'page',
      isRepeatable: true,
      startAt: (dueAt: number) => dueAt,
      refetch(reason: Parameters<Follower['began']>[0]) {
        follower.began(reason)
        void load(follower)
      },
      onState: (state: RefreshState) => Object.assign(seen, { state }),
      onOverdue: (isOverdue: boolean) => Object.assign(seen, { isOverdue }),
    }
    const follower = new Follower(refresher, subject, {})
    follower.show()
    onTestFinished(() => follower.hide())
    void load(follower)
  }
  await pass(1000)
  site.requests.length = 0
  return Object.assign(site, { seen })
}

/** Returns the most requests that any 20 s have had. */
const peakOf = ({ requests }: Site) =>
  Math.max(0, ...requests.map(({ at }) => requests.filter((other) => other.at >= at && other.at < at + 20_000).length))

describe('100 pages with a spread of 200 s', () => {
  it('poll evenly in an outage, whose refetches bring no ticket', async () => {
    const site = await open(100, SPREAD_MS)
    site.script = () => ({ ticket: 'none' })
    site.stop()
    await pass(SPREAD_MS)
    expect(site.requests.length).toBeGreaterThanOrEqual(100)
    await pass(SPREAD_MS)
    expect(peakOf(site)).toBeLessThan(25)
  })

  it('all subscribe again after an outage, also those that have polled', async () => {
    const site = await open(100, SPREAD_MS)
    site.script = (n) => (n % 2 ? { ticket: 'none' } : { status: 503 })
    site.stop()
    await pass(60_000)
    site.door = () => 'open'
    await pass(10_000)
    expect([site.requests.length > 10, site.tickets.length]).toEqual([true, 100])
  })

  it('retry evenly if their tickets are refused together', async () => {
    const site = await open(100, SPREAD_MS)
    site.change(undefined, { type: 'refused' })
    await pass(SPREAD_MS)
    expect(site.requests.length).toBeGreaterThanOrEqual(100)
    expect(peakOf(site)).toBeLessThan(30)
  })

  it('make no early check, although a restarted node knows of no load yet', async () => {
    const site = await open(100, SPREAD_MS)
    await pass(100_000)
    site.stop()
    Object.assign(site, { door: () => 'open', spreadMs: 0 })
    await pass(20_000)
    expect(site.requests.length).toBeLessThan(5)
  })
})

describe('a page that waits for its turn', () => {
  it('makes no check, and is overdue after 30 s until it has new data', async () => {
    const site = await open(1, 0)
    site.queue()
    await pass(28_000)
    expect(site.seen).toEqual({ state: 'live', isOverdue: false })
    await pass(600_000)
    expect([site.requests, site.seen]).toEqual([[], { state: 'paused', isOverdue: true }])
    site.script = (n) => ({ status: n === 1 ? 503 : 200 })
    site.change()
    await pass(500)
    expect([site.requests.length, site.seen.isOverdue]).toEqual([1, true])
    await pass(1000)
    expect(site.seen).toEqual({ state: 'live', isOverdue: false })
  })

  it('counts from the loss of its connection, if it is queued as it reconnects', async () => {
    const site = await open(1, 100 * SPREAD_MS)
    site.stop()
    await pass(20_000)
    site.door = () => 'open'
    while (!site.tickets.length) await pass(100)
    site.queue()
    await pass(10_000)
    expect(site.seen.isOverdue).toBe(true)
  })

  it('stays overdue after a reconnect, until the node has had the time to queue it', async () => {
    const site = await open(1, 100 * SPREAD_MS)
    site.stop()
    await pass(40_000)
    site.door = () => 'open'
    while (!site.tickets.length) await pass(100)
    await pass(2000)
    expect(site.seen.isOverdue).toBe(true)
    await pass(3000)
    expect(site.seen).toEqual({ state: 'live', isOverdue: false })
  })

  it.each([
    [100 * SPREAD_MS, ['t1']],
    [0, []],
  ])(
    'with a spread of %i ms, presents %j for another turn if its refetch brings no ticket',
    async (spreadMs, tickets) => {
      const site = await open(1, spreadMs)
      site.script = () => ({ ticket: 'none' })
      site.change()
      await pass(500)
      expect([site.requests.length, site.tickets]).toEqual([1, tickets])
    },
  )

  it('polls if the node goes', async () => {
    const site = await open(1, 0)
    site.queue()
    site.stop()
    await pass(30_000)
    expect([site.requests.length, site.seen.isOverdue]).toEqual([1, false])
  })
})

it('a live page is never overdue, however long its period is', async () => {
  const site = await open(1, SPREAD_MS)
  await pass(150_000)
  expect([site.requests, site.seen]).toEqual([[], { state: 'live', isOverdue: false }])
})

it('a page says when it is hidden, and for how long it has held a refetch', async () => {
  const site = await open(1, 0)
  const sent = () => site.sockets[0]?.of('subscribe').map(({ sid, hidden, heldMs }) => [sid, hidden, heldMs])
  show('hidden')
  site.change()
  await pass(5020)
  show('visible')
  await pass(100)
  expect(sent()).toEqual([
    ['1', undefined, undefined],
    ['1', true, undefined],
    ['2', undefined, 5000],
  ])
})
