import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import type { AnyRow, QueryRef } from '../../src/index.js'
import { conjunctsOf } from '../../src/local/conjuncts.js'
import { guessOrder } from '../../src/local/guess.js'
import { bind, borrow } from '../../src/local/template.js'
import type { Shape } from '../../src/protocol/frames.js'
import type { SharedQuery } from '../../src/query/shared-query.js'
import { spellInput } from '../../src/query/spelling.js'

type Template = NonNullable<QueryRef['template']>

interface Vectors {
  readonly templates: Readonly<Record<string, Required<Pick<Template, 'filter' | 'sort'>>>>
  readonly rows: readonly AnyRow[]
  readonly cases: readonly { name: string; engine?: string; input: AnyRow; ids?: number[] }[]
}

const vectors: Vectors = JSON.parse(readFileSync(new URL('../../../spec/vectors/filter.json', import.meta.url), 'utf8'))
const RESERVED = ['filter', 'sort']

/** Returns the members of a query that `bind` and `borrow` read. */
const queryOf = (members: Partial<SharedQuery>) => ({ name: 'issues', ...members }) as SharedQuery

function idsOf(shape: Shape | undefined): unknown[] | undefined {
  if (!shape) return undefined
  const rows = vectors.rows.filter((row) => conjunctsOf(shape).every(({ _passes }) => _passes(row)))
  return rows.sort(guessOrder(shape.order)).map(({ id }) => id)
}

describe.each(Object.entries(vectors.templates))('on %s', (engine, choices) => {
  const shape = { of: 'issue', key: ['id'], columns: ['id'], order: choices.sort.id, params: {} } as Shape
  const plain = { fingerprint: 'f', shape }
  const answer = (input: AnyRow, template: Template = { ...plain, ...choices }) =>
    bind(queryOf({ _template: template }), input, [])

  it.each(vectors.cases.filter((one) => (one.engine ?? engine) === engine))('$name', ({ input, ids }) => {
    expect(idsOf(answer(input))).toEqual(ids)
    if (ids) expect(idsOf(answer(spellInput(input, RESERVED) as AnyRow))).toEqual(ids)
  })

  it('only the database decides a related test, or a range under a locale', () => {
    const template = { ...plain, filter: { title: { type: 'text', collation: 'locale' } } }
    expect(answer({ filter: { labels: { none: {} } } }, template)).toBeUndefined()
    expect(answer({ filter: { title: { lt: 'b' } } }, template)).toBeUndefined()
    expect(idsOf(answer({ filter: { title: 'a_b' } }, template))).toEqual([4])
  })

  it('a sort beside an order has no shape', () => {
    const template = { ...plain, ...choices, orders: choices.sort }
    expect(answer({ sort: ['state'], order: 'due' }, template)).toBeUndefined()
  })

  it('a template without the keys answers no filter and no sort, but inputs of these names', () => {
    expect(answer({ filter: { state: 'open' } }, plain)).toBeUndefined()
    expect(answer({ sort: ['state'] }, plain)).toBeUndefined()
    const where = { engine, columns: choices.filter, where: { op: 'in', column: 'state', list: 'filter' } }
    expect(idsOf(answer({ filter: ['open'], sort: 'new' }, { ...plain, shape: { ...shape, where } }))).toEqual([1, 2])
  })

  it('a shape is borrowed only from a result with the same filter and sort', () => {
    const chosen = { filter: { state: 'done' }, sort: ['-id'] }
    const served = { ...answer(chosen), params: { 'filter.v1': 'done' } } as Shape
    const held = [queryOf({ _input: {}, _shape: shape }), queryOf({ _input: chosen, _shape: served })]
    const borrowed = (input: AnyRow) => idsOf(borrow(queryOf({ _input: input, _declared: shape }), input, held))
    expect(borrowed({ ...chosen, other: 1 })).toEqual([5, 3])
    expect(borrowed({ ...chosen, filter: { state: 'open' } })).toBeUndefined()
    expect(borrowed({ filter: chosen.filter })).toBeUndefined()
    expect(borrowed({ sort: chosen.sort })).toBeUndefined()
    expect(borrowed({ other: 1 })).toEqual([1, 2, 3, 4, 5])
  })
})

it.each<[AnyRow, AnyRow]>([
  [{ filter: {}, sort: [] }, {}],
  [{ filter: null, sort: null }, {}],
  [{ filter: { due: {}, labels: {}, and: [{}, { and: [] }] } }, {}],
  [{ filter: { id: { in: [2, 1, 2] } } }, { filter: { id: { in: [1, 2] } } }],
  [{ filter: { labels: { none: { id: {} } } } }, { filter: { labels: { none: {} } } }],
  [{ filter: { or: [{ id: {} }] } }, {}],
  [{ filter: { or: [{}, { id: 1 }] } }, { filter: { or: [{ id: 1 }] } }],
  [
    { filter: { or: [] }, sort: ['b', 'a'], other: {} },
    { filter: { or: [] }, sort: ['b', 'a'], other: {} },
  ],
])('%j is spelled %j', (input, spelled) => {
  expect(spellInput(input, RESERVED)).toEqual(spelled)
  expect(spellInput(input)).toEqual(input)
})
