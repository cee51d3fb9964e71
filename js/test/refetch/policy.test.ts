// @vitest-environment happy-dom
// The refresher's policy, as each way of refreshing shows it.
import { QueryClient, QueryObserver } from '@tanstack/query-core'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { keepInertiaFresh } from '../../src/integrations/laravel/index.js'
import { keepFresh, type RefreshState, whenChanged } from '../../src/refetch/index.js'
import { FakeRouter, fakeLivewire, loadViews } from '../support/laravel.js'
import { addField, pass, Site, show, type } from '../support/refetch.js'

beforeEach(() => {
  vi.useFakeTimers()
  // The longest timers are the worst case for the age of data.
  vi.spyOn(Math, 'random').mockReturnValue(0.999)
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  vi.spyOn(location, 'reload').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const MINUTE = 60_000
const ticketOf = (response: Response) => response.headers.get('Tidewire-Ticket') ?? ''

/** Makes the first request, and keeps its result fresh. The returned function reads the screen. */
type Way = (site: Site, onState: (state: RefreshState | undefined) => void) => Promise<() => unknown>

const ways: Record<string, Way> = {
  async keepFresh({ url }, onState) {
    const queryClient = new QueryClient()
    const fresh = keepFresh(url, queryClient)
    async function queryFn() {
      const response = await fresh.fetch('/page')
      if (!response.ok) throw new Error(String(response.status))
      return response.json()
    }
    const observer = new QueryObserver(queryClient, { queryKey: [url], queryFn, retry: false })
    observer.subscribe(() => {})
    fresh.subscribe(() => onState(fresh.stateOf([url])))
    onTestFinished(fresh.stop)
    return () => observer.getCurrentResult().data
  },

  async whenChanged({ url }, onState) {
    let data: unknown
    let stop = () => {}
    async function load(): Promise<Response> {
      const response = await fetch('/page')
      if (!response.ok) return response
      data = await response.json()
      stop()
      stop = whenChanged(url, ticketOf(response), () => load(), { data, onState })
      return response
    }
    await load()
    onTestFinished(() => stop())
    return () => data
  },

  async Blade(site, onState) {
    const holder = await loadViews(site, '', onState)
    return () => Number(holder.textContent)
  },

  async Livewire(site, onState) {
    const holder = await loadViews(site, 'wire:id="a"', onState)
    fakeLivewire()
    return () => Number(holder.textContent)
  },

  async Inertia({ url }, onState) {
    const router = new FakeRouter()
    keepInertiaFresh(url, router, { onState })
    await router.visit()
    return () => router.page.props.data
  },
}

describe.each(Object.entries(ways))('%s', (name, way) => {
  /** Opens a page, and lets its first two seconds pass. */
  async function open(prepare = (_: Site) => {}) {
    const site = new Site()
    prepare(site)
    let state: RefreshState | undefined
    const opening = way(site, (next) => {
      state = next
    })
    await pass(2000)
    const shown = await opening
    return Object.assign(site, { isCurrent: () => shown() === site.version, state: () => state })
  }

  it('refetches once for a change, and names that signal with the next ticket', async () => {
    const page = await open()
    expect(page.state()).toBe('live')
    page.change()
    await pass(50)
    expect(page.isCurrent()).toBe(true)
    await pass(20_000)
    expect([page.requests.length, page.waits, page.state()]).toEqual([2, [{ ticket: 't2', after: 'a1' }], 'live'])
  })

  it.each<[string, (site: Site) => void]>([
    ['cannot connect', (site) => Object.assign(site, { door: () => 'down' })],
    ['gets no answer to its dial', (site) => Object.assign(site, { door: () => 'hangs' })],
    ['is refused', (site) => Object.assign(site, { door: () => 'refuses' })],
    ['gets the ticket none', (site) => Object.assign(site, { script: () => ({ ticket: 'none' }) })],
  ])('is at most 30 s old if it %s', async (_, prepare) => {
    const page = await open(prepare)
    for (let round = 0; round < 8; round++) {
      page.version++
      await pass(30_000)
      expect([page.isCurrent(), page.state()]).toEqual([true, 'polled'])
    }
    expect(page.countSince(performance.now() - 2 * MINUTE)).toBeLessThanOrEqual(5)
  })

  it('backs off if a cache keeps returning tickets that have been signalled', async () => {
    const page = await open((site) => Object.assign(site, { script: (n: number) => ({ ticket: `cached${n % 2}` }) }))
    for (let round = 0; round < 1200; round++) {
      page.change()
      await pass(100)
    }
    expect([Math.min(...page.gaps.slice(-2)) > 25, page.state()]).toEqual([true, 'polled'])
    page.script = () => ({})
    await pass(30_000)
    expect(page.state()).toBe('live')
  })

  it('polls while Tidewire is down, and is live again when it is back', async () => {
    const page = await open()
    await pass(20 * MINUTE)
    page.stop()
    page.version++
    await pass(30_000)
    expect([page.isCurrent(), page.state()]).toEqual([true, 'polled'])
    page.door = () => 'open'
    await pass(10_000)
    page.change()
    await pass(1100)
    expect([page.isCurrent(), page.state()]).toEqual([true, 'live'])
  })

  it('gets another ticket after an unreadable one, and connects with that', async () => {
    const page = await open((site) =>
      Object.assign(site, { door: (one: string) => (one === 't1' ? 'refuses' : 'open') }),
    )
    expect([page.tickets, page.state()]).toEqual([['t2'], 'live'])
  })

  it('is at most 5 minutes old if its ticket misses a change, and then polls', async () => {
    const page = await open()
    await pass(30 * MINUTE)
    const checks = page.requests.length
    for (let s = 0; s < 300 && page.requests.length === checks; s++) await pass(1000)
    page.version++
    await pass(5 * MINUTE)
    expect(page.isCurrent()).toBe(true)
    for (let round = 0; round < 3; round++) {
      page.version++
      await pass(28_000)
    }
    expect(page.state()).toBe('polled')
    await pass(30_000)
    expect(page.isCurrent()).toBe(true)
  })

  it('makes at most 15 requests an hour when it is idle', async () => {
    vi.spyOn(Math, 'random').mockReturnValue(0)
    const page = await open()
    await pass(70 * MINUTE)
    expect(page.countSince(performance.now() - 60 * MINUTE)).toBeLessThanOrEqual(15)
    expect(page.state()).toBe('live')
  })

  const offline = () => {
    throw new TypeError('offline')
  }
  it.each([
    ['status 403', () => ({ status: 403 })],
    ['status 404', () => ({ status: 404 })],
    ['status 503', () => ({ status: 503 })],
    ['a network error', offline],
  ])('is current within 30 s of the end of %s', async (_, failure) => {
    const page = await open()
    page.script = failure
    page.change()
    await pass(5 * MINUTE)
    expect(page.state()).toBe('polled')
    expect(page.countSince(performance.now() - 2 * MINUTE)).toBeLessThanOrEqual(5)
    page.script = () => ({})
    await pass(30_000)
    expect([page.isCurrent(), page.state()]).toEqual([true, 'live'])
  })

  it('stops at status 401 until the window gets the focus', async () => {
    const page = await open()
    page.script = () => ({ status: 401 })
    await pass(60 * MINUTE)
    expect([page.requests.length, page.state()]).toEqual([2, 'paused'])
    page.script = () => ({})
    page.version++
    dispatchEvent(new Event('focus'))
    await pass(100)
    expect([page.isCurrent(), page.state()]).toEqual([true, 'live'])
  })

  it('makes no request and no dial while the page is hidden', async () => {
    const page = await open()
    show('hidden')
    page.change()
    page.stop()
    await pass(60 * MINUTE)
    expect([page.requests.length, page.sockets.length]).toEqual([1, 1])
    show('visible')
    await pass(50)
    expect(page.isCurrent()).toBe(true)
  })

  it('waits for unsent text, and tells the developer how to exempt a field', async () => {
    const page = await open()
    const field = addField('<form><textarea id="field"></textarea></form>')
    type(field, 'A paragraph')
    page.change()
    await pass(10 * MINUTE)
    expect([page.requests.length, page.state()]).toEqual([1, 'paused'])
    if (name === 'keepFresh')
      expect(console.warn).toHaveBeenCalledWith(expect.stringContaining('data-tidewire-no-pause'))
    field.blur()
    await pass(300)
    expect([page.isCurrent(), page.state()]).toEqual([true, 'live'])
  })

  async function keepChanging(page: Site, ms: number): Promise<number> {
    const began = performance.now()
    while (performance.now() < began + ms) {
      page.change()
      await pass(200)
    }
    return page.countSince(began)
  }

  it('spends a burst of 10 requests, and then 30 a minute', async () => {
    const page = await open()
    expect(await keepChanging(page, MINUTE)).toBe(39)
    expect(await keepChanging(page, MINUTE)).toBe(30)
    await pass(2100)
    expect(page.isCurrent()).toBe(true)
  })

  it.each([
    ['30 s', () => ({}), 30],
    ['the seconds of Retry-After', () => ({ 'Retry-After': '50' }), 50],
    ['the date of Retry-After', () => ({ 'Retry-After': new Date(Date.now() + 45_500).toUTCString() }), 45],
  ])('waits for %s after status 429, and halves the budget for 5 minutes', async (_, headers, seconds) => {
    const page = await open()
    page.script = (n) => (n === 2 ? { status: 429, headers: headers() } : {})
    page.change()
    await pass(seconds * 1000 - 1000)
    expect([page.requests.length, page.state()]).toEqual([2, 'paused'])
    await pass(2000)
    expect(page.isCurrent()).toBe(true)
    await keepChanging(page, MINUTE)
    expect(await keepChanging(page, MINUTE)).toBe(15)
    await keepChanging(page, 3 * MINUTE)
    expect(await keepChanging(page, MINUTE)).toBe(30)
  })

  it('logs the cause of a refetch if the server names it', async () => {
    const info = vi.spyOn(console, 'info').mockImplementation(() => {})
    const page = await open()
    page.change()
    await pass(2000)
    page.change(undefined, { cause: 'public.tasks' })
    await pass(2000)
    expect(info).toHaveBeenCalledExactlyOnceWith(expect.stringMatching(/refetched .* for public.tasks \(changed\)/))
  })
})
