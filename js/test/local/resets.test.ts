// A query's overlay holds rows of its own. Each case needs one of the resets that drop them.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation, defineQuery } from '../../src/index.js'
import { type Columns, type LocalOptions, local } from '../../src/local/index.js'
import { Device, editIssue, endFakeTimers, type Filter, type Issue, issue, issues, shapeOf } from '../support/device.js'
import { settle } from '../support/fake.js'
import { sentBy, serveByHand } from '../support/served.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

const add = defineMutation<Columns>('addIssue', {
  local: (tx, { id }) => tx.insert('issue', id as string, { project: 0, state: 7, version: 0 }),
})
const row = (id: number): Issue => ({ id, project: 0, state: 0, version: 0 })
const REVOKED = 987_654

/** Connects a tab whose writes get no response. */
async function connect(options: LocalOptions = {}) {
  const welcome = { spare: true, lookup: true, identity: 'org:1' }
  const device = Object.assign(new Device(), { deadConnections: Infinity, welcome })
  const tab = device.open(options)
  tab.client.connect()
  await device.run(1000)
  return { device, tab }
}

/** Opens a query whose first snapshot is deferred, because an insert waits for its key. */
async function withDeferredSnapshot() {
  const { device, tab } = await connect()
  tab.client.mutate(add({ id: local.temporary() }))
  await device.run()
  const served = await serveByHand(tab)
  served.snapshot([row(REVOKED)])
  expect(served.states.at(-1)).toBe('loading')
  return { tab, served }
}

it('a deferred snapshot is dropped when the server answers the subscription again', async () => {
  const { served } = await withDeferredSnapshot()
  served.reply({ type: 'subscribed', shape: shapeOf({ project: 0 }) })
  await served.found()
  expect(served.states.join()).not.toContain(REVOKED)
})

it('a deferred snapshot is dropped when the claims of the user change', async () => {
  const { served } = await withDeferredSnapshot()
  served.reply({ type: 'authenticated', identity: 'org:2' })
  await served.found()
  expect(served.states.join()).not.toContain(REVOKED)
})

it('a deferred snapshot ends with its subscription, so a silent server is probed for the next one', async () => {
  const { tab, served } = await withDeferredSnapshot()
  served.stop()
  await vi.advanceTimersByTimeAsync(200)
  served.reply({ type: 'unsubscribed' })
  const before = sentBy(tab, 'hello').length
  tab.watch(issues({ project: 0 }))
  await vi.advanceTimersByTimeAsync(1000)
  expect(sentBy(tab, 'hello')).toHaveLength(before + 1)
})

it('a forbidden query loses its optimistic rows at once, even while replays are throttled', async () => {
  const { tab } = await connect()
  const served = await serveByHand(tab)
  served.snapshot([row(REVOKED)])
  for (let state = 1; state <= 60; state++) tab.client.mutate(editIssue({ id: REVOKED, state }))
  await settle()
  const before = served.states.length
  served.reply({ type: 'unsubscribed', code: 'TOPIC_FORBIDDEN' })
  expect(served.states.slice(before)).toEqual(['refused'])
})

it('signing out drops a local answer without waiting for its source to be dropped', async () => {
  const { device, tab } = await connect({ instant: true })
  // The answered query is the older one, so the client forgets it before its source.
  const answered = tab.client.query(issue({ id: 3 }))
  const template = { fingerprint: 'served', shape: shapeOf({}) }
  const source = tab.watch(defineQuery<Filter, Issue>('issues', { template })({}))
  await device.run()
  const counts: { answer: number; source: number }[] = []
  answered.subscribe(({ rows }) => counts.push({ answer: rows.length, source: source.rows().length }))
  expect(answered.getSnapshot()).toMatchObject({ provisional: true, rows: [{ id: 3 }] })
  tab.client.signOut()
  expect(counts).toContainEqual({ answer: 0, source: 12 })
  expect(answered.getSnapshot().rows).toEqual([])
})
