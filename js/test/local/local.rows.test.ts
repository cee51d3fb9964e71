import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { type LocalOptions, local } from '../../src/local/index.js'
import type { Shape, WireRow } from '../../src/protocol/frames.js'
import { settle, World } from '../support/fake.js'
import { sumOf } from '../support/table.js'
import { one, shapeOf } from '../support/touch.fixture.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** A client with one list, whose server answers one write at a time, when the test says so. */
async function open(shape: Shape, first: WireRow[], options: LocalOptions = {}) {
  let respond = (_: object) => {}
  vi.stubGlobal(
    'fetch',
    () =>
      new Promise((resolve) => {
        respond = resolve
      }),
  )
  const world = new World({ local: local(options) })
  onTestFinished(() => world.client.close())
  const query = world.client.query('list')
  const states: (readonly WireRow[])[] = []
  query.subscribe(({ rows }) => states.push(rows))
  const socket = await world.connect()
  socket.reply({ type: 'subscribed', sid: socket.of('subscribe')[0]?.sid, qid: 'q', shape })
  let version = 0
  function show(rows: WireRow[]): void {
    version++
    socket.reply({ type: 'snapshot', qid: 'q', version, epoch: 'e', key: ['id'], rows, sum: sumOf(rows) })
  }
  show(first)
  states.length = 0

  /** Answers the oldest write, changes the list, and lets the write settle. */
  async function answer(result: object, rows?: WireRow[]): Promise<void> {
    await vi.advanceTimersByTimeAsync(500)
    // The body of a real response is a stream, which does not follow the fake clock.
    respond({ ok: true, status: 200, json: async () => ({ results: [result] }) })
    await vi.advanceTimersByTimeAsync(50)
    if (rows) show(rows)
    socket.reply({ type: 'reached', id: socket.of('reach').at(-1)?.id, lists: { q: { offset: version, epoch: 'e' } } })
    await settle()
  }
  return { client: world.client, states, show, answer, rows: () => query.getSnapshot().rows }
}

describe('a new row that only a later write makes visible', () => {
  const create = defineMutation<{ id: string }>('create', { local: (tx, { id }) => tx.insert('project', id, {}) })
  const join = defineMutation<{ project: string }>('join')

  async function created() {
    const page = await open(shapeOf('project', []), [])
    const id = local.temporary()
    const settled = vi.fn()
    page.client.mutate(create({ id })).settled.then(settled)
    page.client.mutate(join({ project: id })).accepted.catch(() => {})
    await page.answer({ records: [{ of: 'project', id: 7 }] })
    expect(settled).toHaveBeenCalled()
    return page
  }

  it('stays until the server shows it', async () => {
    const { answer, states, rows } = await created()
    await answer({}, [{ id: 7 }])
    expect(states.map(({ length }) => length)).not.toContain(0)
    expect(rows()).toEqual([{ id: 7 }])
  })

  it('goes if that write is rejected', async () => {
    const { answer, rows } = await created()
    await answer({ error: { status: 403, code: 'WRITE_FORBIDDEN' } })
    expect(rows()).toEqual([])
  })

  it('does not come back once the server has shown and removed it', async () => {
    const { show, rows } = await created()
    show([{ id: 7 }])
    show([])
    expect(rows()).toEqual([])
  })
})

describe('local.isPending', () => {
  const write = defineMutation<{ of: string; id: number; text: string }>('write', {
    local: (tx, { of, id, text }) => tx.update(of, id, { text }),
  })
  const flat = shapeOf('task', ['text'])
  const task = (id: number, text = 'a') => ({ id, text })

  it.each([
    ['accepted', {}, 'b'],
    ['rejected', { error: { status: 403, code: 'WRITE_FORBIDDEN' } }, 'a'],
  ])('is true for the written row until the write is %s', async (_, result, text) => {
    const { client, rows, states, answer } = await open(flat, [task(1), task(2)], { markPending: true })
    const other = rows()[1]
    client.mutate(write({ of: 'task', id: 1, text: 'b' })).accepted.catch(() => {})
    expect(rows().map(local.isPending)).toEqual([true, false])
    expect(Reflect.ownKeys(rows()[0] ?? {})).toEqual(['id', 'text'])
    await answer(result, [task(1, text), task(2)])
    expect(states.at(-1)?.map(local.isPending)).toEqual([false, false])
    expect(rows()).toEqual([task(1, text), task(2)])
    expect(rows()[1]).toBe(other)
  })

  it('marks an included row and not its parent, even if no value changes', async () => {
    const shape = shapeOf('task', ['by'], { include: { owner: one(shapeOf('user', ['text']), 'by') } })
    const { client, rows, answer } = await open(shape, [{ id: 1, by: 5, owner: task(5) }], { markPending: true })
    const marks = () => [rows()[0], rows()[0]?.owner].map((row) => local.isPending(row as object))
    client.mutate(write({ of: 'user', id: 5, text: 'a' }))
    expect(marks()).toEqual([false, true])
    await answer({})
    expect(marks()).toEqual([false, false])
  })

  it('without markPending, a row stays the same object when the server confirms it', async () => {
    const { client, rows, states, answer } = await open(flat, [task(1)])
    client.mutate(write({ of: 'task', id: 1, text: 'b' }))
    const before = rows()
    expect(before.map(local.isPending)).toEqual([false])
    await answer({}, [task(1, 'b')])
    expect(rows()).toBe(before)
    expect(states).toHaveLength(1)
  })
})
