import { describe, expect, it } from 'vitest'
import type { Tx } from '../../src/definitions/tx.js'
import type { PredicateNode } from '../../src/match/index.js'
import { temporary } from '../../src/mutation/keys.js'
import type { WireRow } from '../../src/protocol/frames.js'
import {
  all,
  equals,
  expression,
  many,
  one,
  orderBy,
  queryOf,
  shapeOf,
  shown,
  subquery,
} from '../support/touch.fixture.js'

const ids = (rows: unknown) => (rows as WireRow[]).map(({ id }) => id)
const comments = shapeOf('comment', ['task', 'body'])
const comment = (id: number, task = 1) => ({ id, task, body: id })
const inLane = all(['lane'], equals('lane', 'lane'))

describe.each([
  ['a subquery', subquery],
  ['an expression', expression],
])('an include filtered by %s', (_, test) => {
  const include = { all: many(comments, 'task'), starred: many(comments, 'task', ['id', 'body'], test) }
  const shape = shapeOf('task', ['title'], { include })
  const board = () => queryOf(shape, [{ id: 1, title: 1, all: [comment(1), comment(2)], starred: [comment(2)] }])

  it.each<[string, (tx: Tx) => void]>([
    ['the parent', (tx) => tx.update('task', 1, { title: 2 })],
    ['a row that it lacks', (tx) => tx.update('comment', 1, { body: 9 })],
    ['a row that it has', (tx) => tx.update('comment', 2, { body: 9 })],
  ])('keeps its rows through an edit of %s', (_, run) => {
    expect(ids(shown([board()], run)[0]?.starred)).toEqual([2])
  })
})

describe('the rows of a closed query', () => {
  const include = { comments: many(comments, 'task'), owner: one(shapeOf('user', ['name']), 'by') }
  const shape = shapeOf('task', ['title', 'lane', 'by'], { include, where: inLane, params: { lane: 1 } })
  const task = { id: 1, title: 1, lane: 1, by: 5, comments: [comment(1)], owner: null }
  const closed = () => [
    queryOf(comments, [comment(1), comment(2), comment(3, 2)], 'closed'),
    queryOf(
      shapeOf('user', ['name']),
      [5, 6].map((id) => ({ id, name: id })),
      'closed',
    ),
  ]

  it.each(['live', 'offline'] as const)('stay out of a %s parent that is edited', (state) => {
    const rows = shown([queryOf(shape, [task], state), ...closed()], (tx) => tx.update('task', 1, { title: 2, by: 5 }))
    expect(rows).toEqual([{ ...task, title: 2 }])
  })

  it('stay out of a parent that enters a live list', () => {
    const other = queryOf(shapeOf('task', ['title', 'lane', 'by']), [{ id: 2, title: 1, lane: 2, by: null }])
    const [row] = shown([queryOf(shape, []), other, ...closed()], (tx) => tx.update('task', 2, { lane: 1 }))
    expect(row).toMatchObject({ id: 2, comments: [] })
  })

  it('supply the record that a write refers to', () => {
    const [row] = shown([queryOf(shape, [task]), ...closed()], (tx) => tx.update('task', 1, { by: 6 }))
    expect(row?.owner).toEqual({ id: 6, name: 6 })
  })
})

describe('a row that moves keeps its aggregates and included rows', () => {
  const include = { n: { kind: 'count' }, top: { kind: 'max' }, comments: many(comments, 'task') } as const
  const cards = shapeOf('card', ['lane'], { include })
  const card = { id: 1, lane: 1, n: 3, top: 7, comments: [comment(1)] }
  const move = (tx: Tx) => tx.update('card', 1, { lane: 2 })

  it('under another parent', () => {
    const lanes = shapeOf('lane', [], { include: { cards: many(cards, 'lane') } })
    const board = queryOf(lanes, [
      { id: 1, cards: [card] },
      { id: 2, cards: [] },
    ])
    expect(shown([board], move).map((lane) => lane.cards)).toEqual([[], [{ ...card, lane: 2 }]])
  })

  it('in another input of its query, whose members count more than those of other queries', () => {
    const lane = (lane: number, rows: WireRow[]) => queryOf({ ...cards, where: inLane, params: { lane } }, rows)
    const other = { ...queryOf(cards, [{ ...card, n: 99 }]), name: 'other' }
    expect(shown([lane(2, []), lane(1, [card]), other], move)).toEqual([{ ...card, lane: 2 }])
  })
})

describe('an insert into a window that has moved', () => {
  const id = temporary()
  const insert = (tx: Tx) => tx.insert('task', id, {})
  const from = (op: string, column: string): PredicateNode => ({ op, column, param: `from.${column}` })
  const or = (...args: PredicateNode[]) => ({ op: 'or', args })

  it.each([
    ['the last window', 'id', '>=', [5, id]],
    ['a middle window in descending order', '-id', '<=', [5]],
  ])('with a generated key: %s', (_, order, op, want) => {
    const where = all(['id'], from(op, 'id'))
    const shape = shapeOf('task', [], { where, order: orderBy(order), params: { 'from.id': 5 }, limit: 3 })
    expect(ids(shown([queryOf(shape, [{ id: 5 }])], insert))).toEqual(want)
  })

  it('with a default time: not at the top of a middle window', () => {
    const isNull = { op: 'is null', column: 'made' }
    const where = all(['made', 'id'], or(from('<=', 'made'), isNull), or(from('<', 'made'), isNull, from('>=', 'id')))
    const params = { 'from.made': 50, 'from.id': 5 }
    const shape = shapeOf('task', ['made'], { where, order: orderBy('-made', 'id'), params, limit: 3 })
    expect(ids(shown([queryOf(shape, [{ id: 5, made: 50 }])], insert))).toEqual([5])
  })
})

describe('a list filtered by a subquery', () => {
  const inner = [
    { of: 'tag', key: ['task', 'label'], on: { task: 'id' }, where: all(['label'], equals('label', 'label')) },
  ]
  const described = { ...subquery, inner }
  const tag = (tx: Tx, task: number | string, label: number) => tx.insert('tag', [task, label], {})

  /** Task 1 has the label of the list, and task 2 has not. */
  function listed(test: PredicateNode, run: (tx: Tx) => unknown) {
    const shape = shapeOf('task', [], { where: all(['id'], test), params: { label: 3 } })
    const list = queryOf(shape, [{ id: test.op === 'set' ? 1 : 2 }])
    return ids(shown([list, queryOf(shapeOf('task', []), [{ id: 1 }, { id: 2 }])], run))
  }

  describe.each([
    ['a temporary key', temporary()],
    ['a key of the client', 9],
  ])('and a new row with %s', (_, id) => {
    const insert = (tx: Tx) => tx.insert('task', id, {})

    it.each([subquery, described])('shows it only if a write links it (%#)', (test) => {
      expect(listed(test, insert)).toEqual([1])
      expect(listed(test, (tx) => [insert(tx), tag(tx, id, 3)])).toEqual([1, id])
      expect(listed({ ...test, op: 'not set' }, insert)).toEqual([2, id])
    })

    it('leaves it out if it gets another label', () => {
      expect(listed(described, (tx) => [insert(tx), tag(tx, id, 4)])).toEqual([1])
    })
  })

  it.each<[string, (tx: Tx) => unknown, number[], number[]]>([
    ['adding the label', (tx) => tag(tx, 2, 3), [1, 2], []],
    ['removing the label', (tx) => tx.delete('tag', [1, 3]), [], [2]],
    ['adding another label', (tx) => tag(tx, 2, 4), [1], [2]],
    ['removing another label', (tx) => tx.delete('tag', [1, 4]), [1], [2]],
  ])('follows %s', (_, run, within, without) => {
    expect(listed(described, run)).toEqual(within)
    expect(listed({ ...described, op: 'not set' }, run).filter((id) => id !== 1)).toEqual(without)
  })

  it('keeps a row that another record may still link', () => {
    const anyLabel = { ...subquery, inner: [{ of: 'tag', key: ['task', 'label'], on: { task: 'id' } }] }
    expect(listed(anyLabel, (tx) => tx.delete('tag', [1, 3]))).toEqual([1])
  })

  it('follows links in an include too', () => {
    const stars = [{ of: 'star', key: ['comment'], on: { comment: 'id' } }]
    const include = { all: many(comments, 'task'), starred: many(comments, 'task', [], { ...subquery, inner: stars }) }
    const task = { id: 1, all: [comment(1), comment(2)], starred: [comment(2)] }
    const board = queryOf(shapeOf('task', [], { include }), [task])
    const [row] = shown([board], (tx) => [tx.insert('star', 1, {}), tx.delete('star', 2)])
    expect(row).toEqual({ ...task, starred: [comment(1)] })
  })
})

describe('a list that is sorted by an include', () => {
  const include = { n: { kind: 'count' }, owner: one(shapeOf('user', ['rank']), 'by') } as const
  const task = (id: number) => ({ id, by: id, n: 10 - id, owner: { id, rank: 10 - id } })
  const byRank = orderBy('-owner.rank', 'id')
  const keys = byRank.keys.map((key, i) => (i ? key : { ...key, include: 'owner' }))

  it.each([
    ['count', orderBy('-n', 'id'), [1, 2, 3, 9]],
    ['one', { ...byRank, keys }, [1, 2, 9, 3]],
  ])('places a new row by the value of its %s', (_, order, want) => {
    const list = queryOf(shapeOf('task', ['by'], { include, order }), [1, 2, 3].map(task))
    expect(ids(shown([list], (tx) => tx.insert('task', 9, { by: 2 })))).toEqual(want)
  })
})
