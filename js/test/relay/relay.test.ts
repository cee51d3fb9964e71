import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type ClientOptions, createClient, defineMutation, type Token } from '../../src/index.js'
import { createLocal } from '../../src/local/local.js'
import { refresherOf } from '../../src/refetch/refresher.js'
import type { Port } from '../../src/relay/page.js'
import { type Locks, Relay } from '../../src/relay/relay.js'
import { SessionStates } from '../../src/relay/session-states.js'
import { sharedSocket } from '../../src/relay/socket.js'
import { memoryOutbox } from '../support/outbox.js'
import { generator } from '../support/random.js'
import { ManyServer } from '../support/relay.server.js'
import { type Card, skippingResponse } from '../support/table.js'
import { sized } from '../support/settings.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** The locks of one browser, held by agents: pages and workers. */
class Browser {
  readonly #held = new Map<string, object>()
  #waiting: { readonly name: string; readonly agent: object; readonly held: () => unknown }[] = []

  /** How many requests wait. */
  get waiting(): number {
    return this.#waiting.length
  }

  /** The requests of an agent reach the browser after so many milliseconds. */
  locks(agent: object, ms = 0): Locks {
    return {
      request: (name, { signal }, held) => {
        const one = { name, agent, held }
        const arrive = () => {
          if (signal?.aborted) return
          this.#waiting.push(one)
          signal?.addEventListener('abort', () => (this.#waiting = this.#waiting.filter((other) => other !== one)))
          this.#grant()
        }
        if (ms) setTimeout(arrive, ms)
        else arrive()
        return new Promise(() => {})
      },
    }
  }

  /** An agent is gone: others get its locks. */
  end(agent: object): void {
    for (const [name, holder] of this.#held) if (holder === agent) this.#held.delete(name)
    this.#waiting = this.#waiting.filter((one) => one.agent !== agent)
    this.#grant()
  }

  #grant(): void {
    for (const one of [...this.#waiting]) {
      if (this.#held.has(one.name)) continue
      this.#waiting = this.#waiting.filter((other) => other !== one)
      // Those who wait for another's end let go at once.
      const holding = one.held()
      if (!(holding instanceof Promise)) continue
      this.#held.set(one.name, one.agent)
      void holding.then(() => {
        this.#held.delete(one.name)
        this.#grant()
      })
    }
  }
}

/** A MessageChannel whose ends can hang or be gone. What comes before a listener waits for it. */
function channel() {
  class End implements Port {
    other: End | undefined
    gone = false
    hangs = true
    #kept: unknown[] = []
    #listener: Port['onmessage'] = null
    get onmessage(): Port['onmessage'] {
      return this.#listener
    }
    set onmessage(listener) {
      const first = !this.#listener
      this.#listener = listener
      if (first) this.wake()
    }
    postMessage(message: unknown): void {
      const { other } = this
      const copy = structuredClone(message)
      queueMicrotask(() => other?.take(copy))
    }
    take(message: unknown): void {
      if (this.gone) return
      if (this.hangs) this.#kept.push(message)
      else this.onmessage?.({ data: message })
    }
    wake(): void {
      this.hangs = false
      for (const message of this.#kept.splice(0)) this.take(message)
    }
    close(): void {
      this.gone = true
    }
  }
  const [a, b] = [new End(), new End()]
  a.other = b
  b.other = a
  return [a, b] as const
}

/** Pages that share a worker, and a server. */
class World {
  readonly server: ManyServer
  readonly browser = new Browser()
  readonly tabs: Tab[] = []
  readonly frames: number
  relay!: Relay
  /** How long the worker takes to start. */
  startMs = 0
  /** How long the requests for locks take. */
  readonly lockMs: { readonly worker: number; readonly page: number }
  #worker = {}

  constructor({ frames = 256, delay = (): number => 1, lockMs = { worker: 0, page: 0 } } = {}) {
    this.frames = frames
    this.lockMs = lockMs
    this.server = new ManyServer(delay)
    this.start()
  }

  start(): void {
    this.#worker = {}
    this.relay = new Relay({ locks: this.browser.locks(this.#worker, this.lockMs.worker), WebSocket: this.server.WebSocket as never, frames: this.frames })
  }

  /** The worker is killed; the next page that connects starts another. */
  kill(): void {
    for (const socket of this.server.sockets) socket.close(1001)
    const worker = this.#worker
    this.start()
    for (const tab of this.tabs) tab.port?.close()
    this.browser.end(worker)
  }

  open(token: Token = 'ann', options: Partial<ClientOptions> = {}): Tab {
    const tab = new Tab(this, token, options)
    this.tabs.push(tab)
    return tab
  }

  async pass(ms: number): Promise<void> {
    await vi.advanceTimersByTimeAsync(ms)
  }
}

class Tab {
  readonly client
  port: ReturnType<typeof channel>[0] | undefined
  tabs = ''
  readonly #world: World
  readonly #agent = {}

  constructor(world: World, token: Token, options: Partial<ClientOptions>) {
    this.#world = world
    const connect = () => {
      const [mine, its] = channel()
      this.port = mine
      if (world.startMs) setTimeout(() => world.relay.connect(its), world.startMs)
      else world.relay.connect(its)
      return mine
    }
    const WebSocket = sharedSocket({ connect, locks: world.browser.locks(this.#agent, world.lockMs.page), WebSocket: world.server.WebSocket as never, told: (tabs) => (this.tabs = tabs) })
    this.client = createClient({ url: 'ws://server.test', token, WebSocket, backoff: { minMs: 10, maxMs: 100 }, ...options })
  }

  /** The page is gone without a word. */
  crash(): void {
    this.port?.close()
    if (this.port) this.port.other = undefined
    this.client.close()
    this.#world.browser.end(this.#agent)
  }
}

const dataOf = (list: { getSnapshot(): { readonly messages: readonly { readonly data: unknown }[] } }) => list.getSnapshot().messages.map(({ data }) => data)

it('the relay ends a subscription that its repeated request may have begun again after a refusal', async () => {
  const world = new World()
  world.server.ignored = 'room'
  world.open().client.channel('room').presence({})
  await world.pass(20_000)
  const [socket] = world.server.sockets
  const sids = socket?.of('subscribe').map(({ sid }) => sid) ?? []
  expect(sids.length).toBeGreaterThan(1)
  socket?.reply({ type: 'refused', re: 'subscribe', sid: sids[0], channel: 'room', code: 'GUARD_FAILED', retryAfterMs: 1000 })
  await world.pass(100)
  expect(socket?.of('unsubscribe')).toEqual([{ type: 'unsubscribe', sid: sids[0] }])
})

describe('tickets on a shared connection', () => {
  /** Opens a page for each list of tickets. `got` has the signals. */
  async function waiting(world: World, ...pages: string[][]) {
    const got: string[] = []
    const cancels = pages.flatMap((tickets, page) => {
      const { signals } = refresherOf(world.open().client)
      return tickets.map((ticket) => signals.wait({ ticket }, (signal) => got.push(`${page} ${ticket} ${signal.kind}`)))
    })
    await world.pass(500)
    return { got, cancels }
  }

  it('signal only their own pages, and end with them', async () => {
    const world = new World()
    const { got, cancels } = await waiting(world, ['a', 'c', 'd'], ['b', 'c', 'e'], ['f'])
    world.server.signal('b')
    world.server.signal('c')
    cancels[2]?.()
    world.tabs[2]?.crash()
    await world.pass(100)
    expect(got).toEqual(['1 b changed', '0 c changed', '1 c changed'])
    expect(world.server.tickets).toEqual([['a', 'e']])
    world.kill()
    await world.pass(500)
    expect(world.server.tickets.flat().sort()).toEqual(['a', 'e'])
  })

  it('stay one subscription each when they are repeated or queued', async () => {
    const world = new World()
    const { got } = await waiting(world, ['a'], ['b'])
    for (const { client } of world.tabs) refresherOf(client).signals.tellVisibility()
    world.server.queue('b')
    await world.pass(100)
    expect(world.server.tickets).toEqual([['a', 'b']])
    world.server.signal('b')
    await world.pass(100)
    expect(got).toEqual(['1 b queued', '1 b changed'])
  })

  it('get another connection if they are too many together, and a refusal if one page has too many', async () => {
    const world = new World()
    world.server.limit = 2
    const { got } = await waiting(world, ['a'], ['b', 'c', 'd'])
    expect(world.server.tickets).toEqual([['a'], ['b', 'c']])
    expect(got).toEqual(['1 d unavailable'])
  })
})

describe('pages that share a connection', () => {
  // Shows K15.
  it('of one user have one, of two users two, and no frame of one reaches the other', async () => {
    const world = new World()
    const [a, b, c] = [world.open(), world.open(), world.open('bob')]
    const got: string[] = []
    for (const [name, tab] of Object.entries({ a, b, c })) tab.client.channel('room.1').on('message', ({ data }) => got.push(`${name}${data}`))
    await world.pass(100)
    expect(world.server.open).toBe(2)
    expect(world.relay._connections).toBe(2)
    expect(a.tabs).toBe('shared')
    const sessions = [a, b, c].map(({ client }) => client.connection.getSnapshot().session)
    expect(new Set(sessions).size).toBe(3)
    expect(world.server.sockets.flatMap((socket) => socket.of('subscribe'))).toHaveLength(2)
    world.server.append('room.1', 1)
    await world.pass(10)
    expect(got.sort()).toEqual(['a1', 'b1', 'c1'])
  })

  // Shows K16.
  it('a page that comes later gets the last messages without the server, or from it', async () => {
    const world = new World({ frames: 4 })
    for (let n = 1; n <= 20; n++) world.server.append('log.1', n)
    const first = world.open().client.channel('log.1').messages({ last: 2 })
    first.subscribe(() => {})
    await world.pass(300)
    expect(dataOf(first)).toEqual([19, 20])
    for (const last of [1, 2, 7, 30]) {
      const list = world.open().client.channel('log.1').messages({ last })
      list.subscribe(() => {})
      await world.pass(300)
      expect(dataOf(list)).toEqual(Array.from({ length: Math.min(last, 20) }, (_, i) => 21 - Math.min(last, 20) + i))
    }
    expect(dataOf(first)).toEqual([19, 20])
    world.server.append('log.1', 21)
    await world.pass(300)
    expect(dataOf(first)).toEqual([19, 20, 21])
  })

  // Shows K22.
  it('echo: false leaves out the page that published, and only that', async () => {
    const world = new World()
    const [a, b] = [world.open(), world.open()]
    const got: string[] = []
    for (const [name, tab] of Object.entries({ a, b })) tab.client.channel('log.1').on('message', ({ data }) => got.push(`${name}${data}`))
    await world.pass(100)
    const published = a.client.channel('log.1').publish(1, { echo: false })
    await world.pass(100)
    expect(await published).toMatchObject({ offset: 1 })
    void a.client.channel('log.1').publish(2)
    await world.pass(100)
    expect(got).toEqual(['b1', 'a2', 'b2'])
  })

  // Shows K22.
  it('may use the same id: each has the answer to what it published, and the messages of the others', async () => {
    const world = new World()
    const [a, b] = [world.open(), world.open()]
    const got: string[] = []
    for (const [name, tab] of Object.entries({ a, b })) tab.client.channel('log.1').on('message', ({ data }) => got.push(`${name}${data}`))
    await world.pass(100)
    const published = Promise.all([a.client.channel('log.1').publish(1, { id: 'x', echo: false }), b.client.channel('log.1').publish(2, { id: 'x' })])
    await world.pass(100)
    expect(await published).toEqual([{ id: 'x', offset: 1, epoch: 'e' }, { id: 'x', offset: 2, epoch: 'e' }])
    expect(got).toEqual(['b1', 'a2', 'b2'])
  })

  // Shows K22.
  it('a page that hangs delays no other, is cut off, and comes back with all', async () => {
    const world = new World()
    const [a, b] = [world.open(), world.open()]
    const got = { a: [] as number[], b: [] as number[] }
    for (const [name, tab] of Object.entries({ a, b })) tab.client.channel('log.1').on('message', ({ offset }) => got[name as 'a'].push(offset as number))
    await world.pass(100)
    const { port } = a
    if (port) port.hangs = true
    for (let n = 0; n < 30; n++) {
      world.server.append('log.1', 'x'.repeat(50_000))
      await world.pass(5)
    }
    expect(got.b).toHaveLength(30)
    expect(got.a).toHaveLength(0)
    port?.wake()
    await world.pass(1000)
    expect(got.a).toEqual(got.b)
  })

  // Shows K01.
  // Shows K23.
  it('a page that writes is told when its own lists have it, whatever the others ask', async () => {
    const world = new World()
    const rename = defineMutation<{ id: number; n: string }>('rename', { local: (tx, { id, n }) => tx.update('card', id, { n }) })
    const answers: (() => void)[] = []
    vi.stubGlobal('fetch', () => new Promise((resolve) => answers.push(() => resolve(Response.json({ results: [{ result: null }] })))))
    const local = ((client) => createLocal(client, {}, memoryOutbox)) satisfies ClientOptions['local']
    // The first page does not write: it has not asked what its rows are.
    const tabs = [world.open(), world.open('ann', { local }), world.open('ann', { local })]
    const lists = tabs.map(({ client }) => client.query<Card>('board'))
    const shown = () => lists.map((list) => list.getSnapshot().rows.map(({ n }) => n).join(''))
    for (const list of lists) {
      list.subscribe(() => {})
      await world.pass(100)
    }
    world.server.commit('board', (table) => [table.put(1, 'a', 0), table.put(2, 'b', 1)])
    await world.pass(100)
    const [, a, b] = tabs as [Tab, Tab, Tab]
    const settled = [a.client.mutate(rename({ id: 1, n: 'x' })), b.client.mutate(rename({ id: 2, n: 'y' }))].map((write) => write.settled.then(() => shown()))
    expect(shown()).toEqual(['ab', 'xb', 'ay'])
    await world.pass(10)
    answers.shift()?.()
    world.server.commit('board', (table) => [table.put(1, 'x', 0)])
    await world.pass(10)
    // The second write is not done yet: its page goes on to show it.
    expect(shown()).toEqual(['xb', 'xb', 'xy'])
    world.server.commit('board', (table) => [table.put(2, 'y', 1)])
    answers.shift()?.()
    await world.pass(10)
    expect(await Promise.all(settled)).toEqual([['xb', 'xb', 'xy'], ['xy', 'xy', 'xy']])
    vi.unstubAllGlobals()
  })

  // Shows K20.
  it('more subscriptions than a connection may have take another connection, and none is refused', async () => {
    const world = new World()
    world.server.limit = 8
    const tabs = [world.open(), world.open(), world.open()]
    const channels = tabs.flatMap(({ client }, t) => Array.from({ length: 6 }, (_, i) => client.channel(`room.${t}-${i}`)))
    for (const channel of channels) channel.on('message', () => {})
    await world.pass(3000)
    expect(channels.map(({ state }) => state.getSnapshot().status)).toEqual(Array(18).fill('live'))
    expect(world.server.open).toBeGreaterThan(1)
  })

  // Shows K21.
  it('where no worker answers a page is connected by itself, and so it stays', async () => {
    for (const [why, connect] of [
      ['the worker does not answer', () => channel()[0]],
      ['no SharedWorker', () => { throw new Error('no SharedWorker') }],
    ] as const) {
      const world = new World()
      let told = ''
      const WebSocket = sharedSocket({ connect, locks: world.browser.locks({}), WebSocket: world.server.WebSocket as never, told: (tabs) => (told = tabs) })
      const client = createClient({ url: 'ws://server.test', WebSocket })
      client.connect()
      await world.pass(1100)
      expect(client.connection.getSnapshot().status).toBe('connected')
      expect(told).toContain(why)
      world.server.cut()
      await world.pass(400)
      expect(client.connection.getSnapshot().status).toBe('connected')
    }
  })

  // Shows K15.
  it.each([{ worker: 50, page: 0 }, { worker: 0, page: 50 }])('have one from the first dial, also when a lock comes late, and none after they sign out (%o)', async (lockMs) => {
    const world = new World({ lockMs })
    const tabs = [world.open(), world.open()]
    for (const { client } of tabs) client.connect()
    await world.pass(100)
    expect(tabs.map(({ client }) => client.connection.getSnapshot().status)).toEqual(['connected', 'connected'])
    expect(world.server.sockets).toHaveLength(1)
    for (const { client } of tabs) client.signOut()
    await world.pass(100)
    expect(world.server.open).toBe(0)
  })

  // Shows K21.
  it('a page whose worker answers late has its own connection, and the worker none for it', async () => {
    const world = new World()
    world.startMs = 1500
    const tab = world.open()
    tab.client.connect()
    await world.pass(600_000)
    expect(tab.client.connection.getSnapshot().status).toBe('connected')
    expect(tab.tabs).toContain('the worker does not answer')
    expect(world.server.open).toBe(1)
  })

  it('hold as many locks after many reconnects as before', async () => {
    const world = new World()
    const tabs = [world.open(), world.open()]
    for (const { client } of tabs) client.connect()
    await world.pass(1000)
    const before = world.browser.waiting
    for (let n = 0; n < 20; n++) {
      world.server.cut()
      await world.pass(1000)
    }
    expect(tabs.map(({ client }) => client.connection.getSnapshot().status)).toEqual(['connected', 'connected'])
    expect(world.browser.waiting).toBe(before)
  })

  // Shows K18.
  it('have the roster at once, however often it has changed, and ask for it together', async () => {
    const world = new World()
    const roster = (tab: Tab) => {
      const handle = tab.client.channel('room.1').presence()
      handle.subscribe(() => {})
      return handle
    }
    const rosters = [roster(world.open())]
    await world.pass(100)
    for (let n = 0; n < 300; n++) world.server.enter('room.1', `user ${n}`)
    await world.pass(100)
    for (let n = 0; n < 3; n++) rosters.push(roster(world.open()))
    await world.pass(100)
    for (const one of rosters) expect(one.getSnapshot()).toMatchObject({ status: 'live', total: 300 })
    const asked = () => world.server.sockets[0]?.of('subscribe').filter(({ presence }) => (presence as { resync?: boolean } | undefined)?.resync).length
    expect(asked()).toBe(2)
    for (let n = 0; n < 300; n++) world.server.enter('room.1', `late ${n}`)
    await world.pass(60_000)
    expect(asked()).toBe(2)
  })

  // Shows K18.
  it('a page that has said nothing as this user leaves what the others say of themselves', async () => {
    const world = new World()
    const page = world.open(() => 'ann')
    page.client.channel('room.1').presence({ name: 'Ann' })
    await world.pass(100)
    page.client.signOut()
    await world.pass(100)
    page.client.signIn()
    await world.pass(100)
    const [before, after] = world.server.sockets.map((socket) => socket.of('presence'))
    expect(before?.[0]).toMatchObject({ data: { name: 'Ann' } })
    expect(after).toEqual([{ type: 'presence', channel: 'room.1', tab: expect.any(String) as string }])
  })

  // Shows K18.
  it('say after a pause what they have said of themselves, the newest last', async () => {
    const world = new World()
    const [a] = ['Ann', 'Anna'].map((name) => world.open().client.channel('room.1').presence({ name }))
    await world.pass(100)
    a?.update({ name: 'busy' })
    await world.pass(100)
    vi.setSystemTime(Date.now() + 100_000)
    await world.pass(30_000)
    const said = world.server.sockets[0]?.of('presence').map(({ data }) => (data as { name: string }).name)
    expect(said).toEqual(['Ann', 'Anna', 'busy', 'Anna', 'busy'])
  })

  // Shows K15.
  it('still have one when one of them has signed in again', async () => {
    const world = new World()
    const [a, b] = [world.open(), world.open()]
    for (const { client } of [a, b]) client.connect()
    await world.pass(100)
    a.client.signIn()
    await world.pass(100)
    const c = world.open()
    c.client.connect()
    await world.pass(100)
    expect([a, b, c].map(({ client }) => client.connection.getSnapshot().status)).toEqual(Array(3).fill('connected'))
    expect(world.server.open).toBe(1)
  })

  it('a page that was cut off holds nothing with what it says before it hears of it', async () => {
    const world = new World()
    const [a, b] = [world.open(), world.open()]
    for (const { client } of [a, b]) client.connect()
    await world.pass(100)
    const off = b.client.channel('log.1').on('message', () => {})
    a.client.channel('log.2').on('message', () => {})
    await world.pass(100)
    const { port } = a
    if (port) port.hangs = true
    world.server.append('log.2', 'x'.repeat(1 << 20))
    await world.pass(10)
    a.client.channel('log.1').on('message', () => {})
    await world.pass(10)
    a.crash()
    off()
    await world.pass(10_000)
    expect(world.server.sockets[0]?.of('unsubscribe')).toHaveLength(2)
  })

  // Shows K23.
  it('ask for one token when one expires, and a dial after that uses no old one', async () => {
    const world = new World()
    world.server.expiresInMs = 10_000
    let calls = 0
    const tabs = Array.from({ length: 4 }, () => world.open(async () => `of-ann-${Math.floor(++calls / 1000)}`))
    for (const { client } of tabs) client.channel('room.1').on('message', () => {})
    await world.pass(100)
    expect(world.server.open).toBe(1)
    expect(calls).toBe(4)
    await world.pass(60_000)
    // One alone would have asked seven times.
    expect(calls - 4).toBeLessThanOrEqual(9)
    expect(tabs.map(({ client }) => client.connection.getSnapshot().status)).toEqual(Array(4).fill('connected'))
  })

  it('every page learns that a live query is stale, also one that joins later', async () => {
    const world = new World()
    const open = () => {
      const list = world.open().client.query('board')
      list.subscribe(() => {})
      return list
    }
    const lists = [open()]
    await world.pass(100)
    for (const stale of [true, false]) {
      world.server.sockets[0]?.reply({ type: 'status', qid: 'q-board', stale })
      lists.push(open())
      await world.pass(100)
      for (const list of lists) expect(list.getSnapshot().status).toBe(stale ? 'stale' : 'live')
    }
  })

  it('a result of several MiB reaches every page, also with a patch behind it', async () => {
    const world = new World()
    world.server.partSize = 1 << 16
    world.server.commit('board', (table) => [table.put(1, 'a'.repeat(2 << 20), 0)])
    const tabs = [world.open(), world.open()]
    const lists = tabs.map(({ client }) => client.query('board'))
    for (const list of lists) {
      list.subscribe(() => {})
      await world.pass(100)
      world.server.commit('board', (table) => [table.put(2, 'b', 0)])
    }
    await world.pass(100)
    expect(lists.map((list) => list.getSnapshot().rows.length)).toEqual([2, 2])
    expect(world.server.sockets.flatMap((socket) => socket.of('subscribe'))).toHaveLength(1)
  })

  it('a subscription is spare only while no page shows it', async () => {
    const world = new World()
    const open = () => world.open('ann', { local: (client) => createLocal(client, { instant: true }, memoryOutbox) }).client.query('board')
    const marks = async () => {
      await world.pass(200)
      return world.server.sockets.flatMap((socket) => socket.of('spare')).map(({ spare }) => spare)
    }
    const stops = [open(), open()].map((list) => list.subscribe(() => {}))
    await world.pass(100)
    stops.pop()?.()
    expect(await marks()).toEqual([])
    stops.pop()?.()
    expect(await marks()).toEqual([true])
    const stop = world.open().client.query('board').subscribe(() => {})
    expect(await marks()).toEqual([true, false])
    stop()
    expect(await marks()).toEqual([true, false, true])
  })

  it('a page that does not accept edits gets none, also of those on their way', async () => {
    const world = new World()
    world.server.commit('board', (table) => [table.put(1, 'a', 0)])
    const current = world.open().client.query<Card>('board')
    current.subscribe(() => {})
    const released = world.open()
    released.client.channel('room.1').on('message', () => {})
    await world.pass(100)
    const heard: { readonly type: string }[] = []
    const port = released.port as Port
    port.onmessage = ({ data }) => heard.push(JSON.parse(data as string))
    world.server.commit('board', (table) => {
      table.put(1, 'b', 0)
      return [{ edit: 1, at: 0, set: { n: 'b' } }]
    })
    port.postMessage(JSON.stringify({ type: 'subscribe', sid: 'old', query: 'board' }))
    await world.pass(100)
    expect(heard.map(({ type }) => type)).toEqual(['subscribed', 'snapshot'])
    expect(current.getSnapshot()).toEqual({ status: 'live', rows: [{ id: 1, n: 'b' }] })
    const subscribes = world.server.sockets.flatMap((socket) => socket.of('subscribe')).filter((frame) => 'query' in frame)
    expect(subscribes.map((frame) => frame['edits'])).toEqual([true, undefined])
    // A page that joins later may hold other rows than the first page has offered.
    expect(subscribes[0]).toMatchObject({ orderSum: true })
  })

  it('every page gets a snapshot when the server skips versions after a reconnect', async () => {
    const world = new World()
    world.server.script = skippingResponse
    world.server.commit('board', (table) => [table.put(1, 'a', 0)])
    const lists = [world.open(), world.open()].map(({ client }) => client.query<Card>('board'))
    for (const list of lists) list.subscribe(() => {})
    await world.pass(100)
    world.server.cut()
    world.server.commit('board', (table) => [table.del(1)])
    world.server.commit('board', (table) => [table.put(2, 'b', 0)])
    await world.pass(1000)
    for (const list of lists) expect(list.getSnapshot()).toEqual({ status: 'live', rows: [{ id: 2, n: 'b' }] })
    expect(world.server.sockets.at(-1)?.of('subscribe')).toHaveLength(2)
  })

  it('back off when every snapshot is followed by a gap', async () => {
    const world = new World()
    world.server.script = (table, { sid }) => [
      { type: 'subscribed', sid, qid: table.qid },
      table.snapshot,
      { type: 'patch', qid: table.qid, version: table.version + 2, ops: [], sum: table.sum },
    ]
    const list = world.open('ann', { random: () => 1 }).client.query<Card>('board')
    list.subscribe(() => {})
    await world.pass(1000)
    // Two requests are immediate. The delays are then 10, 20, 40 and 80 ms, and 100 ms from there.
    expect(world.server.sockets[0]?.of('subscribe').length).toBeLessThanOrEqual(14)
    world.server.script = undefined
    await world.pass(200)
    expect(list.getSnapshot().status).toBe('live')
  })

  it('a live query is one subscription, and every page has the rows', async () => {
    const world = new World()
    world.server.commit('board', (table) => [table.put(1, 'a', 0)])
    const lists = [world.open(), world.open()].map(({ client }) => client.query<{ n: string }>('board'))
    for (const list of lists) list.subscribe(() => {})
    await world.pass(100)
    world.server.commit('board', (table) => [table.put(2, 'b', 0)])
    await world.pass(100)
    const late = world.open().client.query<{ n: string }>('board')
    late.subscribe(() => {})
    await world.pass(100)
    for (const list of [...lists, late]) expect(list.getSnapshot()).toMatchObject({ status: 'live', rows: [{ n: 'b' }, { n: 'a' }] })
    expect(world.server.sockets[0]?.of('subscribe')).toHaveLength(1)
  })
})

it('the states of members that no roster lists are not kept for ever', () => {
  const states = new SessionStates()
  states.set('first', 'a', '1')
  states.set('second', 'b', '2')
  states.set('first', 'a', '3')
  for (let n = 2; n < 5001; n++) states.set(`s-${n}`, 'c', '')
  const texts = states.texts()
  expect(texts.length).toBe(5000)
  expect(texts.filter(Boolean)).toEqual(['3'])
})

// Shows K16, K17 and K19.
it('whatever happens to pages, worker and connection, each page has each message once and in order, and its lists are right', async () => {
  const runs = sized(3, 36)
  const seen = { messages: 0, kills: 0, rows: 0 }
  for (let seed = 1; seed <= runs; seed++) await run(seed, seen)
  expect(Object.values(seen).every((count) => count >= runs / 2), JSON.stringify(seen)).toBe(true)
}, 600_000)

async function run(seed: number, seen: { messages: number; kills: number; rows: number }): Promise<void> {
  const random = generator(seed)
  const pick = (n: number) => Math.floor(random() * n)
  const world = new World({ frames: random() < 0.5 ? 10 : 256, delay: () => 1 + pick(20) })
  const logs = ['log.1', 'log.2', 'log.3']
  interface Reader {
    readonly tab: Tab
    readonly got: Map<string, number[]>
    readonly lost: string[]
  }
  const readers: Reader[] = []
  const open = () => {
    const tab = world.open()
    const reader: Reader = { tab, got: new Map(), lost: [] }
    for (const log of logs) {
      if (random() < 0.3) continue
      const got: number[] = []
      reader.got.set(log, got)
      const channel = tab.client.channel(log)
      channel.on('message', ({ offset }) => got.push(offset as number), random() < 0.5 ? { last: 1 + pick(15) } : {})
      channel.on('lost', () => reader.lost.push(log))
      if (random() < 0.3) channel.messages({ last: pick(20) }).subscribe(() => {})
    }
    tab.client.query('board').subscribe(() => {})
    readers.push(reader)
  }
  for (let n = 0; n < 3; n++) open()
  await world.pass(200)
  let ids = 0
  const sent: Promise<unknown>[] = []
  for (let step = 0; step < 120; step++) {
    const what = random()
    if (what < 0.45) world.server.append(logs[pick(3)] as string, step)
    else if (what < 0.6) world.server.commit('board', (table) => [table.put(pick(20), `${step}`, pick(5))])
    else if (what < 0.7) {
      const reader = readers[pick(readers.length)] as Reader
      ids++
      sent.push(reader.tab.client.channel('log.1').publish(`own ${ids}`).catch((error) => error))
    } else if (what < 0.75) world.server.cut(random() < 0.5 ? 1006 : 1012)
    else if (what < 0.78) {
      seen.kills++
      world.kill()
    } else if (what < 0.81 && readers.length < 6) open()
    else if (what < 0.84 && readers.length > 1) {
      const [gone] = readers.splice(pick(readers.length), 1)
      if (random() < 0.5) gone?.tab.crash()
      else gone?.tab.client.close()
    } else if (what < 0.87) {
      const port = (readers[pick(readers.length)] as Reader).tab.port
      if (port) port.hangs = true
      await world.pass(pick(100))
      port?.wake()
    } else await world.pass(pick(60))
  }
  await world.pass(20_000)
  const name = `seed ${seed}`
  for (const { tab, got, lost } of readers) {
    expect(lost, name).toEqual([])
    for (const [log, offsets] of got) {
      const head = world.server.logs.get(log)?.length ?? 0
      const first = offsets[0] ?? head + 1
      expect(offsets, `${name} ${log}`).toEqual(Array.from({ length: head - first + 1 }, (_, i) => first + i))
      seen.messages += offsets.length
    }
    const board = tab.client.query('board')
    expect(board.getSnapshot(), name).toEqual({ status: 'live', rows: world.server.tables.get('board')?.rows ?? [] })
    expect(board.drifts, name).toBe(0)
    seen.rows += board.getSnapshot().rows.length
  }
  // Each message that was published is in the log once.
  const all = (world.server.logs.get('log.1') ?? []).map(({ data }) => data).filter((data) => String(data).startsWith('own'))
  expect(new Set(all).size, name).toBe(all.length)
  for (const { tab } of readers) tab.client.close()
  await Promise.all(sent)
}
