import { expect, expectTypeOf, it } from 'vitest'
import { addCard, board, type CardRecord } from '../../../internal/cli/testdata/types.gen.js'
import * as local from '../../../internal/cli/testdata/types-local.gen.js'
import type { Client, RecordRef } from '../../src/index.js'
import { guessMatch } from '../../src/local/guess.js'
import { temporary } from '../../src/mutation/keys.js'
import type { Shape } from '../../src/protocol/frames.js'

// Checked by the compiler, never called.
expectTypeOf(async (client: Client) => {
  local.pages({ order: 'oldest', limit: 20 })
  board({ list: 1, like: null })
  expectTypeOf(await client.mutate(addCard({ list: 1, title: 'a' })).accepted).toEqualTypeOf<CardRecord>()

  const id = temporary()
  const issue = await client.mutate(local.addIssue({ id, title: 'a' })).accepted
  expectTypeOf([issue.id, issue.number]).toEqualTypeOf<number[]>()
  expectTypeOf(issue).not.toHaveProperty('secret')
  client.mutate(local.addComment({ issue: id }))
  expectTypeOf<local.IssuesRow['id']>().toEqualTypeOf<number | string>()
  expectTypeOf<local.IssuesRow['number']>().toEqualTypeOf<number | undefined>()

  const moved = await client.mutate(local.move({ state: 'done', ids: [1] })).accepted
  expectTypeOf(moved).toEqualTypeOf<readonly { readonly id: number; readonly state?: 'open' | 'done' }[]>()
  // @ts-expect-error: not a label of the enum
  local.move({ state: 'closed', ids: [1] })
}).toBeFunction()

expectTypeOf<NonNullable<local.ThreadsRow['issue']>['replies']>().toEqualTypeOf<number>()
expectTypeOf<NonNullable<local.ThreadsRow['issue']>['all'][0]['id']>().toEqualTypeOf<string>()
expectTypeOf(local.issueRecord(7)).toEqualTypeOf<RecordRef<local.IssueRecord>>()

it('filters rows with a generated shape', () => {
  const shape = local.issues({}).shape as Shape
  const matches = (state: string | null) => guessMatch({ ...shape, params: { state } }, { id: 1, state: 'open' })
  expect([null, 'open', 'done'].map(matches)).toEqual([true, true, false])
  expect(local.commentRecord({}).shape).toBeUndefined()
})
