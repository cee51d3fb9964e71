import { expect, it, vi } from 'vitest'
import { type Listed, type Prediction, Store } from '../../src/local/store.js'
import type { Shape, WireRow } from '../../src/protocol/frames.js'
import { fromSnapshot } from '../../src/query/list.js'

// Work is counted in keys that are encoded and rows that are compared.
const work = vi.hoisted(() => ({ count: 0 }))
vi.mock(import('../../src/util/checksum.js'), async (original) => {
  const real = await original()
  const canonical: typeof real.canonical = (value) => {
    work.count++
    return real.canonical(value)
  }
  return { ...real, canonical }
})
vi.mock(import('../../src/match/index.js'), async (original) => {
  const real = await original()
  const compareRows: typeof real.compareRows = (order) => {
    const compare = real.compareRows(order)
    return (a, b) => {
      work.count++
      return compare(a, b)
    }
  }
  return { ...real, compareRows }
})

const key = ['id']
const order = {
  engine: 'postgresql',
  columns: [{ name: 'id', type: 'int' }],
  keys: [{ column: 'id', nulls: 'last' }],
} as const
const flat = (of: string, ...columns: string[]): Shape => ({ of, key, order, params: {}, columns: ['id', ...columns] })
const notes = flat('note', 'task')
const tasks: Shape = { ...flat('task', 'notes'), include: { notes: { ...notes, kind: 'many', on: { task: 'id' } } } }
const listOf = (rows: WireRow[]) => fromSnapshot({ version: 1, epoch: 'e', key, rows, sum: '' }, undefined)
const times = <T>(length: number, make: (i: number) => T) => Array.from({ length }, (_, i) => make(i))
const write = (_run: Prediction['_run']): Prediction => ({ _run, _at: 0, _touched: new Map() })

function open(size: number, otherShape = flat('tag')) {
  const query = (_shape: Shape, rows: WireRow[]) => ({
    _shape,
    _list: listOf(rows),
    _show() {},
    _shown: undefined as Listed['_shown'],
  })
  const rows = times(size, (id) => ({ id, notes: [{ id, task: id }] }))
  const [board, other] = [query(tasks, rows), query(otherShape, [])]
  const store = new Store((call) => [board, other].forEach(call))
  const replay = (writes: Prediction[]) => {
    work.count = 0
    store._replay(writes)
    return work.count
  }
  return { board, other, replay }
}

it.each([
  ['parents', (id: number) => write((tx) => tx.insert('task', id, {}))],
  ['children of one parent', (id: number) => write((tx) => tx.insert('note', id, { task: 0 }))],
])('ten times the rows and new %s take at most 15 times the work', (_, insert) => {
  const cost = (size: number) => open(size).replay(times(size, (i) => insert(size + i)))
  expect(cost(500)).toBeLessThan(15 * cost(50))
})

it('does not recompute a query when another entity changes', () => {
  const { board, other, replay } = open(500)
  const writes = [write((tx) => tx.insert('task', 500, {}))]
  replay(writes)
  other._list = listOf([{ id: 1 }])
  expect(replay([...writes, write((tx) => tx.insert('tag', 2, {}))])).toBeLessThan(50)
  expect([board._shown?.length, other._shown?.length]).toEqual([501, 2])
})

it('recomputes a query when another one receives a row that it includes', () => {
  const { board, other, replay } = open(0, notes)
  const writes = [write((tx) => tx.insert('task', 1, {}))]
  replay(writes)
  other._list = listOf([{ id: 7, task: 1 }])
  replay(writes)
  expect(board._shown).toEqual([{ id: 1, notes: [{ id: 7, task: 1 }] }])
})

it('does not rerun the update of a record that several queries hold', () => {
  const { other, replay } = open(1, notes)
  other._list = listOf([{ id: 0, task: 0 }])
  const run = vi.fn<Prediction['_run']>((tx) => tx.update('note', 0, { task: 1 }))
  const writes = [write(run)]
  replay(writes)
  replay(writes)
  expect(run).toHaveBeenCalledOnce()
})

it('computes a query that is not in use only when it is read', () => {
  const { board, replay } = open(500)
  const idle: Listed = Object.assign(board, { _unused: () => true })
  expect(replay([write((tx) => tx.insert('tag', 1, {})), write((tx) => tx.delete('task', 0))])).toBeLessThan(600)
  expect(idle._shown).toBeUndefined()
  idle._catchUp?.()
  expect(idle._shown).toHaveLength(499)
})
