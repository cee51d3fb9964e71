import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation, type FieldError } from '../../src/index.js'
import type { Columns } from '../../src/local/index.js'
import { normalize } from '../../src/mutation/input.js'
import type { InputRule } from '../../src/mutation/input-values.js'
import { temporary } from '../../src/mutation/keys.js'
import { problemResponse } from '../support/fake.js'
import { Shop } from '../support/shop.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

interface Group {
  name: string
  rules: InputRule[]
  cases: { input: Columns; valid?: Columns; fields?: FieldError[] }[]
}

const groups: Group[] = JSON.parse(readFileSync(new URL('../../../spec/vectors/input.json', import.meta.url), 'utf8'))

it.each(groups)('validates $name as the server does', ({ rules, cases }) => {
  const { validate } = defineMutation('vector', { input: rules }).with({ merge: 'last' })
  for (const { input, valid, fields = [] } of cases) {
    expect(validate(input), JSON.stringify(input)).toEqual(fields)
    if (valid) expect(normalize(rules, input, { defaults: true })).toEqual(valid)
  }
})

const setTally = defineMutation('setTally', {
  input: [
    { name: 'name', aliases: ['label'] },
    { name: 'n', type: 'int', range: { max: '9' }, default: 7 },
  ],
  steps: [
    { of: 'tally', key: ['id'], insert: { name: '$name', n: '$n' }, where: { name: '$name' }, update: { n: '$n' } },
  ],
})
const fields = [{ name: 'n', rule: 'range', message: 'must be at most 9' }]

it.each([true, false])('rejects an invalid write before it is shown or sent (local: %s)', async (withLocal) => {
  const shop = new Shop()
  const page = shop.open(withLocal)
  await shop.run()
  const { accepted } = page.client.mutate(setTally({ name: 'new', n: 10 }))
  expect(page.rows('tallies')).toHaveLength(1)
  const cause = 'the input of setTally: n must be at most 9'
  await expect(accepted).rejects.toMatchObject({ code: 'INPUT_INVALID', cause, fields })
  await shop.run()
  expect(shop.calls).toEqual([])
})

it.each([true, false])('passes on the fields of a stricter server (local: %s)', async (withLocal) => {
  const shop = new Shop()
  const page = shop.open(withLocal)
  await shop.run()
  const error = { status: 400, code: 'INPUT_INVALID', fields }
  shop.intercept = () => (withLocal ? Response.json({ results: [{ error }] }) : problemResponse(400, error))
  const rejection = page.client.mutate(setTally({ name: 'new' })).accepted.catch((thrown) => thrown)
  await shop.run()
  expect(await rejection).toMatchObject({ code: 'INPUT_INVALID', fields })
})

it('predicts aliases, and the default of an upsert only for a new row', async () => {
  const shop = new Shop()
  const page = shop.open(true)
  await shop.run()
  shop.online = false
  for (const label of ['lines', 'new']) page.client.mutate(setTally({ label })).accepted.catch(() => {})
  expect(Object.fromEntries(page.rows('tallies').map(({ name, n }) => [name, n]))).toEqual({ lines: 0, new: 7 })
})

it('leaves a temporary key to the server', () => {
  expect(setTally.validate({ name: 'a', n: temporary() })).toEqual([])
})
