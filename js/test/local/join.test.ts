import { expect, it } from 'vitest'
import type { Tx } from '../../src/definitions/tx.js'
import { type Listed, Store } from '../../src/local/store.js'
import { temporary } from '../../src/mutation/keys.js'
import type { RelatedShape, Shape, WireRow } from '../../src/protocol/frames.js'
import { fromSnapshot } from '../../src/query/list.js'

const key = ['id']
const order = {
  engine: 'postgresql',
  columns: [{ name: 'id', type: 'int' }],
  keys: [{ column: 'id', nulls: 'last' }],
} as const
const user: RelatedShape = { kind: 'one', of: 'user', key, columns: ['id', 'name'], on: { id: 'by' }, limit: 1 }
const shape: Shape = {
  of: 'task',
  key,
  order,
  params: {},
  columns: ['id', 'by', 'user', 'notes', 'count'],
  include: {
    user,
    count: { kind: 'count' },
    notes: { kind: 'many', of: 'note', key, order, columns: ['id', 'user'], on: { task: 'id' }, include: { user } },
  },
}
const ann = { id: 1, name: 'ann' }
const bob = { id: 2, name: 'bob' }
const first = { id: 1, by: 1, user: ann, notes: [{ id: 7, user: bob }], count: 1 }
const second = { id: 2, by: null, user: null, notes: [], count: 0 }
const listOf = (rows: WireRow[]) => fromSnapshot({ version: 1, epoch: 'e', key, rows, sum: '' }, undefined)

function predict(_run: (tx: Tx) => void) {
  const query = { _shape: shape, _list: listOf([first, second]), _show() {}, _shown: undefined as Listed['_shown'] }
  const store = new Store((call) => call(query))
  const predictions = [{ _run, _at: 0, _touched: new Map() }]
  store._replay(predictions)
  return { query, store, predictions, rows: query._shown }
}

it('changes a nested record wherever it is, and keeps other rows', () => {
  const { rows, store, query, predictions } = predict((tx) => tx.update('user', 2, { name: 'rob' }))
  expect(rows?.[0]).toEqual({ ...first, notes: [{ id: 7, user: { id: 2, name: 'rob' } }] })
  expect(rows?.[1]).toBe(second)
  store._replay(predictions)
  expect(query._shown).toBe(rows)
  store._replay([])
  expect(query._shown).toBeUndefined()
})

it.each([
  [2, bob],
  [9, null],
  [null, null],
])('follows a foreign key to %s', (by, user) => {
  expect(predict((tx) => tx.update('task', 1, { by })).rows?.[0]).toEqual({ ...first, by, user })
})

it('moves a child, and leaves counts to the server', () => {
  expect(predict((tx) => tx.update('note', 7, { task: 2 })).rows).toMatchObject([
    { notes: [], count: 1 },
    { notes: [{ id: 7 }], count: 0 },
  ])
})

it('joins a new child to a new parent', () => {
  const [task, note] = [temporary(), temporary()]
  const { rows } = predict((tx) => {
    tx.insert('task', task, { by: 2 })
    tx.insert('note', note, { task, by: 1 })
  })
  expect(rows).toEqual([first, second, { id: task, by: 2, user: bob, notes: [{ id: note, user: ann }], count: 0 }])
})

it('shows a new child once if its row arrives before its key', () => {
  const id = temporary()
  const { store, query, predictions } = predict((tx) => tx.insert('note', id, { task: 2 }))
  const unnamed = [{ of: 'note', id: 'new', row: {}, _supplied: [], _isSent: true, _lookalikes: undefined }]
  store._replay(predictions, () => unnamed)
  query._list = listOf([first, { ...second, notes: [{ id: 8, user: null }] }])
  store._replay(predictions, () => unnamed)
  expect(query._shown?.[1]?.notes).toEqual([{ id, user: null }])
})
