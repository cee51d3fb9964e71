import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type LiveEndpoints, type LiveEndpointsOptions, liveEndpoints } from '../../src/endpoints/index.js'

const realFetch = globalThis.fetch
const LIVE = { 'Tidewire-Live': '1' }
const issue = () => Response.json({ ticket: 'ticket', whole: [], timed: [] })

let servers = 0
let url: string
let live: LiveEndpoints
let reply: (init: RequestInit) => Response | Promise<Response>
let posts: { url: string; init: RequestInit; age_ms: number; statements: { sql: string; params: unknown[] }[] }[]
let now: number

beforeEach(() => {
  servers++
  url = `http://tidewire-${servers}.test`
  live = liveEndpoints({ url, key: 'key', timeoutMs: 60_000 })
  reply = issue
  posts = []
  now = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now)
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  // This runtime posts with `fetch`. post.test.ts has Node's way.
  vi.stubGlobal('navigator', { userAgent: 'Deno' })
  vi.stubGlobal('fetch', async (url: string, init: RequestInit) => {
    posts.push({ url, init, ...JSON.parse(init.body as string) })
    return reply(init)
  })
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  vi.stubGlobal('fetch', realFetch)
})

const ticket = async () => (await live.track(() => live.record('select 1'))).ticket
const sqlOf = (post = posts[0]) => post?.statements.map(({ sql }) => sql)

describe('a registration', () => {
  it('is left out without a key, and the log says why', async () => {
    live = liveEndpoints({ url, key: undefined })
    expect([await ticket(), posts]).toEqual(['none', []])
    expect(console.warn).toHaveBeenCalledWith(expect.stringContaining('TIDEWIRE_KEY'))
  })

  it("has its own statement, although a loader like Prisma's merges the calls of one tick", async () => {
    let waiting: number[] = []
    async function findUnique(id: number) {
      waiting.push(id)
      await new Promise((resolve) => process.nextTick(resolve))
      if (waiting.length) live.record(`select ${waiting}`)
      waiting = []
    }
    const handler = live(() => findUnique(3).then(() => new Response()))
    const request = new Request('http://app.test', { headers: LIVE })
    await Promise.all([live.track(() => findUnique(1)), live.track(() => findUnique(2)), handler(request)])
    expect(posts.map((post) => sqlOf(post)?.join()).sort()).toEqual(['select 1', 'select 2', 'select 3'])
  })

  it('has the key, each statement once, the age with the timeout, and the time without it', async () => {
    live.record('outside')
    const result = await live.track(async () => {
      for (const id of [1, 2, 1]) live.record('select $1', [id])
      now += 40
      return 'rows'
    })
    expect(result).toEqual({ value: 'rows', ticket: 'ticket' })
    const statements = [1, 2].map((id) => ({ sql: 'select $1', params: [id] }))
    const init = { headers: { authorization: 'Bearer key', 'tidewire-took-ms': '40.0' }, cache: 'no-store' }
    expect(posts).toMatchObject([{ url: `${url}/v1/tickets`, init, age_ms: 60_040, statements }])
  })

  it.each([
    [2n ** 63n, '9223372036854775808'],
    [new Date(0), '1970-01-01T00:00:00.000Z'],
    [new Date(NaN), {}],
    [undefined, null],
    [false, false],
    [NaN, {}],
    ['x'.repeat(1000), 'x'.repeat(1000)],
    ['x'.repeat(1001), {}],
    [Buffer.from('x'), {}],
    [{ toJSON: () => 1 }, {}],
    [
      [1, 2n, null],
      [1, '2', null],
    ],
    [[1, [2]], {}],
  ])('sends parameter %# as the server reads it', async (value, sent) => {
    await live.track(() => live.record('select $1', [value]))
    expect(posts[0]?.statements[0]?.params).toEqual([sent])
  })

  it('sends what fits in 1 MiB, and a statement that makes the ticket timed', async () => {
    await live.track(() => {
      for (let n = 0; n < 600; n++) live.record(`select ${n}`, ['€'.repeat(1000)])
      live.record('select small')
    })
    expect(Buffer.byteLength(posts[0]?.init.body as string)).toBeLessThan(1 << 20)
    expect(sqlOf()?.slice(-3)).toEqual(['select 328', '', 'select small'])
  })

  it('gets the statements of nested calls, and of another copy of the module', async () => {
    vi.resetModules()
    const other = (await import('../../src/endpoints/index.js')).liveEndpoints({ url, key: 'key' })
    await live.track(() => other.track(() => other.record('select 1')))
    expect(posts.map(sqlOf)).toEqual([['select 1'], ['select 1']])
  })

  it('is not made without statements, which is logged once', async () => {
    expect([await live.track(() => 1), await live.track(() => 2)]).toMatchObject([{ ticket: null }, { ticket: null }])
    expect(console.warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('live.trace'))
  })

  it.each([
    ['a network error', () => Promise.reject(new TypeError('fetch failed'))],
    ['a wrong key', () => Response.json({ code: 'UNAUTHORIZED', detail: 'wrong key' }, { status: 401 })],
    ['rejected statements', () => new Response('', { status: 413 })],
    ['an earlier release', () => new Response('not found', { status: 404 })],
    ['another server', () => Response.json({ ticket: 'a\nb' })],
  ])('pauses for 5 s after %s, and logs that once', async (_, failure) => {
    reply = failure
    for (now of [0, 4999, 5000]) expect(await ticket()).toBe('none')
    expect(posts).toHaveLength(2)
    expect(console.warn).toHaveBeenCalledOnce()
    reply = issue
    now = 10_000
    expect(await ticket()).toBe('ticket')
  })

  it('ends at the timeout', async () => {
    live = liveEndpoints({ url, key: 'key', timeoutMs: 1 })
    reply = ({ signal }) => once(signal as AbortSignal, 'abort').then(() => Promise.reject(signal?.reason))
    expect(await ticket()).toBe('none')
  })

  it('drops a ticket that a busy process has seen too late', async () => {
    reply = () => {
      now += 60_001
      return issue()
    }
    expect(await ticket()).toBe('none')
  })
})

/** Serves a listener of `node:http`, and returns a function that sends it a request. */
async function listen(listener: RequestListener): Promise<(init: RequestInit) => Promise<Response>> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  return (init) => realFetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, init)
}

/** A response whose body runs a statement before its last part. */
interface Script {
  readonly status?: number
  readonly headers?: Record<string, string>
  readonly discards?: boolean
  /** Whether a statement runs before the response begins, too. */
  readonly readsFirst?: boolean
  /** The last part waits for this. */
  readonly gate?: Promise<unknown>
}

async function* body({ status, discards, gate }: Script): AsyncGenerator<Uint8Array> {
  if (status !== 304) yield Buffer.from('ro')
  await (gate ?? new Promise((resolve) => setImmediate(resolve)))
  live.record('select 1')
  if (discards) live.discard()
  if (status !== 304) yield Buffer.from('ws')
}

const wrappers = {
  fetch(script: Script, init: RequestInit): Promise<Response> {
    const handler = live(async () => {
      if (script.readsFirst) live.record('select 0')
      const stream = Readable.toWeb(Readable.from(body(script))) as ReadableStream
      if (script.status !== 304) return new Response(stream, script)
      await new Response(stream).text()
      return new Response(null, script)
    })
    return handler(new Request('http://app.test', init))
  },
  async node(script: Script, init: RequestInit): Promise<Response> {
    const send = await listen(
      live((_: IncomingMessage, response: ServerResponse) => {
        if (script.readsFirst) live.record('select 0')
        Readable.from(body(script)).pipe(response.writeHead(script.status ?? 200, script.headers))
      }),
    )
    return send(init)
  },
}

describe.each(Object.entries(wrappers))('the wrapper for %s', (_, serve) => {
  it.each<[string, Script, RequestInit, string | null]>([
    ['a live request', {}, { headers: LIVE }, 'ticket'],
    ['status 304', { status: 304 }, { headers: LIVE }, 'ticket'],
    ['status 207', { status: 207 }, { headers: LIVE }, null],
    ['a discarded request', { discards: true }, { headers: LIVE }, 'none'],
    ['status 403', { status: 403 }, { headers: LIVE }, null],
    ['an event stream', { headers: { 'content-type': 'text/event-stream' } }, { headers: LIVE }, null],
    ['a POST', {}, { headers: LIVE, method: 'POST' }, null],
    ['a plain request', {}, {}, null],
  ])('answers %s', async (_, script, init, expected) => {
    const response = await serve(script, init)
    const { status = 200 } = script
    expect([response.status, await response.text()]).toEqual([status, status === 304 ? '' : 'rows'])
    expect(response.headers.get('tidewire-ticket')).toBe(expected)
    expect(posts).toHaveLength(expected === 'ticket' ? 1 : 0)
  })

  it('keeps live and plain responses apart in caches', async () => {
    const headers = { 'Cache-Control': 'max-age=60', 'CDN-Cache-Control': 'max-age=60', Vary: 'Origin' }
    const read = async (init: RequestInit) => {
      const response = await serve({ headers, readsFirst: true }, init)
      return Object.keys(headers).map((name) => response.headers.get(name))
    }
    expect(await read({ headers: LIVE })).toEqual(['no-store', null, 'Origin'])
    expect(await read({})).toEqual(['max-age=60', 'max-age=60', 'Origin, Tidewire-Live'])
  })

  it('leaves a plain response that has run no statement to the caches', async () => {
    const response = await serve({}, {})
    expect([await response.text(), response.headers.get('vary')]).toEqual(['rows', null])
  })

  it('lets a stream pass if the page allows that, and gives a whole body its ticket', async () => {
    const init = { headers: { 'Tidewire-Live': 'stream' } }
    const gate = new AbortController()
    const streamed = await serve({ gate: once(gate.signal, 'abort') }, init)
    gate.abort()
    expect([streamed.headers.get('tidewire-ticket'), await streamed.text(), posts]).toEqual(['stream', 'rows', []])

    // No pause of a busy machine may make the next body late.
    vi.useFakeTimers({ toFake: ['setTimeout', 'Date'] })
    onTestFinished(() => void vi.useRealTimers())
    const whole = await serve({}, init)
    expect([whole.headers.get('tidewire-ticket'), await whole.text()]).toEqual(['ticket', 'rows'])
  })

  it('responds whatever the registration throws', async () => {
    reply = () => Promise.reject('no error')
    const response = await serve({}, { headers: LIVE })
    expect([await response.text(), response.headers.get('tidewire-ticket')]).toEqual(['rows', 'none'])
  })
})

it('the wrapper for fetch passes on further arguments, and a response with immutable headers', async () => {
  const handler = live((_, text: string) => {
    live.record('select 1')
    return realFetch(`data:text/plain,${text}`)
  })
  const response = await handler(new Request('http://app.test'), 'rows')
  expect([await response.text(), response.headers.get('vary')]).toEqual(['rows', 'Tidewire-Live'])
})

describe('the route', () => {
  const routeOf = () => decodeURIComponent(new Headers(posts[0]?.init.headers).get('tidewire-route') ?? '')
  const read = () => live.record('select 1')

  it('of a fetch handler is its path without the query', async () => {
    await live(() => Response.json(read() ?? 1))(new Request('http://app.test/api/tasks?token=a', { headers: LIVE }))
    expect(routeOf()).toBe('/api/tasks')
  })

  it.each([
    ['', '/teams/:team', '/teams/:team', '1'],
    ['/app', '/teams/:team', '/app/teams/:team', '1'],
    ['/acme', '/teams/:team', '/acme/teams/:team', null],
    ['', '/trpc/*rest', '/', null],
  ])('of Express below "%s" with the pattern %s is %s', async (baseUrl, path, route, isTemplate) => {
    const send = await listen(
      live.node((request, response) => {
        Object.assign(request, { app: { path: () => '/app' }, baseUrl, route: { path } })
        response.end(read())
      }),
    )
    await send({ headers: LIVE })
    expect([routeOf(), new Headers(posts[0]?.init.headers).get('tidewire-template')]).toEqual([route, isTemplate])
  })

  it('of track is the name of its function', async () => {
    await live.track(read)
    expect(routeOf()).toBe('track/read')
  })
})

describe('a page', () => {
  const DOCUMENT = '<html><head></head></html>'

  function handlerOf(options: LiveEndpointsOptions, html = DOCUMENT) {
    live = liveEndpoints({ url, key: 'key', timeoutMs: 60_000, pages: true, ...options })
    const handler = live(({ headers }) => {
      live.record('select 1')
      const referer = headers.get('referer') ?? 'none'
      return new Response(html, { headers: { 'content-type': 'text/html', referer } })
    })
    // With `Tidewire-Live`, no pause of a busy machine makes the page count as a stream.
    return (path: string, headers: object = LIVE) =>
      handler(new Request(`http://app.test${path}`, { headers: { ...headers } }))
  }

  it('of a fetch handler has the script below the option root, which a proxy may remove', async () => {
    const get = handlerOf({ root: '/app/' })
    expect(await (await get('/app/tasks')).text()).toContain('<script src="/app/_tidewire/script">')
    for (const path of ['/app/_tidewire/script', '/_tidewire/script']) {
      expect((await get(path)).headers.get('content-type')).toContain('javascript')
    }
  })

  it.each([
    ['//other.test', '/other.test'],
    ['/\\other.test', '/%5Cother.test'],
    ['/"><b>', '/%22%3E%3Cb%3E'],
    ['/caf%C3%A9', '/caf%C3%A9'],
  ])('that Express has mounted at %s has the root %s', async (baseUrl, root) => {
    live = liveEndpoints({ url, key: 'key', timeoutMs: 60_000, pages: true })
    const send = await listen((request, response) =>
      live.middleware(Object.assign(request, { baseUrl }), response, () => {
        live.record('select 1')
        response.setHeader('content-type', 'text/html').end(DOCUMENT)
      }),
    )
    expect(await (await send({})).text()).toContain(`<script src="${root}/_tidewire/script">`)
  })

  it.each(['http://app.test/list', 'none'])('of a fetch handler is refreshed with the referrer %s', async (referer) => {
    const headers = { 'Tidewire-Live': 'page', Referer: 'http://app.test/', 'Tidewire-Referer': referer }
    expect((await handlerOf({})('/', headers)).headers.get('referer')).toBe(referer)
  })

  // A scan in quadratic time would not end.
  it.each(['<!--', '<script ', '<a b="', '<a = ', '<a======', '<!---->'])('is not a long run of %s', async (part) => {
    const html = part.repeat((2 << 20) / part.length)
    expect((await (await handlerOf({}, html)('/')).text()).length).toBe(html.length)
  })

  it.each([
    ['', undefined, false],
    ['', true, true],
    ['true', undefined, true],
    ['0', undefined, false],
    ['1', false, false],
  ])('in a test with TIDEWIRE_ENABLED="%s" and enabled: %s is live: %s', async (variable, enabled, isLive) => {
    vi.stubEnv('TIDEWIRE_ENABLED', variable)
    const html = await (await handlerOf({ enabled })('/')).text()
    expect([html !== DOCUMENT, await ticket()]).toEqual([isLive, isLive ? 'ticket' : 'none'])
    expect(console.warn).not.toHaveBeenCalled()
  })
})

it('another value of TIDEWIRE_ENABLED is an error', () => {
  vi.stubEnv('TIDEWIRE_ENABLED', 'yes')
  expect(() => liveEndpoints({ url })).toThrow('TIDEWIRE_ENABLED is "yes"')
})

describe('a held response of Node', () => {
  it('calls back each write, and keeps repeated headers and the status text', async () => {
    const send = await listen(
      live.node(async (_, response) => {
        live.record('select 1')
        response.writeHead(200, 'Fine', ['Set-Cookie', 'a=1', 'Set-Cookie', 'b=2']).flushHeaders()
        const buffer = Buffer.from('ro')
        await new Promise((resolve) => response.write(buffer, resolve))
        response.end(buffer.fill('ws'))
      }),
    )
    const response = await send({ headers: LIVE })
    expect([response.statusText, response.headers.getSetCookie()]).toEqual(['Fine', ['a=1', 'b=2']])
    expect([await response.text(), response.headers.get('tidewire-ticket')]).toEqual(['rows', 'ticket'])
  })

  it('looks sent, and stays as it was when it ended', async () => {
    let seen: boolean[] = []
    const send = await listen(
      live.node((_, response) => {
        live.record('select 1')
        response.setHeader('content-length', 4).end('rows')
        seen = [response.headersSent, response.writableEnded]
        response.statusCode = 404
        response.setHeader('content-length', 1)
      }),
    )
    const response = await send({ headers: LIVE })
    expect([response.status, await response.text(), seen]).toEqual([200, 'rows', [true, true]])
  })

  it('is not held if it is an event stream', async () => {
    const send = await listen(
      live.node((_, response) => response.writeHead(200, { 'content-type': 'text/event-stream' }).write('event')),
    )
    const first = await (await send({ headers: LIVE })).body?.getReader().read()
    expect(new TextDecoder().decode(first?.value)).toBe('event')
  })
})

it('trace names the drivers that it takes', () => {
  expect(() => live.trace({ prepare() {} })).toThrow('pg, postgres.js or mysql2')
})
