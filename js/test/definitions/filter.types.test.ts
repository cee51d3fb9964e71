import { expect, expectTypeOf, it } from 'vitest'
import { defineQuery, type Filter, type Sort } from '../../src/index.js'

type IssueFilter = Filter<
  { state: 'open' | 'done'; title: string; priority: number; due: string | null },
  { labels: { id: number } }
>

const issues = defineQuery<{ filter?: IssueFilter; sort?: Sort<'due' | 'title'> }>('issues')

it('types the tests of a filter by their columns', () => {
  const states = ['open', 'done'] as const
  const filter: IssueFilter = {
    state: { in: states, not: undefined },
    title: { contains: 'login' },
    priority: undefined,
    or: [{ due: null }, { due: { not: null, contains: '2027' } }, { and: [{ priority: { gte: 2, lt: 5 } }] }],
    labels: { some: { or: [{ id: 7 }] }, none: {} },
  }
  expect(issues({ filter, sort: ['-due', 'title'] }).input).toEqual({ filter, sort: ['-due', 'title'] })
})

// The compiler checks these calls, and nothing runs them.
expectTypeOf(() => [
  // @ts-expect-error: the column is not listed
  issues({ filter: { cost: 1 } }),
  // @ts-expect-error: the column is not listed
  issues({ filter: { or: [{ cost: 1 }] } }),
  // @ts-expect-error: the enum has no such label
  issues({ filter: { state: 'late' } }),
  // @ts-expect-error: the column is never null
  issues({ filter: { priority: null } }),
  // @ts-expect-error: the column is never null
  issues({ filter: { priority: { not: null } } }),
  // @ts-expect-error: a list has no null
  issues({ filter: { due: { in: [null] } } }),
  // @ts-expect-error: a range has no null
  issues({ filter: { due: { lt: null } } }),
  // @ts-expect-error: a number is no text
  issues({ filter: { priority: { contains: '1' } } }),
  // @ts-expect-error: an enum is no text
  issues({ filter: { state: { contains: 'open' } } }),
  // @ts-expect-error: an include takes some or none
  issues({ filter: { labels: { id: 7 } } }),
  // @ts-expect-error: the include does not list the column
  issues({ filter: { labels: { some: { title: 'a' } } } }),
  // @ts-expect-error: the name is not listed
  issues({ sort: ['-priority'] }),
]).toBeFunction()
