// @vitest-environment happy-dom
import {
  dehydrate,
  hydrate,
  InfiniteQueryObserver,
  MutationObserver,
  QueryClient,
  QueryObserver,
  type QueryObserverOptions,
} from '@tanstack/query-core'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type KeepFreshOptions, keepFresh } from '../../src/refetch/index.js'
import { addField, pass, Site, type } from '../support/refetch.js'

beforeEach(() => {
  vi.useFakeTimers()
  vi.spyOn(Math, 'random').mockReturnValue(0.5)
  vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const MINUTE = 60_000
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

class Page extends Site {
  readonly queryClient = new QueryClient({ defaultOptions: { queries: { retry: false, staleTime: MINUTE } } })
  readonly fresh
  #batch: { names: string[]; result: Promise<Response> } | undefined

  constructor(options: KeepFreshOptions = {}) {
    super()
    this.fresh = keepFresh(this.url, this.queryClient, options)
    onTestFinished(() => {
      this.fresh.stop()
      this.queryClient.clear()
    })
  }

  get urls(): string[] {
    return this.requests.map(({ url }) => url)
  }

  async read(url: string, init?: RequestInit): Promise<unknown> {
    const response = await this.fresh.fetch(url, init)
    if (!response.ok) throw new Error(String(response.status))
    return response.json()
  }

  /** Sends the reads of one task in one request, as tRPC does. */
  async load(name: string): Promise<unknown> {
    const names = this.#batch?.names ?? []
    names.push(name)
    const send = () => {
      this.#batch = undefined
      return this.fresh.fetch(names.join())
    }
    this.#batch ??= { names, result: sleep(0).then(send) }
    return (await this.#batch.result).json()
  }

  observe(name: string, options: Partial<QueryObserverOptions> = {}) {
    const queryFn = () => this.read(name)
    const observer = new QueryObserver(this.queryClient, { queryKey: [name], queryFn, ...options })
    const result = () => observer.getCurrentResult()
    return { observer, leave: observer.subscribe(() => {}), result, data: () => result().data }
  }

  mutate(mutationFn: (input: unknown) => Promise<unknown>, input?: unknown): void {
    void new MutationObserver(this.queryClient, { mutationFn }).mutate(input)
  }
}

/** Opens a page whose query `a` has its first data, and is subscribed to `t1`. */
async function following(options: Partial<QueryObserverOptions> = {}) {
  const page = new Page()
  const query = page.observe('a', options)
  await pass(100)
  return { page, query }
}

describe('a query', () => {
  it('refetches alone, and subscribes with the signal from before its fetch', async () => {
    const { page, query } = await following()
    page.observe('b')
    await pass(100)
    page.change('t1')
    await pass(19)
    expect(page.requests).toHaveLength(2)
    await pass(5)
    page.change('t2')
    await pass(10)
    expect([query.data(), page.waits]).toEqual([2, [{ ticket: 't3', after: 'a1' }]])
  })

  it('asks for tickets only in its GET requests, and keeps their headers', () => {
    const send = vi.fn(async (_: unknown, _init?: RequestInit) => new Response())
    const page = new Page({ fetch: send })
    const { fetch } = page.fresh
    void fetch('outside')
    page.observe('post', { queryFn: () => fetch('post', { method: 'POST' }) })
    page.observe('get', { queryFn: () => fetch(new Request('http://app.test', { headers: { a: 'b' } })) })
    expect(send.mock.calls.map(([, init]) => init?.cache)).toEqual([undefined, undefined, 'no-store'])
    const headers = new Headers(send.mock.calls[2]?.[1]?.headers)
    expect([headers.get('a'), headers.get('tidewire-live')]).toEqual(['b', 'stream'])
  })

  it.each([
    ['the ticket none', 'none'],
    ['a subscription that the server refuses', undefined],
  ])('backs off after %s', async (_, ticket) => {
    const page = new Page()
    page.script = () => (ticket ? { ticket } : {})
    page.observe('a')
    for (let tenths = 0; tenths < 900; tenths++) {
      await pass(100)
      page.change(undefined, { type: 'refused', code: 'SUBSCRIPTION_LIMIT' })
    }
    expect(page.gaps).toEqual([1, 2, 4, 8, 16, 27, 27])
  })

  it('lets a running fetch end, and follows its ticket', async () => {
    const { page, query } = await following()
    page.latencyMs = 3000
    void query.observer.refetch()
    page.change()
    await pass(10_000)
    expect([page.requests.length, page.tickets]).toEqual([2, ['t2']])
  })

  it.each([
    [300, 0],
    [60_000, 5],
  ])('waits for a mutation of %i ms', async (ms, seconds) => {
    const { page } = await following()
    page.mutate(() => sleep(ms))
    page.change()
    await pass(299)
    expect(page.requests).toHaveLength(1)
    await pass(6000)
    expect(page.gaps).toEqual([seconds])
  })

  it('repeats a refetch that an optimistic update has cancelled', async () => {
    const { page, query } = await following()
    page.change()
    await pass(25)
    await page.queryClient.cancelQueries()
    page.queryClient.setQueryData(['a'], 'optimistic')
    await pass(1100)
    expect([query.data(), page.tickets]).toEqual([2, ['t3']])
  })

  it('subscribes and refetches only while it is shown', async () => {
    const { page, query } = await following({ staleTime: Infinity })
    query.leave()
    expect([page.tickets, page.fresh.stateOf(['a'])]).toEqual([[], undefined])
    const second = page.observe('a', { staleTime: Infinity })
    expect(page.tickets).toEqual(['t1'])
    page.change()
    second.leave()
    await pass(2 * MINUTE)
    expect([page.requests.length, page.sockets[0]?.closedWith]).toEqual([1, expect.anything()])
    const third = page.observe('a', { staleTime: Infinity })
    await pass(20)
    expect(third.data()).toBe(2)
  })

  it('is given up if it is static', async () => {
    const { page } = await following({ staleTime: 'static' })
    const invalidate = vi.spyOn(page.queryClient, 'invalidateQueries')
    page.change()
    await pass(10 * MINUTE)
    expect(invalidate).toHaveBeenCalledOnce()
  })

  it('adds the ticket of each further page, and replaces all at a refetch', async () => {
    const page = new Page()
    const observer = new InfiniteQueryObserver(page.queryClient, {
      queryKey: ['a'],
      queryFn: () => page.read('a'),
      initialPageParam: 0,
      getNextPageParam: () => 1,
    })
    observer.subscribe(() => {})
    await pass(100)
    void observer.fetchNextPage()
    await pass(100)
    expect(page.tickets.sort()).toEqual(['t1', 't2'])
    // The first page changes while the third one loads.
    void observer.fetchNextPage()
    page.change('t1')
    await pass(100)
    expect([observer.getCurrentResult().data?.pages, page.tickets]).toEqual([
      [2, 2, 2],
      ['t4', 't5', 't6'],
    ])

    // Each page counts against the budget.
    const began = performance.now()
    for (let second = 0; second < 120; second++) {
      page.change()
      await pass(1000)
    }
    expect(page.countSince(began + MINUTE)).toBe(30)
  })

  it.each(['stop', 'removeQueries'])('ends its subscriptions and refetches at %s', async (end) => {
    const { page } = await following()
    page.observe('b')
    await pass(100)
    page.change('t1')
    if (end === 'stop') page.fresh.stop()
    else page.queryClient.removeQueries()
    await pass(10 * MINUTE)
    expect([page.requests.length, page.tickets]).toEqual([2, []])
  })

  it('goes on once a mutation has saved the typed text', async () => {
    const { page, query } = await following()
    type(addField('<input id="field">'), 'A "title" ')
    page.change()
    page.mutate(async () => {}, { seen: true })
    await pass(MINUTE)
    expect(query.data()).toBe(1)
    page.mutate(async () => {}, { title: 'A "title"' })
    await pass(300)
    expect(query.data()).toBe(2)
  })
})

describe('the safety net', () => {
  it.each<[string, RequestInit, object, string]>([
    ['a response without a ticket', {}, { ticket: '' }, 'its response has no ticket'],
    ['a read by POST', { method: 'POST' }, {}, 'only GET requests'],
    ['a refused first fetch', {}, { status: 403 }, 'its response has status 403'],
  ])('polls after %s, and says why once', async (name, init, script, why) => {
    const page = new Page()
    page.script = () => script
    page.observe(name, { queryFn: () => page.read('a', init) })
    await pass(85_000)
    expect([page.gaps, page.fresh.stateOf([name])]).toEqual([[27, 27, 27], 'polled'])
    expect(console.warn).toHaveBeenCalledExactlyOnceWith(
      expect.stringContaining(`["${name}"] is polled, because ${why}`),
    )
  })

  it('doubles the time between checks that find the same data, with dates that are equal', async () => {
    const page = new Page()
    page.script = () => ({ data: { due: new Date(0), total: 1n } })
    page.observe('a')
    await pass(16 * MINUTE)
    expect(page.gaps).toEqual([27, 53, 106, 212, 266, 266])
    expect(console.warn).not.toHaveBeenCalled()
  })

  it('keeps its trust if a signal explains what a check has found', async () => {
    const page = new Page()
    page.script = (n) => {
      if (n > 1) page.change()
      return { data: n }
    }
    page.observe('explained')
    await pass(2 * MINUTE)
    expect([page.fresh.stateOf(['explained']), vi.mocked(console.warn).mock.calls]).toEqual(['live', []])
  })

  it('checks with one request, and shows the error only of a second failure', async () => {
    const { page, query } = await following({ retry: 3 })
    page.script = () => ({ status: 502 })
    await pass(50_000)
    expect([page.requests.length, query.result().status, page.fresh.stateOf(['a'])]).toEqual([2, 'success', 'polled'])
    await pass(20_000)
    expect([page.requests.length, query.result().status]).toEqual([3, 'error'])
    // The application's own fetch has its retries.
    void page.queryClient.invalidateQueries()
    await pass(10_000)
    expect(page.requests).toHaveLength(7)
  })

  it.each([
    [502, 5, 'error'],
    [429, 2, 'success'],
  ])('retries the refetch for a signal after status %i as the application says', async (status, requests, shown) => {
    const { page, query } = await following({ retry: 3 })
    page.script = () => ({ status })
    page.change()
    await pass(7500)
    expect([page.requests.length, query.result().status]).toEqual([requests, shown])
  })

  it("stops a query at status 401 until the page's next success", async () => {
    const { page } = await following()
    page.script = (_, { method }) => (method ? {} : { status: 401 })
    await pass(10 * MINUTE)
    expect(page.requests).toHaveLength(2)
    page.script = () => ({})
    page.mutate(() => page.read('login', { method: 'POST' }))
    await pass(100)
    expect([page.urls.slice(2), page.fresh.stateOf(['a'])]).toEqual([['login', 'a'], 'live'])
  })

  it.each([
    ['has its data', false, MINUTE, ['a,b']],
    ['still streams', true, MINUTE, ['a,b']],
    ['never becomes stale', false, Infinity, []],
  ])('fetches a prefetched query once that %s', async (_, isPending, staleTime, urls) => {
    const page = new Page()
    const server = new QueryClient()
    for (const name of ['a', 'b'])
      void server.prefetchQuery({ queryKey: [name], queryFn: () => sleep(50).then(() => 0) })
    if (!isPending) await pass(100)
    hydrate(page.queryClient, dehydrate(server, { shouldDehydrateQuery: () => true }))
    for (const name of ['a', 'b']) page.observe(name, { staleTime, queryFn: () => page.load(name) })
    await pass(20_000)
    expect([page.urls, page.tickets.length]).toEqual([urls, urls.length])
  })

  it('never repeats the POST of a query that never becomes stale', async () => {
    const page = new Page()
    page.observe('checkout', { staleTime: Infinity, queryFn: () => page.read('checkout', { method: 'POST' }) })
    await pass(60 * MINUTE)
    expect(page.requests).toHaveLength(1)
  })

  it.each([
    ['a mutation', (page: Page) => page.mutate(() => page.read('save', { method: 'POST' }))],
    ['a batch', (page: Page) => page.observe('a', { queryFn: () => page.load('a') })],
  ])('leaves a query of another service alone that ends before the request of %s', async (_, request) => {
    const page = new Page()
    const queryFn = vi.fn(() => sleep(5).then(() => 1))
    page.observe('position', { queryFn })
    request(page)
    await pass(10 * MINUTE)
    expect(queryFn).toHaveBeenCalledOnce()
  })

  it('never checks a slow query of another service that never becomes stale', async () => {
    const page = new Page()
    const queryFn = vi.fn(() => sleep(500).then(() => 'payment'))
    page.observe('checkout', { queryFn, staleTime: Infinity })
    page.observe('a', { queryFn: () => page.load('a'), staleTime: Infinity })
    await pass(MINUTE)
    expect([queryFn.mock.calls.length, page.urls]).toEqual([1, ['a', 'a']])
  })

  it("marks no slow query for a mutation's request, but polls a read by POST beside it", async () => {
    const page = new Page()
    const queryFn = vi.fn(() => sleep(100).then(() => 1))
    page.observe('position', { queryFn })
    page.mutate(() => page.read('save', { method: 'POST' }))
    await pass(200)
    page.observe('search', { queryFn: () => sleep(1).then(() => page.read('search', { method: 'POST' })) })
    page.mutate(() => page.read('save', { method: 'POST' }))
    await pass(30_000)
    expect([queryFn.mock.calls.length, page.urls]).toEqual([1, ['save', 'save', 'search', 'search']])
  })

  it('says so if it has been given another QueryClient', async () => {
    void new Page().read('a')
    await pass(100)
    expect(console.warn).toHaveBeenCalledWith(expect.stringContaining('pass it the QueryClient'))
  })
})

describe('queries whose requests start later', () => {
  it('refetch in one request if they have loaded in one', async () => {
    const page = new Page()
    for (const name of ['a', 'b', 'c']) page.observe(name, { queryFn: () => page.load(name) })
    await pass(5)
    page.observe('d', { queryFn: () => page.load('d') })
    await pass(100)
    expect(page.tickets).toEqual(['t1', 't2'])
    page.change('t1')
    await pass(29_000)
    expect(page.urls).toEqual(['a,b,c', 'd', 'a,b,c', 'd', 'a,b,c'])
  })

  it('go on without the one that has failed their batch', async () => {
    const page = new Page()
    page.script = (_, { url }) => (url.includes('b') ? { status: 207, ticket: '' } : {})
    page.observe('a', { queryFn: () => page.load('a') })
    page.observe('b', { queryFn: () => page.load('b').then(() => Promise.reject(new Error('forbidden'))) })
    await pass(2000)
    expect(['a', 'b'].map((name) => page.fresh.stateOf([name]))).toEqual(['live', 'polled'])
  })

  it('take turns if each has a request, and so get tickets of their own', async () => {
    const page = new Page()
    page.script = (n) => ({ bodyMs: n === 2 ? 50 : 0 })
    for (const name of ['a', 'b']) page.observe(name, { queryFn: () => sleep(1).then(() => page.read(name)) })
    await pass(100)
    page.change()
    await pass(2000)
    page.change('t3')
    await pass(2000)
    expect(page.urls).toEqual(['a', 'b', 'a', 'b', 'a'])
  })
})

describe('a stream', () => {
  const streams = (bodyMs: number, headers = {}) => {
    const page = new Page()
    page.script = (_, { live }) => (live === 'stream' ? { ticket: 'stream', bodyMs, headers } : {})
    return page
  }

  it('is followed by one buffered refetch, for its whole batch', async () => {
    const page = streams(0)
    const fast = page.observe('fast', { queryFn: () => page.load('fast') })
    page.observe('slow', { queryFn: () => page.load('slow').then((data) => sleep(4400).then(() => data)) })
    await pass(100)
    expect(fast.data()).toBe(1)
    await pass(20_000)
    expect(page.requests.map(({ url, live }) => `${url} ${live}`)).toEqual(['fast,slow stream', 'fast,slow 1'])
    expect(page.tickets).toEqual(['t2'])
  })

  it.each([
    ['takes over 5 s', 5100, {}],
    ['has events', 100, { 'Content-Type': 'text/event-stream' }],
  ])('is never repeated if it %s', async (_, bodyMs, headers) => {
    const page = streams(bodyMs, headers)
    page.observe('reply')
    await pass(60 * MINUTE)
    expect([page.requests.length, page.fresh.stateOf(['reply'])]).toEqual([1, undefined])
  })
})

describe('the budget', () => {
  it("pauses after status 429 to the user's own write", async () => {
    const { page } = await following()
    page.script = (_, { method }) => (method ? { status: 429 } : {})
    page.mutate(() => page.fresh.fetch('save', { method: 'POST' }))
    await pass(100)
    page.change()
    await pass(29_000)
    expect([page.urls, page.fresh.stateOf(['a'])]).toEqual([['a', 'save'], 'paused'])
  })

  it('is left to signals by the checks of many queries, which are still in time', async () => {
    const page = new Page()
    const queries = Array.from({ length: 40 }, (_, n) => page.observe(`q${n}`))
    await pass(40_000)
    page.change(String(page.tickets.at(-1)))
    await pass(50)
    expect(queries.filter((query) => query.data() === 2).length).toBeGreaterThan(0)
    await pass(5 * MINUTE)
    expect(queries.filter((query) => query.data() !== 2)).toEqual([])
  })

  it('can be chosen, and names a wrong value', async () => {
    const page = new Page({ requestsPerMinute: Infinity })
    page.observe('a')
    for (let second = 0; second < 60; second++) {
      await pass(1000)
      page.change()
    }
    expect(page.requests).toHaveLength(60)
    expect(() => new Page({ requestsPerMinute: 0 })).toThrow('requestsPerMinute must be above 0')
  })
})
