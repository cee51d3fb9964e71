// @vitest-environment happy-dom
import { act, createElement as h, memo, type ReactNode, StrictMode, useState } from 'react'
import { createRoot, type Root } from 'react-dom/client'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineChannel, defineQuery } from '../../src/index.js'
import { useEvents, useLiveQuery, usePresence } from '../../src/bindings/react.js'
import { type FakeSocket, World } from '../support/fake.js'
import { type Card, Table } from '../support/table.js'

// What holds for hooks in every framework is in bindings/cases/hooks.ts.
Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true })

let root: Root
let place: HTMLElement
let errors: ReturnType<typeof vi.spyOn>

beforeEach(() => {
  vi.useFakeTimers()
  place = document.createElement('div')
  root = createRoot(place)
  errors = vi.spyOn(console, 'error')
})
afterEach(async () => {
  await act(async () => root.unmount())
  expect(errors).not.toHaveBeenCalled()
  errors.mockRestore()
  vi.useRealTimers()
})

async function render(node: ReactNode): Promise<void> {
  await act(async () => {
    root.render(node)
    await vi.advanceTimersByTimeAsync(0)
  })
}

async function pass(ms: number): Promise<void> {
  await act(async () => {
    await vi.advanceTimersByTimeAsync(ms)
  })
}

const strict = (node: ReactNode) => h(StrictMode, null, node)
const room = defineChannel('room.{n}').types<{ message: number; presence: { name: string }; state: number }>()
const log = defineChannel('log.{n}').types<{ message: number }>()
const board = defineQuery<{ list: string }, Card>('board')

describe('useEvents', () => {
  // Shows P34.
  it('StrictMode: one subscription, one delivery, no error; unmounting ends it', async () => {
    const world = new World()
    const got = vi.fn()
    const Room = ({ tag }: { tag: string }) => useEvents(room({ n: 1 }), { message: ({ data }) => got(tag, data) }).status
    await render(strict(h(Room, { tag: 'a' })))
    const socket = await act(() => world.accept())
    expect(place.textContent).toBe('loading')
    await act(async () => socket.answerSubscribes())
    await pass(1000)
    expect(place.textContent).toBe('live')
    expect(socket.of('subscribe')).toHaveLength(1)
    expect(socket.of('unsubscribe')).toEqual([])
    await render(strict(h(Room, { tag: 'b' })))
    socket.reply({ type: 'message', channel: 'room.1', id: 'm', data: 5 })
    expect(got.mock.calls).toEqual([['b', 5]])
    await render(null)
    await pass(1000)
    expect(socket.of('subscribe')).toHaveLength(1)
    expect(socket.of('unsubscribe')).toHaveLength(1)
  })

  it('begins with the last messages, once under StrictMode, and tells what was lost', async () => {
    const world = new World()
    const told: unknown[] = []
    const Room = ({ tag }: { tag: string }) =>
      useEvents(log({ n: 1 }), { message: ({ data }) => void told.push(`${tag}${data}`), lost: ({ count }) => void told.push(`${tag} lost ${count}`) }, { last: 2 }).status
    await render(strict(h(Room, { tag: 'a' })))
    const socket = await act(() => world.accept())
    expect(socket.of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', channel: 'log.1', since: { last: 2 } }])
    await act(async () => socket.reply({ type: 'subscribed', sid: '1', channel: 'log.1', offset: 7, epoch: 'a' }))
    for (const offset of [8, 9]) socket.reply({ type: 'message', channel: 'log.1', id: 'm', data: offset, offset })
    await render(strict(h(Room, { tag: 'b' })))
    socket.reply({ type: 'subscribed', sid: '1', channel: 'log.1', offset: 12, epoch: 'a', recovered: false })
    expect(told).toEqual(['a8', 'a9', 'b lost 3'])
    // Another view of the same channel, within the linger, begins with them too.
    await render(strict(h(Room, { tag: 'c', key: 2 })))
    expect(socket.of('subscribe').at(-1)).toEqual({ type: 'subscribe', sid: '1', channel: 'log.1', since: { last: 2 } })
    expect(socket.of('unsubscribe')).toEqual([])
  })

  // Shows B14.
  it('acknowledges when the promise of its listener has settled', async () => {
    const world = new World()
    let finish = () => {}
    const Room = () => useEvents(log({ n: 1 }), { message: () => new Promise<void>((resolve) => (finish = resolve)) }, { ack: true }).status
    await render(h(Room))
    const socket = await act(() => world.accept())
    expect(socket.of('subscribe')).toEqual([{ type: 'subscribe', sid: '1', channel: 'log.1', ack: true }])
    await act(async () => socket.reply({ type: 'subscribed', sid: '1', channel: 'log.1', offset: 7, epoch: 'a' }))
    socket.reply({ type: 'message', channel: 'log.1', id: 'm', data: 8, offset: 8 })
    await pass(1000)
    expect(socket.of('ack')).toEqual([])
    finish()
    await pass(100)
    expect(socket.of('ack')).toEqual([{ type: 'ack', channel: 'log.1', offset: 8 }])
  })

  // Shows P34.
  it('a view replaced by another of the same channel keeps the subscription, and another channel moves it', async () => {
    const world = new World()
    const Room = ({ n }: { n: number }) => useEvents(room({ n }), {}).status
    await render(h(Room, { n: 1, key: 1 }))
    const socket = await act(() => world.accept())
    await act(async () => socket.answerSubscribes())
    for (let key = 2; key < 6; key++) await render(h(Room, { n: 1, key }))
    await pass(1000)
    expect(socket.of('subscribe')).toHaveLength(1)
    expect(socket.of('unsubscribe')).toEqual([])
    await render(h(Room, { n: 2, key: 5 }))
    await pass(1000)
    expect(socket.sent.slice(-2)).toEqual([
      { type: 'subscribe', sid: '2', channel: 'room.2' },
      { type: 'unsubscribe', sid: '1' },
    ])
  })
})

describe('usePresence', () => {

  it('looks without data, and joins with it', async () => {
    const world = new World()
    const Room = () => {
      const [joins, setJoins] = useState(false)
      const { status } = usePresence(room({ n: 1 }), joins ? { name: 'A' } : undefined)
      return h('button', { onClick: () => setJoins(true) }, status)
    }
    await render(h(Room))
    const socket = await act(() => world.accept())
    await act(async () => place.querySelector('button')?.click())
    await pass(1000)
    expect(socket.of('subscribe').map(({ presence }) => presence)).toEqual([{ observe: true }, { data: { name: 'A' } }])
  })
})

describe('useLiveQuery', () => {
  // Shows S45.
  it('follows under StrictMode with one subscription, whatever object the input is, and renders what changed alone', async () => {
    const world = new World()
    const table = new Table()
    table.rows = [{ id: 1, n: 'a' }, { id: 2, n: 'b' }]
    const rendered = vi.fn()
    const Row = memo(({ row }: { row: Card }) => {
      rendered(row.n)
      return h('li', null, row.n)
    })
    const Board = () => {
      const { status, rows } = useLiveQuery(board({ list: '7' }))
      return h('ul', { 'data-status': status }, rows.map((row) => h(Row, { key: row.id, row })))
    }
    await render(strict(h(Board)))
    expect(place.innerHTML).toBe('<ul data-status="loading"></ul>')
    const socket = await act(() => world.accept())
    await act(async () => table.answer(socket))
    expect(place.innerHTML).toBe('<ul data-status="live"><li>a</li><li>b</li></ul>')
    rendered.mockClear()
    await act(async () => socket.reply(table.commit(table.put(3, 'c', 0), table.put(2, 'd', 2))))
    expect(place.textContent).toBe('cad')
    expect(new Set(rendered.mock.calls.flat())).toEqual(new Set(['c', 'd']))
    await pass(1000)
    expect(socket.of('subscribe')).toHaveLength(1)
    await render(null)
    await pass(1000)
    expect(socket.of('unsubscribe')).toEqual([{ type: 'unsubscribe', sid: socket.of('subscribe')[0]?.['sid'] }])
  })

  // Shows S47.
  it('renders once for a commit that changed two lists', async () => {
    const world = new World()
    const tables = { a: new Table(), b: new Table() }
    const rendered: string[] = []
    const Both = () => {
      const lists = [useLiveQuery<Card>('a').rows, useLiveQuery<Card>('b').rows]
      const text = lists.map((rows) => rows.map(({ n }) => n).join()).join(' ')
      rendered.push(text)
      return h('p', null, text)
    }
    await render(h(Both))
    const socket = await act(() => world.accept())
    for (const [name, table] of Object.entries(tables)) {
      table.qid = name
      table.put(1, '0', 0)
      await act(async () => answer(socket, name, table))
    }
    expect(place.textContent).toBe('0 0')
    rendered.length = 0
    for (const frame of [...Object.values(tables).map((table) => ({ ...table.commit(table.put(1, '1', 0)), commit: 1 })), { type: 'settled', commit: 1 }]) await act(async () => socket.reply(frame))
    expect(place.textContent).toBe('1 1')
    expect(rendered).toEqual(['1 1'])
  })
})

/** Answers the subscribe of a query with the rows of a table. */
function answer(socket: FakeSocket, name: string, table: Table): void {
  const sid = socket.of('subscribe').find(({ query }) => query === name)?.['sid']
  socket.reply({ type: 'subscribed', sid, qid: table.qid })
  socket.reply(table.snapshot)
}
