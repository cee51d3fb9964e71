import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation, defineQuery } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { createLocal } from '../../src/local/local.js'
import { Backend, type Task } from '../support/backend.js'
import { settle, World } from '../support/fake.js'
import { memoryOutbox } from '../support/outbox.js'
import { addOrder, Shop } from '../support/shop.js'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

it('a prediction runs again only when it would see something else', async () => {
  let runs = 0
  const tasks = defineQuery<{ org: number }, Task>('tasks')
  const edit = defineMutation<{ id: number; title: string }>('edit', {
    local(tx, { id, title }) {
      runs++
      tx.update('task', id, { title })
    },
  })
  const backend = new Backend()
  for (let id = 0; id < 50; id++) backend.rows.set(id, { id, org: 1, pos: id, title: 'a' })
  const world = new World({ local: (client) => createLocal(client, {}, memoryOutbox) })
  const { client } = world
  const list = client.query(tasks({ org: 1 }))
  list.subscribe(() => {})
  backend.connected(await world.connect())
  const arrive = async () => {
    backend.hear()
    while (backend.feed.length) backend.feed.shift()?.()
    await settle()
  }
  await arrive()

  for (let id = 0; id < 40; id++) client.mutate(edit({ id, title: 'b' }))
  await settle()
  runs = 0
  const change = (id: number, title: string) => backend.commit(() => void backend.rows.set(id, { id, org: 1, pos: id, title }))
  change(45, 'x')
  await arrive()
  expect(runs).toBe(0)
  // Somebody else has changed one of them.
  change(7, 'x')
  await arrive()
  expect(runs).toBe(1)
  expect(list.getSnapshot().rows.map(({ title }) => title).join('')).toBe(`${'b'.repeat(40)}aaaaaxaaaa`)
  // A query that the server has not answered tells them nothing new.
  client.query(tasks({ org: 2 })).subscribe(() => {})
  expect(runs).toBe(1)
})

it('many new rows that may be what the page has just made are looked at again once', async () => {
  const backend = new Backend()
  const world = new World({ local: (client) => createLocal(client, {}, memoryOutbox) })
  const tasks = defineQuery<{ org: number }, Task>('tasks')
  const add = defineMutation<{ id: string }>('add', { local: (tx, { id }) => tx.insert('task', id, { org: 1, pos: 50, title: 'x' }) })
  const list = world.client.query(tasks({ org: 1 }))
  list.subscribe(() => {})
  backend.connected(await world.connect())
  const arrive = () => {
    backend.hear()
    while (backend.feed.length) backend.feed.shift()?.()
  }
  arrive()
  world.client.mutate(add({ id: local.temporary() }))
  await settle()
  const before = vi.getTimerCount()
  backend.commit(() => {
    for (let id = 0; id < 100; id++) backend.rows.set(id, { id, org: 1, pos: id, title: 'a' })
  })
  arrive()
  expect([list.getSnapshot().rows.length, vi.getTimerCount() - before]).toEqual([1, 1])
  await vi.advanceTimersByTimeAsync(250)
  expect(list.getSnapshot().rows).toHaveLength(101)
})

it('over many writes, what the server sends in a burst shows in steps, and what the user does at once', async () => {
  const tasks = defineQuery<{ org: number; limit?: number }, Task>('tasks')
  const edit = defineMutation<{ id: number; title: string }>('edit', { local: (tx, { id, title }) => tx.update('task', id, { title }) })
  const backend = new Backend()
  for (let id = 0; id < 100; id++) backend.rows.set(id, { id, org: 1, pos: id, title: 'a' })
  const world = new World({ local: (client) => createLocal(client, {}, memoryOutbox) })
  const list = world.client.query(tasks({ org: 1 }))
  let told = 0
  list.subscribe(() => told++)
  backend.connected(await world.connect())
  const arrive = () => {
    backend.hear()
    while (backend.feed.length) backend.feed.shift()?.()
  }
  arrive()
  for (let id = 0; id < 60; id++) world.client.mutate(edit({ id, title: 'b' }))
  const titles = () => list.getSnapshot().rows.map(({ title }) => title).join('')
  await vi.advanceTimersByTimeAsync(100)

  told = 0
  for (let id = 60; id < 100; id++) {
    backend.commit(() => void backend.rows.set(id, { id, org: 1, pos: id, title: 'x' }))
    arrive()
  }
  expect([told, titles()]).toEqual([1, `${'b'.repeat(60)}x${'a'.repeat(39)}`])
  world.client.mutate(edit({ id: 0, title: 'c' }))
  expect([told, titles()]).toEqual([2, `c${'b'.repeat(59)}${'x'.repeat(40)}`])
  // A list that was not there has all of them when it comes.
  backend.commit(() => void backend.rows.set(99, { id: 99, org: 1, pos: 99, title: 'y' }))
  arrive()
  const other = world.client.query(tasks({ org: 1, limit: 2 }))
  other.subscribe(() => {})
  await settle()
  arrive()
  expect(other.getSnapshot().rows.map(({ title }) => title)).toEqual(['c', 'b'])
  backend.commit(() => void backend.rows.set(98, { id: 98, org: 1, pos: 98, title: 'y' }))
  arrive()
  await vi.advanceTimersByTimeAsync(50)
  expect(titles()).toBe(`c${'b'.repeat(59)}${'x'.repeat(38)}yy`)
})

it('a query without listeners shows later writes when it is read or subscribed to', async () => {
  const shop = new Shop()
  const { client } = shop.open(true)
  const query = client.query(defineQuery('orders')({ other: true }))
  const stop = query.subscribe(() => {})
  await shop.run()
  stop()
  await shop.run()
  client.mutate(addOrder({ note: 'a' }))
  expect(query.getSnapshot().rows).toMatchObject([{ note: 'a' }])
  await shop.run()
  client.mutate(addOrder({ note: 'b' }))
  const listener = vi.fn()
  query.subscribe(listener)
  expect(listener.mock.calls[0]?.[0].rows).toMatchObject([{ note: 'a' }, { note: 'b' }])
})
