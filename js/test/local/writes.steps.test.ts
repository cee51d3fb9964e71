import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { type Prediction, Store } from '../../src/local/store.js'
import { sumOf } from '../../src/local/sums.js'
import { count, placeOrder, Shop } from '../support/shop.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

async function open(shop = new Shop()) {
  const page = shop.open(true)
  await shop.run()
  const add = (by: number) => page.client.mutate(count({ name: 'lines', by }))
  return { shop, ...page, add, n: () => page.rows('tallies')[0]?.n }
}

it.each([
  [5, 1, 6],
  [null, 2, 2],
  [5, -7, -2],
  ['7.50', '0.125', '7.625'],
  ['0.10', '0.2', '0.30'],
  ['9007199254740993', 1, '9007199254740993'],
])('%o plus %o is shown as %o', (value, _amount, sum) => {
  const increment = { _name: 'n', _amount, _beneath: value, _server: value, _answered: undefined }
  expect(sumOf(increment, { _sums: {}, _sent: undefined })).toBe(sum)
})

it('adds up offline increments despite merge, and takes back a cancelled or undone one', async () => {
  const { shop, client, add, n } = await open()
  shop.online = false
  await shop.run()
  const [first] = [add(1), add(10), add(100)]
  first.accepted.catch(() => {})
  expect(n()).toBe(111)
  expect([await first.cancel(), n()]).toEqual([true, 110])
  vi.spyOn(console, 'warn').mockImplementationOnce(() => {})
  expect([await local.undo(client), n()]).toEqual([true, 10])
  shop.online = true
  await shop.run(40_000)
  expect([await local.undo(client), n(), shop.rows(0, 'tallies')[0]?.n]).toEqual([false, 10, 10])
})

it('shows a vote and its withdrawal once each while their responses are lost', async () => {
  const { shop, client, add, n } = await open()
  const seen = new Set<unknown>()
  add(1)
  await shop.run(1, 1)
  add(-1)
  client.query('tallies').subscribe(() => seen.add(n()))
  shop.loseResponse = () => shop.calls.length % 2 === 1
  await shop.run(20_000, 200)
  expect([shop.calls.length, ...seen]).toEqual([4, 0])
})

it.each([true, false])(
  'shows an increment once after a reload that follows an attempt (applied: %s)',
  async (applied) => {
    const { shop, add } = await open()
    shop.loseResponse = () => true
    if (!applied) shop.intercept = () => new Response('', { status: 503 })
    add(1)
    await shop.run(2000)
    shop.crash()
    const { n, outbox } = await open(shop)
    expect([n(), outbox().pending.length, shop.rows(0, 'tallies')[0]?.n]).toEqual([1, 1, +applied])
  },
)

it.each([true, false])('names the step and the item of a rejection (local: %s)', async (withLocal) => {
  const shop = new Shop()
  const page = shop.open(withLocal)
  await shop.run()
  const rejection = page.client.mutate(placeOrder({ note: 1, items: [{ name: '' }] })).accepted.catch((error) => error)
  await shop.run()
  expect(await rejection).toMatchObject({ step: 1, item: 0 })
  expect([page.rows('orders'), page.rows('tallies')[0]?.n]).toEqual([[], 0])
  if (withLocal) expect(page.outbox().failed).toMatchObject([{ error: { step: 1, item: 0 } }])
})

it('shows a decrement of the rows that certainly match, also of pending ones', async () => {
  const { shop, client, rows } = await open()
  shop.online = false
  await shop.run()
  const where = (column: string, change: object) => {
    const match = { engine: 'postgres', columns: { n: { type: 'int' } }, where: { op: '>', column, param: 'above' } }
    return defineMutation(`${column} ${Object.keys(change)}`, {
      steps: [{ of: 'tally', key: ['id'], match, ...change }],
    })
  }
  const shown = () => Object.fromEntries(rows('tallies').map(({ name, n }) => [name, n]))
  client.mutate(count({ name: 'a', by: 5 }))
  client.mutate(count({ name: 'b', by: 9 }))
  const take = client.mutate(where('n', { decrement: { n: '$by' } })({ above: -1, by: 2 }))
  take.accepted.catch(() => {})
  expect(shown()).toEqual({ lines: -2, a: 3, b: 7 })
  client.mutate(where('hidden', { delete: true })({ above: 0 }))
  client.mutate(where('n', { delete: true })({ above: 4 }))
  expect(shown()).toEqual({ lines: -2, a: 3 })
  await take.cancel()
  expect(shown()).toEqual({ lines: 0 })
})

it('remembers the keys of all records of a write, also beyond 1,000', () => {
  const store = new Store(() => {})
  const keys = Array.from({ length: 2001 }, local.temporary)
  const insertAll: Prediction['_run'] = (tx) => {
    for (const key of keys) tx.insert('line', key, {})
  }
  store._replay([{ _run: insertAll, _at: 0, _touched: new Map() }])
  for (const [id, key] of keys.entries()) store._name('line', key, id)
  expect([store._keyOf(keys[0]), store._first('line:0')]).toEqual([0, keys[0]])
})
