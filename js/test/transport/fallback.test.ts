import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type ClientOptions, createClient } from '../../src/index.js'
import { openDocument } from '../../src/integrations/yjs/index.js'
import { HttpSocket } from '../../src/transport/http-socket.js'
import { Slot } from '../../src/transport/slot.js'
import { type FakeSocket, settle, World } from '../support/fake.js'

const WELCOME = JSON.stringify({
  type: 'welcome',
  protocol: 1,
  connection: 'c-http',
  session: 's-me',
  node: 'n1',
  heartbeatMs: 600_000,
})

interface Body {
  readonly frames?: string[]
  readonly after?: number
  readonly stream?: boolean
  readonly waitMs?: number
  readonly close?: { readonly code: number }
}

/** The HTTP side of a server, in place of `fetch`. It answers a hello and nothing else. */
class FakeHttp {
  readonly sends: (Body & { readonly keepalive: boolean | undefined })[] = []
  readonly receives: (Body & { readonly signal: AbortSignal })[] = []
  opens = 0
  open = async () => Response.json({ id: 'secret' })
  readonly #frames: string[] = []
  #writeToStream: ((text: string) => void) | undefined

  push(frame: string): void {
    this.#frames.push(frame)
    this.#writeToStream?.(`data: ${frame}\n\n`)
  }

  readonly fetch = async (url: string, init: RequestInit): Promise<Response> => {
    const body = JSON.parse(init.body as string) as Body
    if (url.endsWith('/receive')) return this.#receive(body, init.signal as AbortSignal)
    if (url.endsWith('/send')) {
      this.sends.push({ ...body, keepalive: init.keepalive })
      if (body.frames?.some((frame) => frame.includes('"hello"'))) this.push(WELCOME)
      return new Response(null, { status: 204 })
    }
    this.opens++
    return this.open()
  }

  #receive(body: Body, signal: AbortSignal): Response {
    this.receives.push({ ...body, signal })
    const frames = this.#frames.slice(body.after).map((frame) => `data: ${frame}\n\n`)
    const events = `event: open\ndata: ${body.after}\n\n${frames.join('')}`
    if (!body.stream) return new Response(events)
    const start = (stream: ReadableStreamDefaultController) => {
      this.#writeToStream = (text) => stream.enqueue(new TextEncoder().encode(text))
      this.#writeToStream(events)
      signal.addEventListener('abort', () => {
        this.#writeToStream = undefined
        stream.error(signal.reason)
      })
    }
    return new Response(new ReadableStream({ start }))
  }
}

let http: FakeHttp

// The stubs outlast each test, because a client that is closed afterwards still sends a request.
beforeEach(() => {
  vi.useFakeTimers()
  vi.clearAllTimers()
  vi.stubGlobal('document', undefined)
  vi.stubGlobal('addEventListener', undefined)
  http = new FakeHttp()
  vi.stubGlobal('fetch', http.fetch)
})

/** Begins to connect a client that finds WebSocket as a global, and so may fall back by default. */
async function dial(options: Partial<ClientOptions> = {}): Promise<World> {
  const world = new World(options, ({ WebSocket, ...rest }) => {
    vi.stubGlobal('WebSocket', WebSocket)
    return createClient(rest)
  })
  onTestFinished(() => world.client.close())
  world.client.connect()
  await settle()
  return world
}

/** Lets time pass, and the transports load if that has begun. */
async function pass(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms)
  await vi.dynamicImportSettled()
  await settle()
}

async function fail(socket: FakeSocket): Promise<void> {
  socket.end(1006)
  await pass(0)
}

async function connectByHttp(): Promise<World> {
  const world = await dial()
  await fail(world.socket)
  await fail(world.socket)
  expect(world.state).toMatchObject({ status: 'connected', transport: 'stream' })
  return world
}

describe.each([
  ['rejects the request', async () => Response.json({ code: 'METHOD_NOT_ALLOWED' }, { status: 405 })],
  ['has a proxy that answers with a page', async () => new Response('<html>', { status: 404 })],
  ['is on another origin', () => Promise.reject(new TypeError('Failed to fetch'))],
])('an older server that %s', (_, open) => {
  beforeEach(() => {
    http.open = open
  })

  async function statesOfOutage(options: Partial<ClientOptions>): Promise<unknown[]> {
    vi.setSystemTime(0)
    const world = await dial(options)
    const states: unknown[] = []
    const stop = world.client.connection.subscribe((state) => states.push(state))
    for (let failures = 0; failures < 3; failures++) {
      await fail(world.socket)
      await pass((world.state.retryAt as number) - Date.now() + 1)
    }
    await world.accept()
    expect(world.state).toMatchObject({ status: 'connected', transport: 'websocket' })
    stop()
    world.client.close()
    return [world.sockets.length, ...states]
  }

  it('leaves the states and dials of an outage as they are without the fallback', async () => {
    const without = await statesOfOutage({ transports: ['websocket'] })
    expect(await statesOfOutage({})).toEqual(without)
    expect(http.opens).toBe(3)
  })

  it('is still reached by a slow WebSocket', async () => {
    const world = await dial()
    await pass(5000)
    expect(http.opens).toBe(1)
    const socket = await world.accept()
    expect(world.sockets).toEqual([socket])
    expect(socket.of('hello')).toHaveLength(1)
    expect(world.state).toMatchObject({ status: 'connected', transport: 'websocket' })
  })
})

describe('the choice of transport', () => {
  it('stays with WebSocket when the server comes back between the two attempts', async () => {
    const world = await dial()
    await world.accept()
    await fail(world.socket)
    await pass((world.state.retryAt as number) - Date.now() + 1)
    expect(http.opens).toBe(0)

    await fail(world.socket)
    expect(http.opens).toBe(1)
    await world.accept()
    expect(world.state).toMatchObject({ status: 'connected', transport: 'websocket' })
    expect(http.sends).toMatchObject([{ frames: [], close: { code: 4004 } }])
  })

  it('returns to WebSocket within 90 s once that works again', async () => {
    const world = await connectByHttp()
    for (let second = 0; second < 90 && world.sockets.length === 2; second++) await pass(1000)
    expect(world.sockets).toHaveLength(3)
    await world.accept()
    await pass((world.state.retryAt as number) - Date.now() + 1)
    await world.accept()
    expect(world.state).toMatchObject({ status: 'connected', transport: 'websocket' })
  })
})

describe('in a page', () => {
  let page: EventTarget
  let document: EventTarget & { visibilityState: string }
  let socket: HttpSocket
  let heard: unknown[]

  async function become(visibilityState: string): Promise<void> {
    document.visibilityState = visibilityState
    document.dispatchEvent(new Event('visibilitychange'))
    await settle()
  }

  beforeEach(async () => {
    page = new EventTarget()
    document = Object.assign(new EventTarget(), { visibilityState: 'visible' })
    vi.stubGlobal('document', document)
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page))
    heard = []
    socket = new HttpSocket('ws://server.test/v1/socket', [], ['stream', 'poll'], false)
    socket.onmessage = ({ data }) => heard.push(data)
    await settle()
    return () => socket.close()
  })

  it('a hidden tab gives up its stream, polls every 5 s, and streams again when it is shown', async () => {
    await become('hidden')
    expect(http.receives).toMatchObject([
      { stream: true, signal: { aborted: true } },
      { stream: false, waitMs: 0 },
    ])
    http.push('"news"')
    await pass(4999)
    expect(http.receives).toHaveLength(2)
    await pass(1)
    expect(heard).toEqual(['{"type":"transport","transport":"poll"}', '"news"'])

    await become('visible')
    expect(http.receives.slice(3)).toMatchObject([{ stream: true, after: 1 }])
  })

  it('only four visible tabs keep a request open, and the next takes a place that is given up', async () => {
    const held = new Set<string>()
    async function request(name: string, _: unknown, hold: (lock: object | null) => Promise<void>) {
      if (held.has(name)) return hold(null)
      held.add(name)
      await hold({})
      held.delete(name)
    }
    vi.stubGlobal('isSecureContext', true)
    vi.stubGlobal('navigator', { locks: { request } })
    const slots = Array.from({ length: 5 }, () => new Slot('http://server.test/v1/connections'))
    onTestFinished(() => slots.forEach((slot) => void slot._close()))
    expect(await Promise.all(slots.map((slot) => slot._take()))).toEqual([true, true, true, true, false])
    slots[0]?._close()
    await settle()
    expect(await slots[4]?._take()).toBe(true)
  })

  it('a hidden tab asks at once for the reply to what it sends', async () => {
    await become('hidden')
    socket.send('"question"')
    await settle()
    expect(http.receives.slice(2)).toMatchObject([{ stream: false, waitMs: 2000 }])
  })

  it('pagehide sends the close with the waiting frames, and is reported when the page is back', async () => {
    const onclose = vi.fn()
    socket.onclose = onclose
    socket.send('"last words"')
    page.dispatchEvent(new Event('pagehide'))
    // The page may be gone before any later task.
    expect(http.sends).toMatchObject([{ frames: ['"last words"'], close: { code: 1001 }, keepalive: true }])
    await pass(60_000)
    expect(http.sends).toHaveLength(1)
    expect(http.receives).toMatchObject([{ signal: { aborted: true } }])
    expect(onclose).not.toHaveBeenCalled()

    page.dispatchEvent(new Event('pageshow'))
    expect(onclose).toHaveBeenCalledExactlyOnceWith(expect.objectContaining({ code: 1001 }))
  })
})

describe('a document', () => {
  async function open(world: World) {
    const handle = openDocument('page.1', { client: world.client })
    await settle()
    expect(world.socket.url).toContain('hocuspocus')
    return handle
  }

  it.each([
    ['rejected', (socket: FakeSocket) => fail(socket)],
    ['swallowed', () => pass(10_000)],
  ])('reports that WebSocket is blocked when its upgrade is %s', async (_, block) => {
    const world = await connectByHttp()
    const handle = await open(world)
    await block(world.socket)
    expect(handle.getSnapshot()).toMatchObject({
      status: 'offline',
      reason: expect.stringContaining('WebSocket is blocked'),
    })
  })

  it('does not blame the network while the client has a WebSocket', async () => {
    const world = await dial()
    await world.accept()
    const handle = await open(world)
    await fail(world.socket)
    expect(handle.getSnapshot()).toMatchObject({ status: 'offline', reason: 'the server cannot be reached' })
  })
})
