import { expect, it } from 'vitest'
import type { Tx } from '../../src/definitions/tx.js'
import { isSupplied, reverse, valuesOf } from '../../src/mutation/declared.js'

const tx = { now: '1970-01-01T00:00:07.000Z' } as Tx

it.each([
  [{ to: '$title', by: ['$actor.id', 1, null] }, { data: { to: '$id', by: ['ann', 1, null] } }],
  [['$now.s', '$$5', {}], { data: [7, '$5', {}] }],
  [{ note: '$omitted', own: '$item.omitted' }, { data: { note: null, own: null } }],
  [{ to: '$title', ids: ['$new.uuid'] }, {}],
  [{ from: '$step.old.title' }, {}],
])('predicts the JSON value %j', (data, want) => {
  expect(valuesOf({ data }, tx, { title: '$id', id: 1 }, undefined, 'ann')).toEqual(want)
})

it('compares a JSON value that has an input, and does not take it for that input', () => {
  expect([{ to: ['$title'] }, { at: '$now' }].map(isSupplied)).toEqual([true, false])
  const write = { of: 'card', key: ['id'], update: { tags: ['$tag'] } }
  expect(reverse(write, { id: 1, tag: 'new' }, { tags: ['old'] })).toBeUndefined()
})
