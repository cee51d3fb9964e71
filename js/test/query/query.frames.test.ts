import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { WireChange } from '../../src/protocol/frames.js'
import { edited, reuse } from '../../src/query/edit.js'
import { canonical, checksum } from '../../src/util/checksum.js'
import { settle, World } from '../support/fake.js'
import { partsOf, sumOf } from '../support/table.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

type Vector = { readonly name: string; readonly before: unknown; readonly change: WireChange; readonly after: unknown }
const vectors = JSON.parse(
  readFileSync(new URL('../../../spec/vectors/edits.json', import.meta.url), 'utf8'),
) as Vector[]

type Message = { readonly id: number; readonly by: { readonly name: string } }
type Chat = { readonly id: number; readonly messages: readonly Message[] }

const message = (id: number, name = 'ann'): Message => ({ id, by: { name } })
const chat = (...messages: Message[]): Chat => ({ id: 1, messages })
const snapshot = (rows: readonly object[], qid = 'q') => ({
  type: 'snapshot',
  qid,
  version: 1,
  epoch: 'e',
  key: ['id'],
  rows,
  sum: sumOf(rows),
})
const patch = (op: object, after: object) => ({ type: 'patch', qid: 'q', version: 2, ops: [op], sum: sumOf([after]) })

async function subscribed(shape?: object) {
  const world = new World()
  const query = world.client.query<Chat>('chat')
  const listener = vi.fn()
  query.subscribe(listener)
  const socket = await world.connect()
  socket.reply({ type: 'subscribed', sid: '1', qid: 'q', shape })
  listener.mockClear()
  return { world, query, socket, listener, rows: () => query.getSnapshot().rows }
}

describe('changes inside rows', () => {
  it.each(vectors)('$name: an edit and a whole value give the same result', ({ before, change, after }) => {
    const text = JSON.stringify(before)
    expect(JSON.stringify(edited(before, change))).toBe(JSON.stringify(after))
    expect(canonical(reuse(before, after))).toBe(canonical(after))
    expect(JSON.stringify(before)).toBe(text)
  })

  const after = chat(message(0), message(1), message(2, 'bob'))
  const items = [{ put: message(0) }, [0, 1], { from: 1, in: { by: { set: { name: 'bob' } } } }]
  it.each([
    ['an edit', patch({ edit: 1, at: 0, in: { messages: { items } } }, after)],
    ['a put', patch({ put: after, at: 0 }, after)],
    ['a snapshot', snapshot([after])],
  ])('%s keeps the objects of unchanged nested rows', async (_, frame) => {
    const { socket, rows } = await subscribed()
    socket.reply(snapshot([chat(message(1), message(2))]))
    const kept = rows()[0]?.messages[0]
    socket.reply(frame)
    expect(rows()).toEqual([after])
    expect(rows()[0]?.messages[1]).toBe(kept)
    expect(Object.isFrozen(rows()[0]?.messages[2]?.by)).toBe(true)
  })

  it.each([
    { edit: 9, at: 0, set: {} },
    { edit: 1, at: 0, in: { other: { items: [[0, 1]] } } },
    { edit: 1, at: 0, in: { messages: { items: [[5, 1]] } } },
  ])('an edit that does not fit is not shown, and a snapshot is requested', async (op) => {
    const { socket, rows } = await subscribed()
    socket.reply(snapshot([chat(message(1))]))
    socket.reply(patch(op, after))
    expect(rows()).toEqual([chat(message(1))])
    expect(socket.of('subscribe').at(-1)).toMatchObject({ since: { offset: 0, epoch: '' } })
  })
})

describe('parts', () => {
  const rows = [chat(message(1), message(2))]

  it('appear at once, and a heartbeat does not restart them', async () => {
    const { socket, query, listener } = await subscribed()
    const parts = partsOf(snapshot(rows), 20)
    for (const part of parts.slice(0, -1)) socket.reply(part)
    await vi.advanceTimersByTimeAsync(16_000)
    expect(listener).not.toHaveBeenCalled()
    expect(socket.of('subscribe')).toHaveLength(1)
    for (const part of parts.slice(-1)) socket.reply(part)
    expect(query.getSnapshot()).toEqual({ status: 'live', rows })
    expect(listener).toHaveBeenCalledTimes(1)
  })

  it('of a frame that the server has abandoned are dropped', async () => {
    const { socket, query } = await subscribed()
    const abandoned = partsOf(snapshot([chat()]), 20)
    for (const part of [...abandoned.slice(1), ...abandoned.slice(0, 2), ...partsOf(snapshot(rows), 30)])
      socket.reply(part)
    expect(query.getSnapshot()).toEqual({ status: 'live', rows })
  })
})

describe('the next window of a list', () => {
  const first = [{ id: 1 }, { id: 2 }]
  const shape = { of: 'chat', key: ['id'], columns: ['id'], params: {}, limit: 2, page: { size: 1, max: 8 } }
  const haveOf = (rows: readonly object[]) =>
    rows
      .map((row) =>
        BigInt.asUintN(32, checksum(canonical(row)))
          .toString(16)
          .padStart(8, '0'),
      )
      .join('')

  async function stepped(input: object) {
    const { world, socket, rows } = await subscribed(shape)
    socket.reply(snapshot(first))
    const next = world.client.query({ query: 'chat', input: { limit: 2, ...input } })
    next.subscribe(() => {})
    await settle()
    socket.reply({ type: 'subscribed', sid: '2', qid: 'next' })
    return { world, socket, next, rows }
  }
  const withItems = (items: readonly unknown[]) => ({
    ...snapshot([...first, { id: 3 }], 'next'),
    rows: undefined,
    items,
    orderSum: checksum(haveOf([...first, { id: 3 }]))
      .toString(16)
      .padStart(16, '0'),
  })

  it('offers the rows that are shown, and keeps their objects', async () => {
    const { socket, next, rows } = await stepped({})
    expect(socket.of('subscribe')[1]).toMatchObject({ have: haveOf(first) })
    socket.reply(withItems([[0, 2], { put: { id: 3 } }]))
    expect(next.getSnapshot()).toEqual({ status: 'live', rows: [...first, { id: 3 }] })
    expect(next.getSnapshot().rows[1]).toBe(rows()[1])
  })

  it('keeps its offer until it is answered', async () => {
    const { world, socket, next } = await stepped({})
    world.client.query({ query: 'chat', input: { reverse: true } }).subscribe(() => {})
    await settle()
    socket.reply({ type: 'subscribed', sid: '3', qid: 'reversed', shape })
    socket.reply(snapshot([...first].reverse(), 'reversed'))
    await vi.advanceTimersByTimeAsync(15_000)
    socket.reply(withItems([[0, 2], { put: { id: 3 } }]))
    expect(next.getSnapshot()).toEqual({ status: 'live', rows: [...first, { id: 3 }] })
    const requests = socket.of('subscribe').filter((frame) => frame['sid'] === '2')
    expect(requests.map((frame) => 'have' in frame)).toEqual([true, false])
  })

  it.each([
    ['live', [[0, 2]]],
    [
      'loading',
      [
        [1, 1],
        [0, 1],
      ],
    ],
  ])('is %s after the items %j, by the checksum of their order', async (status, runs) => {
    const { socket, next } = await stepped({})
    socket.reply(withItems([...runs, { put: { id: 3 } }]))
    expect(next.getSnapshot().status).toBe(status)
    expect(socket.of('subscribe')).toHaveLength(status === 'live' ? 2 : 3)
  })

  it('offers no rows of another list', async () => {
    const { socket } = await stepped({ search: 'x' })
    expect(socket.of('subscribe')[1]).not.toHaveProperty('have')
  })

  it('requests all rows if the items refer to others', async () => {
    const { socket, next } = await stepped({})
    socket.reply(withItems([[1, 1], { put: { id: 3 } }]))
    expect(next.getSnapshot().status).toBe('loading')
    expect(socket.of('subscribe')[2]).toMatchObject({ since: { offset: 0, epoch: '' } })
    expect(socket.of('subscribe')[2]).not.toHaveProperty('have')
  })
})
