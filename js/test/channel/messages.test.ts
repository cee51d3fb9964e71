import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { ListedMessage, Messages, MessagesState } from '../../src/index.js'
import { settle, World } from '../support/fake.js'
import { LogServer } from '../support/log.js'
import { generator } from '../support/random.js'
import { sized } from '../support/settings.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const LOG = 'log.1'

/** A client and a server whose channel has some messages already: 1, 2, 3 … */
async function logged(count = 0) {
  const world = new World()
  const server = new LogServer(world)
  for (let n = 1; n <= count; n++) server.append(n)
  const channel = world.client.channel(LOG)
  return { world, server, channel }
}

const data = (list: Pick<Messages, 'getSnapshot'>) => list.getSnapshot().messages.map((message) => (message.gap ? `|${message.data}` : message.data))
const follow = (list: Pick<Messages, 'subscribe'>) => list.subscribe(() => {})

describe('a list of messages', () => {
  // Shows K07.
  it('has as many as the one that asks for the most, in any order of mounting, and nobody loses any', async () => {
    for (const order of [[0, 2, 4], [4, 2, 0], [2, 4, 0], [0, 4]]) {
      const { server, channel } = await logged(6)
      const heard: unknown[] = []
      channel.on('message', ({ data }) => heard.push(data))
      const lists = order.map((last) => channel.messages({ last }))
      const states: string[] = []
      for (const [i, list] of lists.entries()) {
        follow(list)
        if (i === 0) {
          await server.connect()
          await server.deliver()
          list.subscribe(({ status }) => void (states.at(-1) === status || states.push(status)))
        }
        await settle()
        await server.deliver()
      }
      for (const list of lists) expect(data(list), `${order}`).toEqual([3, 4, 5, 6])
      server.append(7)
      await server.deliver()
      for (const list of lists) expect(data(list)).toEqual([3, 4, 5, 6, 7])
      expect(lists[0]?.getSnapshot().status).toBe('live')
      // The listener asked for nothing that was there before.
      expect(heard).toEqual([7])
    }
  })

  // Shows K07.
  it('goes on for one of its subscribers when another stops', async () => {
    const { server, channel } = await logged(1)
    const list = channel.messages({ last: 5 })
    const stop = follow(list)
    follow(list)
    await server.connect()
    await server.deliver()
    stop()
    await vi.advanceTimersByTimeAsync(1000)
    server.append(2)
    await server.deliver()
    expect([data(list), list.getSnapshot().status]).toEqual([[1, 2], 'live'])
  })

  // Shows K09.
  it('says that messages are missing also where the first behind the hole is not shown', async () => {
    const { server, channel } = await logged(1)
    const list = channel.messages({ last: 10 })
    follow(list)
    await server.connect()
    await server.deliver()
    server.cut()
    for (const text of ['lost', 'of this page', 'seen']) server.append(text, { quiet: text === 'of this page' })
    server.trim(2)
    await server.connect()
    await server.deliver()
    expect(data(list)).toEqual([1, '|seen'])
    server.append('next')
    await server.deliver()
    expect(data(list)).toEqual([1, '|seen', 'next'])
  })

  it('shows no hole for what came while nobody wanted the list: it can be had', async () => {
    const { server, channel } = await logged(3)
    const list = channel.messages({ last: 2 })
    const stop = follow(list)
    await server.connect()
    await server.deliver()
    stop()
    await vi.advanceTimersByTimeAsync(1000)
    await server.deliver()
    for (const n of [4, 5, 6, 7]) server.append(n)
    follow(list)
    await settle()
    await server.deliver()
    expect([data(list), list.getSnapshot().hasMore]).toEqual([[6, 7], true])
    list.more()
    await settle()
    await server.deliver()
    expect(data(list)).toEqual([4, 5, 6, 7])
  })

  it('shows older messages together, and not one by one', async () => {
    const { server, channel } = await logged(50)
    const seen: MessagesState[] = []
    channel.messages({ last: 50 }).subscribe((state) => seen.push(state))
    await server.connect()
    await server.deliver()
    expect(seen.map(({ status, messages }) => `${status} ${messages.length}`)).toEqual(['idle 0', 'loading 0', 'live 50'])
  })

  it('more reads older ones, until there are none', async () => {
    const { server, channel } = await logged(7)
    const list = channel.messages({ last: 3 })
    follow(list)
    await server.connect()
    await server.deliver()
    for (const [first, hasMore] of [[5, true], [2, true], [1, false], [1, false]] as const) {
      expect([data(list)[0], list.getSnapshot().hasMore]).toEqual([first, hasMore])
      list.more()
      await server.deliver()
    }
    expect(data(list)).toEqual([1, 2, 3, 4, 5, 6, 7])
  })

  // Shows K08.
  it('a sent message shows before send returns, stands once, and ends at the place of the server', async () => {
    const { server, channel, world } = await logged(1)
    const list = channel.messages({ last: 5 })
    follow(list)
    await server.connect()
    await server.deliver()
    const said = { text: 'mine' }
    const id = list.send(said)
    said.text = ''
    const states = () => list.getSnapshot().messages.map(({ data, state }) => `${JSON.stringify(data)} ${state}`)
    expect(states()).toEqual(['1 sent', '{"text":"mine"} sending'])
    expect(list.getSnapshot().messages[1]).toMatchObject({ id, from: { session: 's-me' } })
    server.append(2) // of somebody else, earlier at the server
    await settle()
    await server.deliver()
    expect(states()).toEqual(['1 sent', '2 sent', '{"text":"mine"} sent'])
    expect(list.getSnapshot().messages[2]).toMatchObject({ id, offset: 3 })
    // Also when the answer is lost with the connection.
    const again = list.send('again')
    await settle()
    server.read()
    server.cut()
    expect(states().at(-1)).toBe('"again" sending')
    await server.connect()
    await server.deliver()
    expect(list.getSnapshot().messages.filter((message) => message.id === again)).toMatchObject([{ state: 'sent', offset: 4 }])
    expect(world.sockets).toHaveLength(2)
  })

  // Shows K08.
  it('one that failed keeps its data and its id; retry never makes two, and discard takes it out', async () => {
    const { server, channel } = await logged()
    const list = channel.messages()
    follow(list)
    await server.connect()
    await server.deliver()
    const id = list.send('hello')
    await settle()
    server.socket.reply({ type: 'refused', re: 'publish', id, channel: LOG, code: 'TOPIC_FORBIDDEN', cause: 'no' })
    await settle()
    expect(list.getSnapshot().messages).toMatchObject([{ id, data: 'hello', state: 'failed', error: { code: 'TOPIC_FORBIDDEN' } }])
    list.retry(id)
    list.retry(id)
    expect(list.getSnapshot().messages).toMatchObject([{ id, data: 'hello', state: 'sending' }])
    await settle()
    await server.deliver()
    expect(list.getSnapshot().messages).toMatchObject([{ id, data: 'hello', state: 'sent' }])
    expect(server.head).toBe(1)
    list.discard(id)
    expect(data(list)).toEqual(['hello'])

    const bad = list.send(1n)
    await settle()
    expect(list.getSnapshot().messages.at(-1)).toMatchObject({ id: bad, state: 'failed', error: { code: 'DATA_INVALID' } })
    list.discard(bad)
    expect(data(list)).toEqual(['hello'])
  })

  // Shows K09.
  it('an outage within the history leaves no hole, a longer one is marked, and so is a history that was lost', async () => {
    const { server, channel } = await logged(4)
    const list = channel.messages({ last: 3 })
    follow(list)
    await server.connect()
    await server.deliver()
    server.cut()
    server.append(5)
    expect(list.getSnapshot().status).toBe('stale')
    await server.connect()
    await server.deliver()
    expect(data(list)).toEqual([2, 3, 4, 5])
    server.cut()
    for (let n = 6; n <= 12; n++) server.append(n)
    server.trim(4)
    await server.connect()
    await server.deliver()
    // The newest that were asked for are read again.
    expect(data(list)).toEqual([2, 3, 4, 5, '|10', 11, 12])
    server.reset('e2')
    server.append('new')
    await server.deliver()
    expect(data(list)).toEqual([2, 3, 4, 5, '|10', 11, 12, '|new'])
    expect(list.getSnapshot().status).toBe('live')
  })

  // Shows K09.
  it('without a history it begins with now, and marks what may be missing', async () => {
    const world = new World()
    const list = world.client.channel('room.1').messages({ last: 10 })
    follow(list)
    const say = (data: unknown, id = `m${data}`) => world.socket.reply({ type: 'message', channel: 'room.1', id, data, from: { session: data === 'mine' ? 's-me' : 's-you' } })
    const socket = await world.connect()
    socket.answerSubscribes()
    expect(list.getSnapshot()).toEqual({ status: 'live', messages: [], hasMore: false })
    say(1)
    const id = list.send('mine')
    await settle()
    say('mine', id)
    socket.reply({ type: 'published', id })
    await settle()
    say(2)
    expect(data(list)).toEqual([1, 'mine', 2])
    socket.reply({ type: 'skipped', channel: 'room.1', count: 2 })
    say(5)
    socket.end(1006)
    const second = await world.reconnect()
    second.answerSubscribes()
    say(9)
    expect(data(list)).toEqual([1, 'mine', 2, '|5', '|9'])
  })

  /** A list that is live on a channel without history, and a way to say something there. */
  async function plain() {
    const world = new World()
    const list = world.client.channel('room.1').messages()
    const stop = follow(list)
    const socket = await world.connect()
    socket.answerSubscribes()
    const say = (data: unknown, { id = `m${data}`, session = 's-you' } = {}) => world.socket.reply({ type: 'message', channel: 'room.1', id, data, from: { session } })
    return { world, list, stop, socket, say }
  }

  it('a message with the id of another session takes nothing from the list', async () => {
    const { list, say } = await plain()
    const id = list.send('mine')
    await settle()
    say('hers', { id: 'x', session: 's-ann' })
    say('his', { id: 'x', session: 's-bob' })
    say('his again', { id: 'x', session: 's-bob' })
    say('not mine', { id, session: 's-bob' })
    say('mine', { id, session: 's-me' })
    expect(data(list)).toEqual(['hers', 'his again', 'not mine', 'mine'])
    expect(new Set(list.getSnapshot().messages.map((message) => message.id)).size).toBe(4)
  })

  it('one that let go and took hold again at once has missed nothing', async () => {
    const { list, stop, say } = await plain()
    say(1)
    stop()
    const again = follow(list)
    say(2)
    expect(data(list)).toEqual([1, 2])
    again()
    say(3) // which nobody saw
    follow(list)
    say(4)
    expect(data(list)).toEqual([1, 2, '|4'])
  })

  it('what was sent stands before what came later, also when its own message never comes', async () => {
    const { list, stop, say, socket } = await plain()
    say(1)
    const ids = [list.send('skipped'), list.send('unseen')]
    await settle()
    socket.reply({ type: 'published', id: ids[0] as string })
    await settle()
    socket.reply({ type: 'skipped', channel: 'room.1', count: 1 })
    say(2)
    expect(data(list)).toEqual([1, 'skipped', '|2', 'unseen'])
    stop()
    socket.reply({ type: 'published', id: ids[1] as string })
    await settle()
    follow(list)
    say(3)
    expect(data(list)).toEqual([1, 'skipped', '|2', 'unseen', 3])
  })

  it('a page that sends and shows no list keeps as little as one that does', async () => {
    const { list, stop, socket } = await plain()
    stop()
    for (let n = 0; n < 500; n++) {
      const id = list.send(n)
      await settle()
      socket.reply({ type: 'published', id })
    }
    await settle()
    expect(data(list)).toHaveLength(200)
  })

  it('more brings older ones at each call, also when the list has grown', async () => {
    const { server, channel } = await logged(100)
    const list = channel.messages({ last: 10 })
    follow(list)
    await server.connect()
    await server.deliver()
    for (let n = 0; n < 50; n++) server.append(n)
    await server.deliver()
    for (const count of [70, 80]) {
      list.more()
      await server.deliver()
      expect(data(list)).toHaveLength(count)
    }
  })

  it('a listener that begins with the newest during an outage makes no hole', async () => {
    const { server, channel } = await logged(5)
    const list = channel.messages({ last: 10 })
    follow(list)
    await server.connect()
    await server.deliver()
    server.cut()
    for (let n = 6; n <= 12; n++) server.append(n)
    channel.on('message', () => {}, { last: 2 })
    await server.connect()
    await server.deliver()
    expect(data(list)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])
  })

  it('the newest of a key stands alone, also before the server has it', async () => {
    const { list, say, world } = await plain()
    world.socket.reply({ type: 'message', channel: 'room.1', id: 'a', data: 'old', key: 'k' })
    list.send('newer', { key: 'k' })
    const id = list.send('newest', { key: 'k' })
    expect(data(list)).toEqual(['newest'])
    await settle()
    world.socket.reply({ type: 'refused', re: 'publish', id, channel: 'room.1', code: 'TOPIC_FORBIDDEN', cause: 'no' })
    await settle()
    say('other')
    expect(data(list)).toEqual(['other', 'newer', 'newest'])
  })

  it('a message replaces the one with its key', async () => {
    const { world, channel } = await logged()
    const list = channel.messages()
    follow(list)
    const socket = await world.connect()
    socket.reply({ type: 'subscribed', sid: '1', channel: LOG, offset: 0, epoch: 'e' })
    for (const [offset, key] of ['a', 'b', 'a'].entries()) socket.reply({ type: 'message', channel: LOG, id: `m${offset}`, data: offset, key, offset: offset + 1 })
    expect(data(list)).toEqual([1, 2])
  })

  // Shows K10.
  it('is frozen, with all that is in it, and so is what listeners get', async () => {
    const { server, channel } = await logged()
    const list = channel.messages()
    follow(list)
    let got: unknown
    channel.on('message', (message) => (got = message))
    await server.connect()
    server.append({ tags: [{ name: 'a' }] })
    await server.deliver()
    const [message] = list.getSnapshot().messages as [ListedMessage<{ tags: [{ name: string }] }>]
    for (const change of [() => message.data.tags.pop(), () => (message.data.tags[0].name = 'b'), () => ((got as { data: unknown }).data = 1), () => (list.getSnapshot().messages as unknown[]).pop()]) {
      expect(change).toThrow(TypeError)
    }
  })

  it('keeps 200, or as many as somebody asked for, and at most 1,000', async () => {
    const { server, channel } = await logged(1500)
    const small = channel.messages({ last: 1 })
    follow(small)
    await server.connect()
    await server.deliver()
    for (let n = 0; n < 300; n++) server.append(n)
    await server.deliver()
    expect(data(small)).toHaveLength(200)
    const large = channel.messages({ last: 5000 })
    follow(large)
    await settle()
    await server.deliver()
    expect(data(large)).toHaveLength(1000)
    expect(large.getSnapshot()).toMatchObject({ hasMore: false, truncated: true })
  })

  it('says that it is truncated once it has dropped its first message', async () => {
    const { server, channel } = await logged()
    const list = channel.messages({ last: 1000 })
    follow(list)
    await server.connect()
    for (const [count, truncated] of [[1000, undefined], [1, true]] as const) {
      for (let n = 0; n < count; n++) server.append(n)
      await server.deliver()
      expect([data(list).length, list.getSnapshot().truncated]).toEqual([1000, truncated])
    }
  })

  it('keeps the newest 1,000 from this page, and all that still wait to be sent', async () => {
    const { channel } = await logged()
    const list = channel.messages()
    follow(list)
    for (let n = 1; n <= 1100; n++) list.send(n)
    await settle()
    const { messages } = list.getSnapshot()
    expect(messages).toHaveLength(1000)
    expect(messages.filter(({ state }) => state === 'sending').map(({ data }) => data)).toEqual(Array.from({ length: 256 }, (_, i) => i + 1))
    expect(messages.at(-1)).toMatchObject({ data: 1100, state: 'failed', error: { code: 'QUEUE_FULL' } })
  })

  it('somebody who comes back to it sees the last ones at once, and what was missed after', async () => {
    const { server, channel } = await logged(2)
    const list = channel.messages({ last: 5 })
    const stop = follow(list)
    await server.connect()
    await server.deliver()
    stop()
    await vi.advanceTimersByTimeAsync(200)
    server.read()
    server.append(3)
    const seen: MessagesState[] = []
    list.subscribe((state) => seen.push(state))
    await settle()
    await server.deliver()
    expect(seen.map(({ status, messages }) => `${status} ${messages.map(({ data }) => data)}`)).toEqual(['idle 1,2', 'stale 1,2', 'live 1,2,3'])
  })
})

// Shows K07, K08 and K09.
it('whatever happens, the list is the end of the log, with each hole marked', async () => {
  const runs = sized(20, 450)
  const seen = { gaps: 0, own: 0, messages: 0 }
  for (let seed = 1; seed <= runs; seed++) await run(seed, seen)
  expect(Object.values(seen).every((count) => count > runs), JSON.stringify(seen)).toBe(true)
}, 300_000)

async function run(seed: number, seen: { gaps: number; own: number; messages: number }): Promise<void> {
  const random = generator(seed)
  const pick = (n: number) => Math.floor(random() * n)
  const world = new World()
  const server = new LogServer(world)
  for (let n = pick(20); n > 0; n--) server.append(server.head + 1)
  const channel = world.client.channel(LOG)
  const stops = new Map<number, () => void>()
  const all = channel.messages({ last: 6 })
  follow(all)
  const heard: number[] = []
  if (random() < 0.5) channel.on('message', ({ offset }) => heard.push(offset as number))
  await server.connect()
  const sent = new Set<string>()
  let skipped = 0 // of the end of the log
  for (let step = 0; step < 50; step++) {
    const what = random()
    if (what < 0.3) server.append(server.head + 1)
    else if (what < 0.6) await server.deliver(1 + pick(6))
    else if (what < 0.7) {
      sent.add(all.send('own'))
      await settle()
      server.read()
    } else if (what < 0.78) {
      const last = 1 + pick(12)
      stops.get(last)?.()
      if (stops.has(last)) stops.delete(last)
      else stops.set(last, follow(channel.messages({ last })))
      await settle()
    } else if (what < 0.84) all.more()
    else if (what < 0.92) {
      server.cut()
      for (let n = pick(4); n > 0; n--) server.append(server.head + 1)
      if (random() < 0.3) server.trim(pick(5))
      await server.connect()
    } else if (what < 0.96) server.trim(pick(8))
    else if (what < 0.98) server.reset(`e${step + 2}`)
    else {
      const index = pick(server.waiting.length)
      if (server.waiting[index]?.type !== 'message') continue
      server.waiting.splice(index, 1, { type: 'skipped', channel: LOG, count: 1 })
      skipped++
    }
  }
  await server.deliver()
  server.append(server.head + 1)
  await server.deliver()
  // A heartbeat asks for what the list still lacks.
  await vi.advanceTimersByTimeAsync(200)
  const { messages, status } = all.getSnapshot()
  const name = `seed ${seed}`
  expect(status, name).toBe('live')
  expect(new Set(messages.map(({ id }) => id)).size, name).toBe(messages.length)
  const placed = messages.filter(({ offset }) => offset !== undefined)
  const kept = server.kept.slice(-6)
  const ends = placed.slice(-kept.length).map(({ id, offset }) => `${id} ${offset}`)
  expect(kept.filter(({ id, offset }) => !ends.includes(`${id} ${offset}`)).length, name).toBeLessThanOrEqual(skipped)
  for (const [i, { offset, gap }] of placed.entries()) {
    const before = placed[i - 1]?.offset
    if (gap) seen.gaps++
    // In another epoch the numbers begin anew, and messages that were sent again have moved there.
    if (before !== undefined && server.epoch === 'e1') expect(!!gap, `${name}: ${offset} after ${before}`).toBe(offset !== before + 1)
  }
  // What the list reads again is not told again.
  if (server.epoch === 'e1') expect(heard, name).toEqual([...new Set(heard)].sort((a, b) => a - b))
  // One whose answer was lost may have been trimmed away before the page came back.
  for (const { id, state, error } of messages) if (sent.has(id)) expect(state === 'sent' || error?.code, `${name} ${id}`).toBeOneOf([true, 'CONNECTION_LOST', 'ANSWER_TIMEOUT'])
  seen.own += sent.size
  seen.messages += messages.length
  world.client.close()
}
