import { expect, it } from 'vitest'
import type { Tx } from '../../src/definitions/tx.js'
import { type Listed, Store } from '../../src/local/store.js'
import { temporary } from '../../src/mutation/keys.js'
import type { RelatedShape, Shape, WireRow } from '../../src/protocol/frames.js'
import { fromSnapshot } from '../../src/query/list.js'

const key = ['id']
const engine = 'postgresql'
const order = { engine, columns: [{ name: 'id', type: 'int' }], keys: [{ column: 'id', nulls: 'last' }] } as const
const level = (of: string, ...columns: string[]): Shape => ({ of, key, order, params: {}, columns: ['id', ...columns] })
const listOf = (rows: WireRow[]) => fromSnapshot({ version: 1, epoch: 'e', key, rows, sum: '' }, undefined)
const queryOf = (_shape: Shape, rows: WireRow[]) => ({
  _shape,
  _list: listOf(rows),
  _show() {},
  _shown: undefined as Listed['_shown'],
})
const label = (id: number) => ({ id, name: 'abc'[id - 1] })
const task = (id: number, ...labels: number[]) => ({ id, labels: labels.map(label) })
const names = (rows: readonly WireRow[]) => rows.map((row) => (row.labels as WireRow[]).map((l) => l.name).join(''))
const junction = { of: 'tag', key: ['task', 'label'], parent: 'task', related: 'label' }
const link = (tx: Tx, task: number | string, label: number | string) => tx.insert('tag', [task, label], {})

/** Task 1 has the labels b and c, and task 2 has none. */
function predict(_run: (tx: Tx) => void, include: Partial<RelatedShape> = {}, tags: WireRow[] = []) {
  const labels: RelatedShape = { ...level('label', 'name'), kind: 'many', through: [junction], ...include }
  const tasks = queryOf({ ...level('task', 'labels'), include: { labels } }, [task(1, 2, 3), task(2)])
  const all = queryOf(level('label', 'name'), [label(1)])
  const queries = [tasks, all, queryOf(level('tag', 'task', 'label'), tags)]
  const store = new Store((call) => queries.forEach(call))
  const predictions = [{ _run, _at: 0, _touched: new Map() }]
  function shown() {
    store._replay(predictions)
    return names(tasks._shown ?? tasks._list._rows)
  }
  return { tasks, all, store, predictions, shown }
}

it.each<[string, (tx: Tx) => unknown, string[]]>([
  ['a new link, in order', (tx) => link(tx, 1, 1), ['abc', '']],
  ['a row that only another parent includes', (tx) => link(tx, 2, 3), ['bc', 'c']],
  ['keys given as text', (tx) => link(tx, '2', '3'), ['bc', 'c']],
  ['a deleted link', (tx) => tx.delete('tag', [1, 2]), ['c', '']],
  ['a restored link', (tx) => [tx.delete('tag', [1, 2]), link(tx, 1, 2)], ['bc', '']],
  ['a withdrawn link', (tx) => [link(tx, 2, 2), tx.delete('tag', [2, 2])], ['bc', '']],
  ['an edited row', (tx) => [link(tx, 2, 2), tx.update('label', 2, { name: 'x' })], ['xc', 'x']],
  ['a deleted row', (tx) => [link(tx, 2, 2), tx.delete('label', 2)], ['c', '']],
])('predicts %s', (_, run, want) => {
  expect(predict(run).shown()).toEqual(want)
})

it('links a new row to a new parent', () => {
  const [task, label] = [temporary(), temporary()]
  const { shown } = predict((tx) => {
    tx.insert('task', task, {})
    tx.insert('label', label, { name: 'x' })
    link(tx, task, label)
  })
  expect(shown()).toEqual(['bc', '', 'x'])
})

it("applies the include's condition and limit, and needs a junction", () => {
  const where = { engine, columns: { id: { type: 'int' } }, where: { op: '>', column: 'id', value: 1 } } as const
  const first = (include: Partial<RelatedShape>) => predict((tx) => link(tx, 1, 1), include).shown()[0]
  expect([{ where }, { limit: 2 }, { through: [] }].map(first)).toEqual(['bc', 'ab', 'bc'])
})

it('shows a linked row once it is known, and only once when the server confirms it', () => {
  const { tasks, all, shown } = predict((tx) => link(tx, 2, 1))
  all._list = listOf([])
  expect(shown()).toEqual(['bc', ''])
  all._list = listOf([label(1)])
  expect(shown()).toEqual(['bc', 'a'])
  expect(tasks._shown?.[0]).toBe(tasks._list._rows[0])
  tasks._list = listOf([task(2, 1)])
  expect(shown()).toEqual(['a'])
})

it('rolls back', () => {
  const { predictions, shown } = predict((tx) => [link(tx, 2, 1), tx.delete('tag', [1, 2])])
  expect(shown()).toEqual(['c', 'a'])
  predictions.pop()
  expect(shown()).toEqual(['bc', ''])
})

it('gives a parent that a query has not read the links that other queries show', () => {
  const { store, tasks, shown } = predict((tx) => [link(tx, 1, 1), tx.delete('tag', [1, 2])])
  shown()
  expect(names(store._join({}, tasks._shape, [{ id: 1 }, { id: 2 }]))).toEqual(['ac', ''])
})

it.each<[string, (tx: Tx) => unknown, string[]]>([
  ['an insert', (tx) => tx.insert('tag', temporary(), { task: 2, label: 1 }), ['bc', 'a']],
  ['a move', (tx) => tx.update('tag', 0, { task: 2 }), ['c', 'b']],
  ['a delete', (tx) => tx.delete('tag', 0), ['c', '']],
  ['the delete of a duplicate', (tx) => tx.delete('tag', 1), ['bc', '']],
  ['the delete of an unknown link', (tx) => tx.delete('tag', 9), ['bc', '']],
])('with a surrogate key, predicts %s', (_, run, want) => {
  const tags = [2, 3, 3].map((label, id) => ({ id, task: 1, label }))
  expect(predict(run, { through: [{ ...junction, key }] }, tags).shown()).toEqual(want)
})
