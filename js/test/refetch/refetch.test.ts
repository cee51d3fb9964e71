// @vitest-environment happy-dom
import {
  InfiniteQueryObserver,
  MutationObserver,
  QueryClient,
  QueryObserver,
  type QueryObserverOptions,
} from '@tanstack/query-core'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { ConnectionState } from '../../src/connection/state.js'
import { keepFresh, whenChanged } from '../../src/refetch/index.js'
import type { Store } from '../../src/util/observable.js'
import { type Sent, World } from '../support/fake.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms)
const gapsOf = (times: number[]) => times.slice(1).map((time, i) => Math.round((time - Number(times[i])) / 1000))

function show(state: DocumentVisibilityState): void {
  Object.defineProperty(document, 'visibilityState', { value: state, configurable: true })
  onTestFinished(() => void Reflect.deleteProperty(document, 'visibilityState'))
  document.dispatchEvent(new Event('visibilitychange'))
}

/** A page with a backend whose n-th response has the data n and the ticket `tn`. */
class Page extends World {
  readonly queryClient = new QueryClient({ defaultOptions: { queries: { retry: false, staleTime: Infinity } } })
  readonly requests: { readonly url: string; readonly at: number; readonly init: RequestInit | undefined }[] = []
  readonly fresh = keepFresh(this.client, this.queryClient, { fetch: (url, init) => this.#serve(String(url), init) })
  latencyMs = 10
  respond = (n: number): Response => answer(n, `t${n}`)
  #signals = 0
  readonly #ended = new Set<unknown>()

  static async open(welcome: Record<string, unknown> = { tickets: true }): Promise<Page> {
    const page = new Page({ heartbeatMs: 1e9 })
    await page.connect(welcome)
    onTestFinished(() => {
      page.fresh.stop()
      page.queryClient.clear()
      page.client.close()
    })
    return page
  }

  /** The subscriptions that the server has. */
  get open(): Sent[] {
    const ended = [...this.#ended, ...this.socket.of('unsubscribe').map(({ sid }) => sid)]
    return this.socket.of('subscribe').filter(({ sid }) => !ended.includes(sid))
  }

  get tickets(): unknown[] {
    return this.open.map(({ ticket }) => ticket)
  }

  get gaps(): number[] {
    return gapsOf(this.requests.map(({ at }) => at))
  }

  /** Ends the subscriptions to a ticket, or all, with a frame. */
  signal(only?: string, frame: { type: string; code?: string } = { type: 'changed' }): void {
    for (const { sid } of this.open.filter(({ ticket }) => !only || ticket === only)) {
      this.#ended.add(sid)
      this.#signals++
      this.socket.reply({ ...frame, sid, at: `a${this.#signals}` })
    }
  }

  async read(url: string): Promise<unknown> {
    const response = await this.fresh.fetch(url)
    if (!response.ok) throw new Error(String(response.status))
    return response.json()
  }

  observe(name: string, options: Partial<QueryObserverOptions> = {}) {
    const queryFn = () => this.read(name)
    const observer = new QueryObserver(this.queryClient, { queryKey: [name], queryFn, ...options })
    return { observer, leave: observer.subscribe(() => {}), data: () => observer.getCurrentResult().data }
  }

  async #serve(url: string, init: RequestInit | undefined): Promise<Response> {
    const n = this.requests.push({ url, init, at: performance.now() })
    await new Promise((resolve) => setTimeout(resolve, this.latencyMs))
    return this.respond(n)
  }
}

function answer(data: unknown, ticket: string | undefined, status = 200): Response {
  const headers = new Headers(ticket ? { 'Tidewire-Ticket': ticket } : {})
  return { ok: status < 300, status, headers, json: async () => data } as Response
}

/** Opens a page whose query `a` has its first data, and is subscribed to `t1`. */
async function following(options: Partial<QueryObserverOptions> = {}) {
  const page = await Page.open()
  const query = page.observe('a', options)
  await pass(100)
  return { page, query }
}

describe('keepFresh', () => {
  it('refetches only the signalled query, and subscribes with the signal from before the fetch', async () => {
    const { page, query } = await following()
    page.observe('b')
    await pass(100)
    expect(page.open).toEqual([
      { type: 'subscribe', sid: '1', ticket: 't1' },
      { type: 'subscribe', sid: '2', ticket: 't2' },
    ])
    page.signal('t1')
    await pass(19)
    expect(page.requests).toHaveLength(2)
    await pass(5)
    page.signal('t2')
    await pass(10)
    expect(query.data()).toBe(3)
    expect(page.open).toMatchObject([{ ticket: 't3', after: 'a1' }])
  })

  it('asks for tickets only in the GET requests of queries, and keeps their headers', async () => {
    const page = await Page.open()
    const { fetch } = page.fresh
    void fetch('outside')
    page.observe('post', { queryFn: () => fetch('post', { method: 'POST' }) })
    page.observe('get', { queryFn: () => fetch(new Request('http://app.test', { headers: { a: 'b' } })) })
    expect(page.requests.map(({ init }) => init?.cache)).toEqual([undefined, undefined, 'no-store'])
    const headers = new Headers(page.requests[2]?.init?.headers)
    expect([headers.get('a'), headers.get('tidewire-live')]).toEqual(['b', '1'])
  })

  it.each([
    ['changing answers', (n: number) => n, [1, 1, 1, 1, 1, 1, 1]],
    ['unchanged answers', () => 0, [1, 1, 2, 4, 5, 5, 5]],
  ])('paces the refetches of %s', async (_, data, gaps) => {
    const page = await Page.open()
    page.respond = (n) => answer(data(n), `t${n}`)
    page.observe('a')
    while (page.requests.length < 9) {
      await pass(50)
      page.signal()
    }
    expect(page.gaps.slice(1)).toEqual(gaps)
  })

  const LIMIT = 'SUBSCRIPTION_LIMIT'
  it.each([
    ['the ticket none', { tickets: true }, 'none', undefined],
    ['a server without tickets', {}, 't', undefined],
    ['a refusal', { tickets: true }, 't', { type: 'refused', code: LIMIT }],
    ['a subscription that the server ends', { tickets: true }, 't', { type: 'unsubscribed', code: LIMIT }],
  ])('backs off after %s', async (_, welcome, ticket, frame) => {
    const page = await Page.open(welcome)
    page.respond = (n) => answer(n, ticket)
    page.observe('a')
    while (page.requests.length < 8) {
      await pass(100)
      if (frame) page.signal(undefined, frame)
    }
    expect(page.gaps).toEqual([1, 2, 4, 8, 16, 30, 30])
    if (!frame) expect(page.socket.of('subscribe')).toEqual([])
  })

  it('sends no ticket through the shared worker of an earlier release', async () => {
    const page = await Page.open()
    const state = page.client.connection as Store<ConnectionState>
    state._set({ ...state.getSnapshot(), tabs: 'shared' })
    page.observe('a')
    await pass(1100)
    expect([page.requests.length, page.tickets]).toEqual([2, []])
  })

  it('subscribes again after a reconnect, with the same ticket and signal', async () => {
    const { page } = await following()
    page.signal()
    await pass(100)
    const before = page.open
    expect(before).toMatchObject([{ ticket: 't2', after: 'a1' }])
    page.socket.end(1006)
    await page.reconnect({ tickets: true })
    expect(page.open).toEqual(before)
  })

  it('lets a running fetch end, and follows its ticket', async () => {
    const { page, query } = await following()
    page.latencyMs = 3000
    void query.observer.refetch()
    page.signal()
    await pass(10_000)
    expect([query.data(), page.tickets]).toEqual([2, ['t2']])
  })

  it.each([
    [300, 0],
    [60_000, 5],
  ])('waits for a mutation of %i ms', async (ms, seconds) => {
    const { page } = await following()
    const mutationFn = () => new Promise((resolve) => setTimeout(resolve, ms))
    void new MutationObserver(page.queryClient, { mutationFn }).mutate()
    page.signal()
    await pass(299)
    expect(page.requests).toHaveLength(1)
    await pass(6000)
    expect(page.gaps).toEqual([seconds])
  })

  it('repeats a refetch that an optimistic update has cancelled', async () => {
    const { page, query } = await following()
    page.signal()
    await pass(25)
    await page.queryClient.cancelQueries()
    page.queryClient.setQueryData(['a'], 'optimistic')
    await pass(1100)
    expect([query.data(), page.tickets]).toEqual([3, ['t3']])
  })

  const offline = () => {
    throw new TypeError('offline')
  }
  it.each([
    ['status 503', () => answer(0, undefined, 503), 3],
    ['status 429', () => answer(0, undefined, 429), 3],
    ['a network error', offline, 3],
    ['status 403', () => answer(0, undefined, 403), 1],
    ['a response without a ticket', () => answer(2, undefined), 2],
  ])('repeats a refetch with %s only if that may pass', async (_, failure, data) => {
    const { page, query } = await following()
    page.respond = (n) => (n === 2 ? failure() : answer(n, `t${n}`))
    page.signal()
    await pass(60_000)
    expect(query.data()).toBe(data)
    void query.observer.refetch()
    await pass(100)
    expect(page.tickets).toEqual([`t${page.requests.length}`])
  })

  it('does not repeat the failed first fetch of a query', async () => {
    const page = await Page.open()
    page.respond = offline
    page.observe('a')
    await pass(60_000)
    expect(page.requests).toHaveLength(1)
  })

  it('waits while the page is hidden', async () => {
    const { page, query } = await following()
    page.socket.answersHeartbeats = true
    show('hidden')
    page.signal()
    await pass(60_000)
    expect(query.data()).toBe(1)
    show('visible')
    await pass(20)
    expect(query.data()).toBe(2)
  })

  it('subscribes and refetches only while the query is active', async () => {
    const { page, query } = await following()
    query.leave()
    expect(page.tickets).toEqual([])
    const second = page.observe('a')
    expect(page.tickets).toEqual(['t1'])
    page.signal()
    second.leave()
    await pass(5000)
    expect(page.requests).toHaveLength(1)
    const third = page.observe('a')
    await pass(20)
    expect(third.data()).toBe(2)
  })

  it('gives up a static query', async () => {
    const { page } = await following({ staleTime: 'static' })
    const invalidate = vi.spyOn(page.queryClient, 'invalidateQueries')
    page.signal()
    await pass(10_000)
    expect(invalidate).toHaveBeenCalledOnce()
  })

  it('adds the ticket of each further page, and replaces all at a refetch', async () => {
    const page = await Page.open()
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
    page.signal('t1')
    await pass(100)
    expect([observer.getCurrentResult().data?.pages, page.tickets]).toEqual([
      [4, 5, 6],
      ['t4', 't5', 't6'],
    ])
  })

  it("gives a batch's ticket to all its queries, which then refetch one at a time", async () => {
    const page = await Page.open()
    let batch: { names: string[]; result: Promise<unknown> } | undefined
    async function send(names: string[]): Promise<unknown> {
      await new Promise((resolve) => setTimeout(resolve))
      batch = undefined
      return page.read(names.join())
    }
    function load(name: string): Promise<unknown> {
      const names = batch?.names ?? []
      names.push(name)
      batch ??= { names, result: send(names) }
      return batch.result
    }
    for (const name of ['a', 'b']) page.observe(name, { queryFn: () => load(name) })
    await pass(100)
    expect(page.tickets).toEqual(['t1', 't1'])
    page.signal()
    await pass(100)
    expect(page.requests.map(({ url }) => url)).toEqual(['a,b', 'a', 'b'])
    expect(page.tickets).toEqual(['t2', 't3'])
  })

  it.each(['stop', 'removeQueries'])('ends its subscriptions and refetches at %s', async (end) => {
    const { page } = await following()
    page.observe('b')
    await pass(100)
    page.signal('t1')
    if (end === 'stop') page.fresh.stop()
    else page.queryClient.removeQueries()
    await pass(5000)
    expect([page.requests.length, page.tickets]).toEqual([2, []])
  })
})

describe('whenChanged', () => {
  it('refetches after a change once the page is visible, and repeats that until it is stopped', async () => {
    const page = await Page.open()
    page.socket.answersHeartbeats = true
    const calls: number[] = []
    const stop = whenChanged(page.client, 't', () => calls.push(performance.now()))
    await pass(5000)
    show('hidden')
    page.signal()
    await pass(5000)
    expect(calls).toEqual([])
    show('visible')
    await pass(90_000)
    stop()
    await pass(90_000)
    expect(gapsOf(calls)).toEqual([4, 8, 16, 30, 30])
  })

  it.each([
    ['changes', { tickets: true }, [1, 1, 1, 1]],
    ['a server without tickets', {}, [2, 4, 8, 16]],
  ])('paces the refetches for %s across tickets', async (_, welcome, gaps) => {
    const page = await Page.open(welcome)
    const calls: number[] = []
    function follow(): void {
      const stop = whenChanged(page.client, `t${calls.length}`, () => {
        calls.push(performance.now())
        stop()
        if (calls.length < 5) follow()
      })
      page.signal()
    }
    follow()
    await pass(60_000)
    expect(gapsOf(calls)).toEqual(gaps)
  })

  it('unsubscribes when it is stopped, and does nothing without a ticket', async () => {
    const page = await Page.open()
    const refetch = vi.fn()
    whenChanged(page.client, null, refetch)
    whenChanged(page.client, 't', refetch)()
    page.socket.reply({ type: 'changed', sid: '1', at: 'a' })
    page.socket.reply({ type: 'refused', re: 'unsubscribe', sid: '1', code: 'SUBSCRIPTION_UNKNOWN' })
    await pass(60_000)
    expect(page.socket.sent.slice(1).map(({ type }) => type)).toEqual(['subscribe', 'unsubscribe'])
    expect(refetch).not.toHaveBeenCalled()
  })
})
