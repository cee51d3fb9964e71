import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { problemResponse } from '../support/fake.js'
import { sized } from '../support/settings.js'
import { editLine, Shop, track } from '../support/shop.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Queues checked edits of one row, and returns when the first few are applied. */
async function backlog(length: number, edit = editLine, canRebase = false) {
  const shop = new Shop()
  shop.canRebase = canRebase
  const { client } = shop.open(true)
  await shop.run()
  // Each version of a pending write is one write to storage.
  const versions = new Set<object>()
  local.outbox(client).subscribe(({ pending }) => {
    for (const write of pending) versions.add(write)
  })
  const writes = Array.from({ length }, (_, note) => track(client.mutate(edit({ ord: 0, item: 'a', note }))))
  await shop.run(105)
  async function unsaved() {
    await shop.run(length * 50)
    return writes.map(({ outcome }) => outcome).filter((outcome) => outcome !== 'saved')
  }
  return { shop, writes, versions, unsaved, line: shop.rows(0, 'lines')[0] ?? {} }
}

it('rewrites each queued edit of a row a bounded number of times', async () => {
  const { versions, unsaved, line } = await backlog(150)
  expect([await unsaved(), line.note]).toEqual([[], 149])
  expect(versions.size).toBeLessThan(150 * 10)
})

it('applies the edits after cancelled and rejected ones', async () => {
  const { shop, writes, unsaved, line } = await backlog(50)
  for (const i of [10, 11, 20]) void writes[i]?.writing.cancel()
  shop.intercept = (body) =>
    JSON.parse(body).mutations[0]?.input.note === 21
      ? Response.json({ results: [{ error: { status: 422, code: 'MUTATION_REFUSED' } }] })
      : undefined
  expect([await unsaved(), line.note]).toEqual([['CANCELLED', 'CANCELLED', 'CANCELLED', 'MUTATION_REFUSED'], 49])
})

it('sends a backlog in few requests if the server can rebase', async () => {
  const { shop, unsaved, line } = await backlog(sized(150, 500), editLine, true)
  shop.intercept = vi.fn()
  expect([await unsaved(), line.note]).toEqual([[], sized(149, 499)])
  expect(vi.mocked(shop.intercept).mock.calls.length).toBeLessThan(10)
})

/** Queues edits that alternate between two rows and their two columns, every seventh unchecked. */
async function alternating(length: number) {
  const shop = new Shop()
  const lines = shop.rows(0, 'lines')
  lines.push({ ...lines[0], item: 'b' })
  const { client } = shop.open(true)
  await shop.run()
  const unchecked = defineMutation('setLine', { write: editLine.options.write })
  const writes = Array.from({ length }, (_, i) => {
    const input = { ord: 0, item: 'ab'[i % 2], [i % 4 < 2 ? 'note' : 'tag']: i }
    return track(client.mutate((i % 7 ? editLine : unchecked)(input)))
  })
  async function unsaved() {
    await shop.run(length * 50)
    return writes.flatMap(({ outcome }, i) => (outcome === 'saved' ? [] : [`${i} ${outcome}`]))
  }
  return { shop, lines, unsaved, values: () => lines.flatMap(({ note, tag }) => [note, tag]) }
}

it('sends edits that alternate between rows and columns in few requests', async () => {
  const { shop, unsaved, values } = await alternating(400)
  shop.intercept = vi.fn()
  expect([await unsaved(), values()]).toEqual([[], [396, 398, 397, 399]])
  expect(vi.mocked(shop.intercept).mock.calls.length).toBeLessThan(10)
})

it.each(['a lost response', 'an older server'])('applies alternating edits once despite %s', async (event) => {
  const { shop, unsaved, values } = await alternating(60)
  let requests = 0
  if (event === 'a lost response') shop.loseResponse = () => ++requests === 3
  else {
    shop.intercept = (body) => {
      shop.canRebase = ++requests < 3
      const rejected = !shop.canRebase && body.includes('"rebase"')
      return rejected ? problemResponse(400, { code: 'BODY_INVALID' }) : undefined
    }
  }
  expect([await unsaved(), values(), shop.applied.length]).toEqual([[], [56, 58, 57, 59], 60])
})

it('rejects only the alternating edits of the column that another user has changed', async () => {
  const { shop, lines, unsaved, values } = await alternating(28)
  let requests = 0
  shop.intercept = () => {
    if (++requests === 3) Object.assign(lines[1] ?? {}, { tag: 'theirs' })
    return undefined
  }
  expect([await unsaved(), values()]).toEqual([
    [11, 15, 19, 23, 27].map((i) => `${i} CONFLICT`),
    [24, 26, 25, 'theirs'],
  ])
})

it.each([false, true])('applies the remaining edits after a crash (rebase: %s)', async (rebase) => {
  const { shop, unsaved } = await backlog(50, editLine, rebase)
  shop.crash()
  shop.open(true)
  await unsaved()
  expect(shop.applied.map(({ note }) => note)).toEqual([...Array(50).keys()])
})

it("rejects all remaining edits after another user's", async () => {
  const { shop, unsaved, line } = await backlog(50)
  line.note = 'theirs'
  const remaining = Array(50 - shop.applied.length).fill('CONFLICT')
  expect([await unsaved(), line.note]).toEqual([remaining, 'theirs'])
})

it.each([false, true])("merges all remaining edits with another user's (rebase: %s)", async (rebase) => {
  const merging = defineMutation('mergeLine', {
    ...editLine.options,
    conflict: { merge: (mine, theirs) => ({ ...mine, note: theirs.note }) },
  })
  const { unsaved, line } = await backlog(100, merging, rebase)
  line.note = 'theirs'
  expect([await unsaved(), line.note]).toEqual([[], 'theirs'])
})
