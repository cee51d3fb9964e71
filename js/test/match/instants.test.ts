import { expect, it } from 'vitest'
import { guessMatch } from '../../src/local/guess.js'
import { match, type Predicate } from '../../src/match/index.js'

const where: Predicate = {
  engine: 'sqlite',
  columns: { created: { type: 'dynamic', affinity: 'numeric' } },
  where: { op: '>=', column: 'created', param: 'from' },
}

it.each([
  ['2021-03-14 05:00:00', true],
  ['2021-03-14 04:59:59', false],
  [Date.parse('2021-03-14T05:00:00Z'), true],
  [Date.parse('2021-03-14T04:59:59Z'), false],
])('an optimistic row with the time %s of SQLite is placed by its instant', (created, matches) => {
  const params = { from: '2021-03-14T00:00:00-05:00' }
  expect(match(where, params, { created })).toBeUndefined()
  expect(guessMatch({ where, params }, { created })).toBe(matches)
})

it('two times of one form are compared exactly', () => {
  expect(match(where, { from: '2021-03-14T05:00:00.000Z' }, { created: '2021-03-14T05:00:00.001Z' })).toBe(true)
  expect(match(where, { from: '2021-03-14T05:00:00+01:00' }, { created: '2021-03-14T04:30:00+00:00' })).toBeUndefined()
})

it('a literal time without a zone is placed by its instant too', () => {
  const literal: Predicate = { ...where, where: { op: '>=', column: 'created', value: '2021-03-14 05:00:00' } }
  const row = { created: Date.parse('2021-03-14T05:00:00Z') }
  expect(match(literal, {}, row)).toBeUndefined()
  expect(guessMatch({ where: literal, params: {} }, row)).toBe(true)
})

it.each([
  ['apple', true],
  ['2021-03-14 tea', false],
  ['2021-13-45', true],
  ['', false],
])('the value "%s", which is no time, is compared as it is stored', (created, matches) => {
  const params = { from: '2021-03-14T00:00:00-05:00' }
  expect(match(where, params, { created })).toBe(matches)
  // The test of a filter is inexact.
  const filter: Predicate = { ...where, where: { ...where.where, exact: false } }
  expect(guessMatch({ where: filter, params }, { created })).toBe(matches)
})

it.each(['07:00:00+02', '07:00:00.000 +0200 EET', '05:00 UTC', '00:30:00-04:30'])(
  'the time of day %s is read with its zone',
  (time) => {
    const equal: Predicate = { ...where, where: { ...where.where, op: '=' } }
    const params = { from: '2021-03-14T05:00:00Z' }
    expect(guessMatch({ where: equal, params }, { created: `2021-03-14 ${time}` })).toBe(true)
  },
)
