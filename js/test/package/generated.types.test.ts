import { afterEach, beforeEach, expect, expectTypeOf, it, vi } from 'vitest'
import * as gen from '../../../internal/cli/testdata/types-local.gen.js'
import { useStream } from '../../src/bindings/react.js'
import * as vue from '../../src/bindings/vue.js'
import { type Client, defineEntity } from '../../src/index.js'
import type { Backend } from '../../src/server/index.js'
import { count, editLine, Shop, track } from '../support/shop.js'

declare module '../../../internal/cli/testdata/types-local.gen.js' {
  interface MutationTypes {
    checkout: { input: { cart: string }; result: { order: number } }
    annotate: { input: { org: number | null } }
  }
}

interface Meta {
  readonly call: string
}

// Checked by the compiler, never called.
expectTypeOf(() =>
  gen.move.with({
    local(tx, { ids: [id = 0], state }) {
      tx.update('issue', id, { state })
      tx.update(gen.issueRecord, id, (issue) => ({ title: issue.title.trim() }))
      tx.update(gen.issueRecord(id), { state })
      tx.insert('comment', 'a', { issueId: id })
      tx.delete(gen.issueRecord, id)
      expectTypeOf(tx.get('issue', id)).toEqualTypeOf<gen.IssueRecord | undefined>()
      // @ts-expect-error: the entity is issue
      tx.update('issues', id, { state })
      // @ts-expect-error: the entity is issue
      tx.delete('issues', id)
      // @ts-expect-error: a misspelled column
      tx.update('issue', id, { titel: 'a' })
      // @ts-expect-error: a misspelled column
      tx.update(gen.issueRecord, id, { state, titel: 'a' })
      // @ts-expect-error: a value of the wrong type
      tx.update('issue', id, { title: 7 })
      // @ts-expect-error: a value of the wrong type
      tx.update(gen.issueRecord(id), { title: 7 })
      // @ts-expect-error: a value of the wrong type
      tx.insert(gen.issueRecord, id, { state: 'closed' })
    },
  }),
).toBeFunction()

expectTypeOf(async (client: Client, meta: Meta) => {
  expectTypeOf(await client.mutate(gen.checkout({ cart: 'a' })).accepted).toEqualTypeOf<{ order: number }>()
  // @ts-expect-error: not the declared input of the call
  gen.checkout({ basket: 'a' })
  gen.sendMail({ undeclared: true })

  gen.annotate({ title: 'a', meta, org: null })
  // @ts-expect-error: null for an input of sql
  gen.annotate({ title: null, meta, org: 1 })
  // @ts-expect-error: a number for a text of sql
  gen.annotate({ title: 7, meta, org: 1 })
  // @ts-expect-error: a number for a document of sql
  gen.annotate({ title: 'a', meta: 7, org: 1 })

  gen.threads()
  gen.threads({})
  // @ts-expect-error: the query has no input
  gen.threads({ issue: 1 })

  for (const value of [meta, { a: [1] }, [1], 'a', 1, null]) gen.setMeta({ id: 1, meta: value })
  gen.setMeta({ id: 1, meta: { literal: true } })
  // @ts-expect-error: a function for a jsonb column
  gen.setMeta({ id: 1, meta: () => 1 })
}).toBeFunction()

expectTypeOf(async (tw: Backend) => {
  const others = { 'send-mail': () => null }
  tw.handler<unknown, gen.Calls>({
    mutations: { ...others, checkout: async ({ input }) => ({ order: input.cart.length }) },
  })
  // @ts-expect-error: a misspelled name
  tw.handler<unknown, gen.Calls>({ mutations: { ...others, checkout: () => ({ order: 1 }), chekout: () => 1 } })
  // @ts-expect-error: a missing mutation
  tw.handler<unknown, gen.Calls>({ mutations: others })
  // @ts-expect-error: a result of the wrong type
  tw.handler<unknown, gen.Calls>({ mutations: { ...others, checkout: ({ input }) => ({ order: input.cart }) } })

  const { rows } = await tw.read(gen.issues({}))
  expectTypeOf(rows[0]?.state).toEqualTypeOf<'open' | 'done' | undefined>()
  // @ts-expect-error: a misspelled column
  rows[0]?.titel

  const reply = gen.replyStream.types<string>()({ issue: 1, run: 'a' })
  expectTypeOf(useStream(reply).values).toEqualTypeOf<readonly string[]>()
  expectTypeOf(vue.useStream(() => reply).values.value).toEqualTypeOf<readonly string[]>()
  expectTypeOf((await tw.readStream(reply)).values).toEqualTypeOf<readonly string[]>()
  const writer = await tw.createStream(reply)
  // @ts-expect-error: not a value of the stream
  writer.append(7)
  // @ts-expect-error: a missing parameter
  gen.replyStream({ issue: 1 })
  // @ts-expect-error: a misspelled parameter
  gen.issueDocument({ issue: 1 })
}).toBeFunction()

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it('names streams and documents, and escapes their parameters', () => {
  expect([gen.replyStream({ issue: 1, run: 'a.b' }), gen.issueDocument({ id: 7 })]).toEqual([
    'reply.1.a=2Eb',
    'issue.7',
  ])
})

it('runs an added optimistic update after the generated one, which still detects conflicts', async () => {
  const shop = new Shop()
  const page = shop.open(true)
  await shop.run()
  const [tally, line] = [defineEntity('tally'), defineEntity('line')]
  const edit = editLine.with({ local: (tx) => tx.update(tally, 0, { name: tx.get(line([0, 'a']))?.note }) })
  const add = count.with({ local: (tx) => tx.update('line', [0, 'a'], { tag: tx.get(tally, 0)?.n }) })
  Object.assign(shop.rows(0, 'lines')[0] ?? {}, { note: 'theirs' })

  page.client.mutate(add({ name: 'lines', by: 2 }))
  const mine = track(page.client.mutate(edit({ ord: 0, item: 'a', note: 'mine' })))
  expect([page.rows('lines'), page.rows('tallies')]).toMatchObject([
    [{ note: 'mine', tag: 2 }],
    [{ name: 'mine', n: 2 }],
  ])
  await shop.run()
  expect([mine.outcome, page.rows('tallies')]).toMatchObject(['CONFLICT', [{ name: 'lines', n: 2 }]])
})

it('validates with the generated rules', () => {
  expect(gen.close.validate({ title: '', state: 'open' }).map(({ rule }) => rule)).toEqual(['length', 'in'])
  // @ts-expect-error: not an allowed value
  gen.close({ title: 'a', state: 'open' })
})

expectTypeOf((backend: Backend) =>
  backend.handler<unknown, undefined, gen.Committed>({
    webhook(event) {
      if (event.type !== 'committed') return
      expectTypeOf(event.mutation).toEqualTypeOf<'setMeta' | 'close'>()
      if (event.mutation === 'close') {
        expectTypeOf(event.input.title).toEqualTypeOf<string>()
        expectTypeOf(event.result?.[0]?.id).toEqualTypeOf<number | undefined>()
      } else {
        expectTypeOf(event.records[0]?.old?.org).toEqualTypeOf<number | null | undefined>()
      }
    },
  }),
).toBeFunction()
