// @vitest-environment happy-dom
import { act, createElement } from 'react'
import { createRoot } from 'react-dom/client'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { useLiveQuery, useOutbox, usePresence, useStream } from '../../src/bindings/react.js'
import { defineMutation, defineQuery, type QueryRef, TidewireError } from '../../src/index.js'
import { createTestClient } from '../../src/testing/index.js'

Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true })
beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const board = defineQuery<{ list: number }, { title: string }>('board')
const add = defineMutation<{ title: string }, number>('add')

function Board() {
  const { status, rows } = useLiveQuery(board({ list: 1 }))
  const { members } = usePresence('room')
  return [status, ...rows.map(({ title }) => title), ...members.map(({ id }) => id)].join(' ')
}

it('drives a component through every status', async () => {
  using client = createTestClient({ user: 'ann' })
  const place = document.createElement('div')
  const root = createRoot(place)
  for (const [step, text] of [
    [async () => root.render(createElement(Board)), 'loading'],
    [() => client.setRows(board({ list: 2 }), [{ title: 'other' }]), 'loading'],
    [() => client.setRows('board', [{ title: 'a' }, { title: 'b' }]), 'live a b'],
    [() => client.setStatus('board', 'stale'), 'stale a b'],
    [() => client.setStatus('board', 'refused'), 'refused'],
    [() => client.setRows(board({ list: 1 }), [{ title: 'c' }]), 'live c'],
    [() => client.setOnline(false), 'stale c'],
    [() => client.setOnline(true), 'live c'],
    [() => client.setPresence('room', [{ id: 'bob' }]), 'live c bob'],
    [async () => root.unmount(), ''],
  ] as const) {
    await act(step)
    expect(place.textContent).toBe(text)
  }
})

it('records, answers and rejects mutations', async () => {
  using client = createTestClient()
  client.onMutation(add, ({ title }) => title.length)
  expect(await client.mutate(add({ title: 'abc' })).accepted).toBe(3)
  client.rejectMutation(add, { reason: 'FULL' })
  await expect(client.mutate(add({ title: 'd' })).settled).rejects.toMatchObject({ reason: 'FULL' })
  expect(client.mutations.map(({ input }) => input)).toEqual([{ title: 'abc' }, { title: 'd' }])
})

it('handles end with their `using` block', async () => {
  const client = createTestClient()
  const room = client.channel('room')
  const query = client.query('board')
  const heard: unknown[] = []
  const statuses = () => [room.state, query].map((one) => one.getSnapshot().status)
  {
    using _listener = room.on('message', ({ data }) => heard.push(data))
    using _presence = room.presence(null)
    using _rows = query.subscribe(() => {})
    await client.emit('room', 1)
    await room.publish(2)
    expect(statuses()).toEqual(['live', 'loading'])
  }
  await client.emit('room', 3)
  await vi.advanceTimersByTimeAsync(1000)
  expect([heard, client.published, statuses()]).toEqual([[1, 2], [{ channel: 'room', data: 2 }], ['idle', 'idle']])
  client[Symbol.dispose]()
  expect(client.connection.getSnapshot().status).toBe('stopped')
})

it('a subclass of TidewireError matches only its own instances', () => {
  class Own extends TidewireError {}
  expect([new Own('A'), new TidewireError('A')].map((error) => error instanceof Own)).toEqual([true, false])
})

const shape = {
  of: 'task',
  key: ['id'],
  columns: ['id', 'title', 'org'],
  where: {
    engine: 'sqlite',
    columns: { org: { type: 'text' } },
    where: { op: '=', column: 'org', param: 'actor.org' },
  },
  params: { 'actor.org': null },
} as NonNullable<QueryRef['shape']>
const tasks = defineQuery<object, { id: string; title: string; org: string }>('tasks', { shape })
const addTask = defineMutation<{ id: string; title: string }>('addTask', {
  write: { of: 'task', key: ['id'], insert: { id: '$id', title: '$title', org: '$actor.org' } },
})

function Tasks() {
  const { rows } = useLiveQuery(tasks())
  const { pending, failed } = useOutbox()
  return `${rows.map(({ title }) => title)}; ${pending.length} pending; ${failed.map(({ error }) => error.code)}`
}

it('with `local`, a write shows at once, waits offline, and is taken back when rejected', async () => {
  using client = createTestClient({ user: 'ann', claims: { org: 'acme' }, local: true })
  const place = document.createElement('div')
  const root = createRoot(place)
  const write = (title: string) => () => void client.mutate(addTask({ id: title, title })).accepted.catch(() => {})
  for (const [step, text] of [
    [() => root.render(createElement(Tasks)), '; 0 pending; '],
    [() => client.setRows(tasks(), [{ id: 'a', title: 'a', org: 'acme' }]), 'a; 0 pending; '],
    [() => client.mutate(addTask({ id: 'b', title: 'b' })).settled, 'a,b; 0 pending; '],
    [() => client.setOnline(false), 'a,b; 0 pending; '],
    [write('c'), 'a,b,c; 1 pending; '],
    [() => client.rejectMutation(addTask, { code: 'WRITE_FORBIDDEN' }), 'a,b,c; 1 pending; '],
    [() => client.setOnline(true), 'a,b; 0 pending; WRITE_FORBIDDEN'],
    [() => client.setRows(tasks(), [{ id: 'z', title: 'z', org: 'acme' }]), 'z; 0 pending; WRITE_FORBIDDEN'],
    [() => client.onMutation(addTask, () => new Promise(() => {})), 'z; 0 pending; WRITE_FORBIDDEN'],
    [write('d'), 'z,d; 1 pending; WRITE_FORBIDDEN'],
    [() => root.unmount(), ''],
  ] as const) {
    await act(async () => {
      await step()
      await client.flush()
    })
    expect(place.textContent).toBe(text)
  }
  expect(client.mutations.map(({ input }) => (input as { id: string }).id)).toEqual(['b', 'c', 'd'])
})

function Reply() {
  const { status, text, closedBy, stop } = useStream('reply.1')
  return createElement('button', { type: 'button', onClick: stop }, [status, text, closedBy].join(' ').trim())
}

it('feeds a stream, which resumes and can be stopped', async () => {
  using client = createTestClient()
  const stop = async () => place.querySelector('button')?.click()
  const place = document.createElement('div')
  const root = createRoot(place)
  for (const [step, text] of [
    [async () => root.render(createElement(Reply)), 'loading'],
    [() => client.setStream('reply.1', []), 'live'],
    [() => client.setStream('reply.1', ['He']), 'live He'],
    [() => client.setOnline(false), 'stale He'],
    [() => client.setStream('reply.1', ['He', 'llo']), 'stale He'],
    [() => client.setOnline(true), 'live Hello'],
    [() => expect(client.setStream('reply.1', ['llo'])).rejects.toThrow('can only grow'), 'live Hello'],
    [() => stop().then(client.flush), 'closed Hello client'],
    [async () => root.unmount(), ''],
  ] as const) {
    await act(step)
    expect(place.textContent).toBe(text)
  }
  await client.setStream('reply.2', [1, 2], 'writer')
  const values: unknown[] = []
  for await (const value of client.stream('reply.2')) values.push(value)
  expect(values).toEqual([1, 2])
})
