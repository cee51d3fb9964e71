// @vitest-environment happy-dom
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { TokenRequest } from '../../src/index.js'
import { type FakeSocket, settle, snapshot, World } from '../support/fake.js'
import { Table } from '../support/table.js'

let warned: ReturnType<typeof vi.spyOn>
beforeEach(() => {
  vi.useFakeTimers()
  warned = vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  warned.mockRestore()
})

/** Everything that a page of ann shows, and what its observables have said. */
async function page(world: World) {
  const { client } = world
  const channel = client.channel('room.1')
  const parts = { query: client.query('board'), messages: channel.messages({ last: 5 }), roster: channel.presence({ name: 'Ann' }), channel: channel.state }
  const told: string[] = []
  for (const [name, part] of Object.entries(parts)) (part as typeof parts.query).subscribe(() => told.push(name))
  await settle()
  await fill(await world.accept({ actor: 'ann' }), 'hers')
  expect(shown()).toContain('hers')
  told.length = 0
  function shown(): string {
    return JSON.stringify([Object.values(parts).map((part) => part.getSnapshot()), client.query('board').getSnapshot(), client.channel('room.1').roster.getSnapshot()])
  }
  return { ...parts, told, shown }
}

async function fill(socket: FakeSocket, what: string): Promise<void> {
  const table = new Table()
  table.put(1, what, 0)
  for (const { sid, channel, query } of socket.of('subscribe')) socket.reply(query ? { type: 'subscribed', sid, qid: table.qid } : { type: 'subscribed', sid, channel })
  socket.reply(table.snapshot)
  socket.reply(snapshot('room.1', 1, [what]))
  socket.reply({ type: 'message', channel: 'room.1', id: what, data: what })
  await settle()
}

describe('signing out and in', () => {
  // Shows K11.
  it('after signOut nothing of the user is anywhere, and nothing that was written is sent', async () => {
    const world = new World({ token: async () => 't' })
    const { shown, told, messages } = await page(world)
    messages.send('unsent hers')
    const publish = expect(world.client.channel('room.1').publish('hers')).rejects.toMatchObject({ code: 'SIGNED_OUT' })
    await settle()
    expect(world.client.signOut()).toBe(2)
    expect(shown()).not.toContain('hers')
    expect(shown()).not.toContain('live')
    expect(new Set(told)).toEqual(new Set(['query', 'messages', 'roster', 'channel']))
    expect(world.state).toMatchObject({ status: 'signed-out', error: { code: 'SIGNED_OUT' } })
    expect(world.state.user).toBeUndefined()
    expect(world.socket.closedWith?.code).toBe(1000)
    await publish
    await vi.advanceTimersByTimeAsync(60_000)
    expect(world.sockets).toHaveLength(1)
    expect(shown()).not.toContain('hers')
  })

  // Shows K12.
  it('signIn asks for a new token, also while a call is in flight, and gives that one up', async () => {
    const calls: TokenRequest[] = []
    const answers: ((token: string) => void)[] = []
    const world = new World({
      token: (request) => {
        calls.push(request)
        return new Promise<string>((resolve) => answers.push(resolve))
      },
    })
    world.client.connect()
    await settle()
    world.client.signIn()
    await settle()
    expect(calls.map(({ signal }) => signal.aborted)).toEqual([true, false])
    answers[0]?.('of-ann')
    await settle()
    expect(world.sockets).toEqual([])
    answers[1]?.('of-bob')
    await settle()
    expect(world.socket.protocols[1]).toBe('tidewire.token.of-bob')
    await world.accept({ actor: 'bob' })
    world.socket.end(1006)
    await world.reconnect()
    expect(world.socket.protocols[1]).toBe('tidewire.token.of-bob')
    expect(calls).toHaveLength(2)
  })

  // Shows K11 and K12.
  it('another user after signIn: everything of the first is gone before anything new shows', async () => {
    let n = 0
    const world = new World({ token: async () => `t${++n}` })
    const { shown, messages } = await page(world)
    messages.send('written by hers')
    await settle()
    world.client.signIn()
    // Until the server has said who it is, what is known stands there as old.
    expect(shown()).toContain('hers')
    expect(shown()).not.toContain('"live"')
    const id = messages.send('written by him')
    await settle()
    expect(world.socket.protocols[1]).toBe('tidewire.token.t2')
    const first = world.sockets[0] as FakeSocket
    expect(first.closedWith).toBeUndefined()
    const socket = await world.accept({ actor: 'bob' })
    expect(first.closedWith?.code).toBe(1000) // she has left
    expect(shown()).not.toContain('hers')
    expect(socket.of('subscribe').map(({ since }) => since)).toEqual([undefined, undefined, { last: 5 }])
    expect(socket.of('publish').map(({ data }) => data)).toEqual(['written by him'])
    await fill(socket, 'his')
    expect(shown()).toContain('his')
    expect(messages.getSnapshot().messages.map((message) => message.id)).toEqual(['his', id])
  })

  // Shows K12.
  it('the same user after signIn loses nothing, and has not left the roster', async () => {
    const world = new World({ token: async () => `t${Math.random()}` })
    const { shown, messages } = await page(world)
    world.client.signIn()
    await settle()
    const socket = await world.accept({ actor: 'ann' })
    expect(world.sockets[0]?.closedWith?.code).toBe(4004)
    expect(shown()).toContain('hers')
    expect(socket.sent[0]).toEqual(world.sockets[0]?.sent[0])
    expect(messages.getSnapshot().messages).toHaveLength(1)
  })

  it('another user without signIn, as with the next token, sees and sends nothing of the first', async () => {
    let n = 0
    const world = new World({ token: async () => `t${++n}` })
    const { shown, messages } = await page(world)
    world.socket.end(1008, 'expired')
    messages.send('unsent hers')
    const socket = await world.reconnect({ actor: 'bob' })
    expect(shown()).not.toContain('hers')
    expect(socket.of('publish')).toEqual([])
  })

  // Shows K13.
  it('a page from the back/forward cache shows nothing as live before its user is known anew', async () => {
    let n = 0
    const world = new World({ token: async () => `t${++n}` })
    const { shown } = await page(world)
    const event = Object.assign(new Event('pageshow'), { persisted: true })
    window.dispatchEvent(event)
    expect(shown()).not.toContain('"live"')
    await settle()
    expect(world.socket.protocols[1]).toBe('tidewire.token.t2')
    await fill(await world.accept({ actor: 'ann' }), 'hers')
    expect(shown()).toContain('"live"')
  })

  it('a page from the back/forward cache sees that somebody has signed in on another one', async () => {
    let token = ''
    const world = new World({ token: async () => token })
    world.client.connect()
    await settle()
    expect(world.state.status).toBe('signed-out')
    token = 't'
    const back = () => window.dispatchEvent(Object.assign(new Event('pageshow'), { persisted: true }))
    back()
    await settle()
    await world.accept({ actor: 'ann' })
    expect(world.state).toMatchObject({ status: 'connected', user: 'ann' })
    world.client.close()
    back()
    await settle()
    expect(world.sockets).toHaveLength(1)
  })
})

describe('a token function', () => {
  // Shows K14.
  it('that hangs is given up after 10 s, and asked again', async () => {
    const signals: AbortSignal[] = []
    const world = new World({
      token: ({ signal }) => {
        signals.push(signal)
        return signals.length < 3 ? new Promise(() => {}) : 't'
      },
    })
    world.client.connect()
    await vi.advanceTimersByTimeAsync(9999)
    expect(signals.map(({ aborted }) => aborted)).toEqual([false])
    await vi.advanceTimersByTimeAsync(1)
    expect(signals[0]?.aborted).toBe(true)
    expect(world.state).toMatchObject({ status: 'waiting', error: { code: 'TOKEN_UNAVAILABLE', cause: expect.stringContaining('10 s') } })
    await vi.advanceTimersByTimeAsync(12_000)
    await world.accept()
    expect(world.state.status).toBe('connected')
  })

  it('may answer with JSON, and a redirect to a login page is a sign-out', async () => {
    const answers = [Response.json({ token: 'a.b' }), Object.defineProperty(new Response('<html>'), 'redirected', { value: true })]
    const world = new World({ token: async () => answers.shift() })
    world.client.connect()
    await vi.advanceTimersByTimeAsync(1000)
    await world.accept({ actor: 'ann' })
    expect(world.socket.protocols[1]).toBe('tidewire.token.a.b')
    world.socket.end(1008, 'expired')
    await vi.advanceTimersByTimeAsync(4000)
    expect(world.state).toMatchObject({ status: 'signed-out', error: { cause: 'redirected to a login page' } })
  })

  it('may answer with the response itself: 401 is a sign-out, and a page is no token', async () => {
    const answers = [
      new Response('<html>Log in</html>', { headers: { 'content-type': 'text/html' } }),
      new Response('{"jwt":"x"}'),
      new Response('Bad gateway', { status: 502 }),
      new Response('forbidden', { status: 403 }),
      { token: 'x' } as unknown as Response,
      new Response('good.token\n'),
      new Response('log in', { status: 401 }),
    ]
    const world = new World({ token: async () => answers.shift() as Response })
    const causes: string[] = []
    world.client.connection.subscribe(({ error }) => error && causes.push(error.message))
    world.client.connect()
    await vi.advanceTimersByTimeAsync(8000)
    expect(causes).toEqual([
      'TOKEN_UNAVAILABLE: no token, but <html>Log in</html>',
      'TOKEN_UNAVAILABLE: the JSON has no token or access_token',
      'TOKEN_UNAVAILABLE: no token, but status 502',
      'TOKEN_UNAVAILABLE: no token, but status 403',
      'TOKEN_UNAVAILABLE: no token, but [object Object]',
    ])
    expect(world.socket.protocols[1]).toBe('tidewire.token.good.token')
    await world.accept({ actor: 'ann' })
    world.socket.end(1008, 'expired')
    await vi.advanceTimersByTimeAsync(4000)
    expect(world.state).toMatchObject({ status: 'signed-out', error: { code: 'SOCKET_UNAUTHENTICATED', cause: 'nobody is signed in' } })
  })

  // Shows K14.
  it('whose token is wrong: the state says so, and the console once', async () => {
    let n = 0
    const world = new World({ token: async () => `t${++n}` })
    world.client.connect()
    for (let i = 0; i < 3; i++) {
      await vi.advanceTimersByTimeAsync(4000)
      world.socket.open()
      world.socket.reply({ type: 'refused', re: 'hello', code: 'SOCKET_UNAUTHENTICATED', cause: 'the signature is wrong' })
      expect(world.state).toMatchObject({ status: 'waiting', error: { code: 'SOCKET_UNAUTHENTICATED', cause: 'the signature is wrong' } })
    }
    expect(world.sockets.map(({ protocols }) => protocols[1])).toEqual(['tidewire.token.t1', 'tidewire.token.t2', 'tidewire.token.t3'])
    expect(warned).toHaveBeenCalledTimes(1)
    const fixed = new World({ token: 'wrong' })
    fixed.client.connect()
    await settle()
    fixed.socket.open()
    fixed.socket.reply({ type: 'refused', re: 'hello', code: 'SOCKET_UNAUTHENTICATED' })
    expect(fixed.state.status).toBe('signed-out')
  })
})

describe('what is refused', () => {
  it('is asked for again with the next token, and told on the console when nothing shows it', async () => {
    const world = new World({ token: async () => `t${Math.random()}` })
    const silent = world.client.channel('room.1')
    silent.on('message', () => {})
    const shown = world.client.query('board')
    shown.subscribe(() => {})
    const socket = await world.connect({ expiresInMs: 1000 })
    for (const { sid, channel, query } of socket.of('subscribe')) socket.reply({ type: 'refused', re: 'subscribe', sid, channel, query, code: 'TOPIC_FORBIDDEN', cause: 'no guard allows it', fix: 'Add one.' })
    expect(warned.mock.calls).toEqual([['tidewire: room.1: TOPIC_FORBIDDEN: no guard allows it. Add one.']])
    await vi.advanceTimersByTimeAsync(900)
    expect(socket.of('subscribe')).toHaveLength(2)
    socket.reply({ type: 'authenticated' })
    await settle()
    expect(socket.of('subscribe')).toHaveLength(4)
    expect(silent.state.getSnapshot()).toEqual({ status: 'loading' })
  })
})

/** Lets the newest socket of a world open, as it does by itself on another page. */
async function welcomed(world: World, actor?: string, sockets = 1): Promise<void> {
  await expect.poll(() => world.sockets).toHaveLength(sockets)
  world.socket.open()
  world.socket.welcome(actor ? { actor } : {})
}

describe('what was written while nobody was known', () => {
  // Shows K11.
  it('before another signs in is never sent, nor shown to them', async () => {
    let n = 0
    const world = new World({ token: async () => `t${++n}` })
    const list = world.client.channel('room.1').messages()
    list.subscribe(() => {})
    await settle()
    list.send('hers') // the first dial has not come through
    world.socket.end(1006)
    await settle()
    world.client.signIn()
    await settle()
    const bob = await world.accept({ actor: 'bob' })
    expect(bob.of('publish')).toEqual([])
    expect(list.getSnapshot().messages).toEqual([])

    world.client.signOut()
    list.send('of nobody')
    await settle()
    expect(list.getSnapshot().messages).toMatchObject([{ data: 'of nobody', state: 'failed' }])
    world.client.signIn()
    await settle()
    const cem = await world.accept({ actor: 'cem' })
    expect(cem.of('publish')).toEqual([])
    expect(list.getSnapshot().messages).toEqual([])
  })

  it('stays when signIn is only how a page begins', async () => {
    const world = new World({ token: async () => 't' })
    const list = world.client.channel('room.1').messages()
    list.subscribe(() => {})
    list.send('early')
    world.client.signIn()
    await settle()
    const socket = await world.accept({ actor: 'ann' })
    expect(socket.of('publish')).toMatchObject([{ data: 'early' }])
  })
})

// Shows K11 and K12.
describe('other tabs', () => {
  it('are not told where the browser forbids it, as Firefox does without cookies, and the page works', async () => {
    vi.stubGlobal(
      'BroadcastChannel',
      class {
        constructor() {
          throw new DOMException('The operation is insecure.', 'SecurityError')
        }
      },
    )
    onTestFinished(() => void vi.unstubAllGlobals())
    const world = new World({ token: 't' })
    await world.connect({ actor: 'ann' })
    expect(world.state.user).toBe('ann')
    world.client.signOut()
    expect(world.state.status).toBe('signed-out')
  })

  it('that signed out come back with a sign-in; those that were closed do not', async () => {
    vi.useRealTimers()
    const [a, b, closed] = [1, 2, 3].map(() => new World({ token: async () => `t${Math.random()}` })) as [World, World, World]
    for (const world of [a, b, closed]) {
      world.client.connect()
      await welcomed(world, 'ann')
    }
    closed.client.close()
    a.client.signOut()
    await expect.poll(() => b.state.status).toBe('signed-out')
    a.client.signIn()
    await welcomed(b, 'ann', 2)
    expect(closed.sockets).toHaveLength(1)
    expect(closed.state.status).toBe('stopped')
    for (const world of [a, b, closed]) world.client.close()
  })

  it('ask for a token when one signs out that was not connected yet', async () => {
    vi.useRealTimers()
    let signedIn = true
    const token = async () => (signedIn ? 't' : '')
    const [a, b] = [new World({ token }), new World({ token })]
    a.client.connect()
    b.client.connect()
    await welcomed(b, 'ann')
    signedIn = false
    a.client.signOut()
    await expect.poll(() => b.state.status).toBe('signed-out')
    for (const world of [a, b]) world.client.close()
  })

  it('of the user follow a sign-out and ask anew after a sign-in; those of others, and of nobody, do not notice', async () => {
    vi.useRealTimers()
    const tab = async (actor: string | undefined, url = 'ws://server.test/v1/socket') => {
      const world = new World({ url, token: async () => `t${Math.random()}` })
      world.client.connect()
      await expect.poll(() => world.sockets).toHaveLength(1)
      world.socket.open()
      world.socket.welcome(actor ? { actor } : {})
      return world
    }
    const [mine, same, other, nobody, elsewhere] = await Promise.all([tab('ann'), tab('ann'), tab('bob'), tab(undefined), tab('ann', 'ws://other.test/v1/socket')])
    mine.client.signIn()
    await expect.poll(() => same.sockets).toHaveLength(2)
    same.socket.open()
    same.socket.welcome({ actor: 'ann' })
    await expect.poll(() => mine.sockets).toHaveLength(2)
    mine.socket.open()
    mine.socket.welcome({ actor: 'ann' })
    mine.client.signOut()
    await expect.poll(() => same.state.status).toBe('signed-out')
    for (const world of [other, nobody, elsewhere]) expect([world.sockets.length, world.state.status]).toEqual([1, 'connected'])
    for (const world of [mine, same, other, nobody, elsewhere]) world.client.close()
  })
})
