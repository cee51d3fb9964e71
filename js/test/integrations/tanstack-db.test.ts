import { createCollection, createLiveQueryCollection } from '@tanstack/db'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineMutation, defineQuery } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { createLocal } from '../../src/local/local.js'
import { type TidewireCollection, tidewireCollectionOptions } from '../../src/integrations/tanstack-db/index.js'
import { Backend, type Task } from '../support/backend.js'
import { settle, World } from '../support/fake.js'
import { memoryOutbox } from '../support/outbox.js'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const tasks = defineQuery<{ org: number }, Task>('tasks')
const of = { of: 'task', key: ['id'] }
const addTask = defineMutation<{ id: number; pos: number; title: string }, null>('add', { write: { ...of, insert: { id: '$id', org: 1, pos: '$pos', title: '$title' } } })
const changeTask = defineMutation<{ id: number; pos?: number; title?: string }, null>('change', { write: { ...of, update: { pos: '$pos', title: '$title' } } })
const dropTask = defineMutation<{ id: number }, null>('drop', { write: { ...of, delete: true } })

/** A page with a collection of three tasks, and a query of TanStack DB that orders them. */
async function open(writes: Partial<TidewireCollection<Task, number>> = {}) {
  const backend = new Backend()
  for (const [id, title] of [...'abc'].entries()) backend.rows.set(id, { id, org: 1, pos: 10 * id, title })
  backend.changes['add'] = (rows, { id, pos, title }) => void rows.set(id as number, { id: id as number, org: 1, pos: pos as number, title: title as string })
  backend.changes['change'] = (rows, { id, ...change }) => void rows.set(id as number, { ...(rows.get(id as number) as Task), ...change })
  backend.changes['drop'] = (rows, { id }) => void rows.delete(id as number)
  const world = new World({ local: (client) => createLocal(client, {}, memoryOutbox) })
  const collection = createCollection(tidewireCollectionOptions({ client: world.client, query: tasks({ org: 1 }), getKey: ({ id }) => id, insert: addTask, update: changeTask, delete: dropTask, ...writes }))
  const sorted = createLiveQueryCollection((q) => q.from({ task: collection }).orderBy(({ task }) => task.pos))
  const seen: string[] = []
  const titles = () => sorted.toArray.map(({ title }) => title).join('')
  sorted.subscribeChanges(() => titles() !== seen.at(-1) && seen.push(titles()))
  backend.connected(await world.connect())
  const arrive = async () => {
    for (let i = 0; i < 5; i++) {
      await settle()
      backend.hear()
      while (backend.feed.length) backend.feed.shift()?.()
      backend.answers.shift()?.()
    }
    await settle()
  }
  await arrive()
  expect(titles()).toBe('abc')
  seen.length = 0
  return { backend, collection, sorted, titles, seen, arrive }
}

describe('a collection of TanStack DB over a live query', () => {
  // Shows L38.
  it.each(['answer', 'frame'])('shows an insert at its place, and never without it: the %s comes first', async (first) => {
    const { backend, collection, titles, seen, arrive } = await open()
    const { isPersisted } = collection.insert({ id: 7, org: 1, pos: 5, title: 'x' })
    expect(titles()).toBe('axbc')
    await settle()
    expect(backend.requests.map(({ body }) => body.mutations[0])).toEqual([expect.objectContaining({ name: 'add', input: { id: 7, pos: 5, title: 'x' } })])
    backend.execute()
    const steps = [() => backend.answers.shift()?.(), () => backend.feed.shift()?.()]
    for (const step of first === 'answer' ? steps : steps.reverse()) {
      step()
      await settle()
      expect(titles()).toBe('axbc')
    }
    expect(isPersisted.isPending()).toBe(true)
    await arrive()
    await isPersisted.promise
    expect(titles()).toBe('axbc')
    expect(seen).toEqual(['axbc'])
  })

  it('shows a row once that the database numbers, and changes it before that', async () => {
    const { backend, collection, seen, arrive } = await open({ insert: defineMutation<{ pos: number; title: string }, null>('number', { write: { ...of, insert: { org: 1, pos: '$pos', title: '$title' } } }) })
    backend.changes['number'] = (rows, { pos, title }) => void rows.set(57, { id: 57, org: 1, pos: pos as number, title: title as string })
    const id = local.temporary() as unknown as number
    const insert = collection.insert({ id, org: 1, pos: 5, title: 'x' })
    const change = collection.update(id, (task) => {
      task.title = 'y'
    })
    for (let i = 0; i < 3; i++) {
      await settle()
      backend.execute()
      await arrive()
    }
    await Promise.all([insert.isPersisted.promise, change.isPersisted.promise])
    expect(seen).toEqual(['axbc', 'aybc'])
    expect([...collection.keys()].sort()).toEqual([0, 1, 2, 57])
  })

  it('changes and deletes; a refused write is taken back, and says why', async () => {
    const { backend, collection, titles, seen, arrive } = await open()
    const change = collection.update(1, (task) => {
      task.title = 'x'
    })
    await settle()
    backend.execute()
    await arrive()
    await change.isPersisted.promise
    const drop = collection.delete(0)
    await settle()
    expect(backend.requests[0]?.body.mutations[0]?.input).toEqual({ id: 0 })
    backend.execute()
    await arrive()
    await drop.isPersisted.promise
    expect(seen).toEqual(['axc', 'xc'])

    const refused = collection.update(2, (task) => {
      task.title = ''
    })
    const reason = refused.isPersisted.promise.catch((error) => error)
    await settle()
    backend.execute({ refuse: { status: 403, code: 'MUTATION_REFUSED', reason: 'TITLE_EMPTY', detail: 'a task needs a title' } })
    await arrive()
    expect(await reason).toMatchObject({ code: 'MUTATION_REFUSED', reason: 'TITLE_EMPTY' })
    expect(titles()).toBe('xc')
  })

  it('two changes of a row at once, and one of somebody else in between, end as the database has them', async () => {
    const { backend, collection, titles, seen, arrive } = await open()
    const write = (title: string) =>
      collection.update(1, (task) => {
        task.title = title
      }).isPersisted.promise
    const writes = [write('x'), write('y')]
    backend.commit(() => void backend.rows.set(2, { id: 2, org: 1, pos: 20, title: 'z' }))
    for (let i = 0; i < 2; i++) {
      await settle()
      backend.execute()
      await arrive()
    }
    await Promise.all(writes)
    expect(titles()).toBe('ayz')
    // Never back to what was before.
    expect(seen.map((text) => text[1]).join('')).toMatch(/^x*y+$/)
  })

  it('begins again after it was cleaned up', async () => {
    const { backend, collection, sorted, arrive } = await open()
    await sorted.cleanup()
    await collection.cleanup()
    backend.commit(() => void backend.rows.delete(0))
    const ready = collection.preload()
    await vi.advanceTimersByTimeAsync(200)
    await arrive()
    await ready
    expect(collection.toArray.map(({ title }) => title).sort().join('')).toBe('bc')
  })

  it('is in error while the query is refused', async () => {
    const world = new World()
    const collection = createCollection(tidewireCollectionOptions({ client: world.client, query: tasks({ org: 2 }), getKey: ({ id }) => id }))
    const ready = collection.preload().catch((error) => error)
    const socket = await world.connect()
    const { sid } = socket.sent.find(({ type }) => type === 'subscribe') as { sid?: string }
    socket.reply({ type: 'refused', re: 'subscribe', sid, code: 'TOPIC_FORBIDDEN' })
    expect(await ready).toMatchObject({ code: 'TOPIC_FORBIDDEN' })
    expect(collection.status).toBe('error')
  })

  it('follows the database, and needs local for writes only', async () => {
    const { backend, seen, arrive } = await open()
    backend.commit(() => void backend.rows.set(9, { id: 9, org: 1, pos: 15, title: 'y' }))
    await arrive()
    expect(seen).toEqual(['abyc'])
    const { client } = new World()
    const options = { client, query: tasks({ org: 1 }), getKey: ({ id }: Task) => id }
    expect(() => tidewireCollectionOptions({ ...options, insert: addTask })).toThrow('local')
    expect(tidewireCollectionOptions(options).onInsert).toBeUndefined()
  })
})
