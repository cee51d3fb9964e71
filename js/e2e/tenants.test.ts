import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, BrowserContext, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, expect, inject, it, onTestFinished } from 'vitest'
import { expectFast, SPEED } from '../test/support/settings.js'
import { launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/tenants.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page
declare const window: { written: Promise<unknown> }

let browser: Browser
let context: BrowserContext
let server: DemoServer
let fixture: Fixture
const database = join(inject('folder'), 'tenants.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', database, text]).toString().trim()
const titles = (tab: Tab) =>
  expect.poll(() => tab.evaluate(() => page.board.getSnapshot().rows.map(({ title }) => title)))

beforeAll(async () => {
  sql('CREATE TABLE cards (id INTEGER PRIMARY KEY AUTOINCREMENT, org INTEGER, title TEXT)')
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
channels: [{pattern: 'room.*', guard: public, write: true}]
entities: [{name: card, from: cards, visible: org = $actor.org, write: "TRUE", writable: [title]}]
queries: [{name: board, entity: card, order: id, guard: public}]
mutations:
  - {name: add, entity: card, insert: {title: $title, org: $actor.org}, guard: public}
  - {name: edit, entity: card, update: {title: $title}, guard: public}
  - {name: guarded, entity: card, update: {title: $title}, conflict: server-wins, guard: public}
  - {name: remove, entity: card, delete: true, guard: public}
`)
  fixture = await Fixture.serve(server.url, 'tenants.ts')
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
})
beforeEach(async () => {
  sql('DELETE FROM cards')
  context = await browser.newContext()
  return () => context.close()
})

async function open(org: number, mode = 'local', sub = 'ann'): Promise<Tab> {
  const tab = await context.newPage()
  await tab.goto(`${fixture.url}/?${mode}&token=${sign({ sub, org })}`)
  await expect.poll(() => tab.evaluate(() => page.board.getSnapshot().status)).toBe('live')
  return tab
}

it('two tabs of one user write to their own tenants, online and after an offline reload', async () => {
  const tabs = [await open(1), await open(2)]
  const add = (tab: Tab, title: string) => tab.evaluate((title) => page.write('add', { title }).settled, title)
  for (const round of 'ab') await Promise.all(tabs.map((tab, i) => add(tab, `${round}${i + 1}`)))
  await server.stop()
  for (const [i, tab] of tabs.entries()) {
    await tab.reload()
    await tab.evaluate((title) => void page.write('add', { title }), `c${i + 1}`)
    await tab.reload()
    await titles(tab).toEqual([...'abc'].map((round) => `${round}${i + 1}`))
  }
  await server.start()
  await expect
    .poll(() => sql('SELECT org, title FROM cards ORDER BY org, id').split('\n'))
    .toEqual(['1|a1', '1|b1', '1|c1', '2|a2', '2|b2', '2|c2'])
})

it("a publisher's messages keep their order when the network delivers them in one burst", async () => {
  const count = 330
  await context.addInitScript((count) => {
    const held: string[] = []
    const { send } = WebSocket.prototype
    WebSocket.prototype.send = function (frame: string) {
      if (held.length === count || !frame.includes('"publish"')) send.call(this, frame)
      else if (held.push(frame) === count) for (const each of held) send.call(this, each)
    }
  }, count)
  const tab = await open(1, 'plain')
  const received = await tab.evaluate(async (count) => {
    const room = page.client.channel('room.1')
    const received: unknown[] = []
    const complete = new Promise((resolve) =>
      room.on('message', ({ data }) => received.push(data) === count && resolve(received)),
    )
    await new Promise((resolve) => room.state.subscribe(({ status }) => status === 'live' && resolve(status)))
    await Promise.all(Array.from({ length: count }, (_, i) => room.publish(i)))
    return complete
  }, count)
  expect(received).toEqual([...Array(count).keys()])
})

it("the server rejects a write bound to another tenant's claims", async () => {
  const tab = await open(1, 'plain')
  await tab.route(/mutations/, (route) =>
    route.continue({
      headers: { ...route.request().headers(), authorization: `Bearer ${sign({ sub: 'ann', org: 2 })}` },
    }),
  )
  const code = await tab.evaluate(() => page.write('add', { title: 'x' }).accepted.catch(({ code }) => code))
  expect([code, sql('SELECT * FROM cards')]).toEqual(['IDENTITY_CHANGED', ''])
})

it('a write is sent by the tab that has its send function, in order', async () => {
  const [first, , last] = [await open(1), await open(1), await open(1)]
  const results = await last.evaluate(() => {
    const lazy = page.defineMutation('lazy', { once: false, send: async () => 'sent here' })
    return Promise.all([page.client.mutate(lazy({})).accepted, page.write('add', { title: 'a' }).accepted])
  })
  expect(results).toMatchObject(['sent here', { id: expect.any(Number), title: 'a' }])
  await first.evaluate(() => page.write('add', { title: 'b' }).settled)
  await titles(last).toEqual(['a', 'b'])
})

it('a write made after an offline reload survives the next reload', async () => {
  const tab = await open(1)
  await server.stop()
  await tab.reload()
  await tab.evaluate(() => void page.write('add', { title: 'offline' }))
  await tab.reload()
  await titles(tab).toEqual(['offline'])
  await server.start()
  await expect.poll(() => sql('SELECT org, title FROM cards')).toBe('1|offline')
})

it.each(['local', 'plain'])("%s: edits conflict with another user's, never with each other", async (mode) => {
  sql("INSERT INTO cards VALUES (1, 1, 'first')")
  const tab = await open(1, mode)
  await titles(tab).toEqual(['first'])
  await tab.evaluate(async () => {
    await Promise.all([...'abc'].map((title) => page.write('guarded', { id: 1, title }).accepted))
    for (const title of 'def') await page.write('guarded', { id: 1, title }).accepted
  })
  expect(sql('SELECT title FROM cards')).toBe('f')
  await tab.route(/mutations/, (route) => {
    sql("UPDATE cards SET title = 'theirs'")
    return route.continue()
  })
  expect(
    await tab.evaluate(() => page.write('guarded', { id: 1, title: 'mine' }).accepted.catch(({ code }) => code)),
  ).toBe('CONFLICT')
})

it.each([
  ['nothing', '39', []],
  ['a lost response', '39', []],
  ['an older server', '39', []],
  ['a rejected edit', '39', [6]],
  ["another user's edit", '27', Array.from({ length: 22 }, (_, i) => i + 18)],
])('queued edits of one row share requests, interrupted by %s', async (event, title, failed) => {
  sql(`INSERT INTO cards VALUES (1, 1, 'first'); CREATE TRIGGER picky BEFORE UPDATE ON cards
    WHEN new.title = 'bad' BEGIN SELECT RAISE(ABORT, 'bad'); END`)
  onTestFinished(() => void sql('DROP TRIGGER picky'))
  const tab = await open(1)
  await titles(tab).toEqual(['first'])
  let batches = 0
  await tab.route(/mutations/, async (route) => {
    if (!route.request().postData()?.includes('"rebase"') || ++batches !== 2) return route.continue()
    if (event === 'a lost response') return route.fetch().then(() => route.abort())
    const json = { status: 400, code: 'BODY_INVALID', fix: '' }
    if (event === 'an older server') return route.fulfill({ status: 400, json })
    // A value that a later edit has too, which must not pass for the user's own.
    if (event === "another user's edit") sql("UPDATE cards SET title = '27'")
    return route.continue()
  })
  const edits = Array.from({ length: 40 }, (_, i) => (event === 'a rejected edit' && i === 6 ? 'bad' : `${i}`))
  const rejected = await tab.evaluate(async (edits) => {
    const outcomes = await Promise.allSettled(edits.map((title) => page.write('guarded', { id: 1, title }).accepted))
    return outcomes.flatMap(({ status }, i) => (status === 'rejected' ? [i] : []))
  }, edits)
  expect([sql('SELECT title FROM cards'), rejected]).toEqual([title, failed])
  expect(batches).toBeGreaterThan(1)
  await titles(tab).toEqual([title])
})

/** Main-thread CPU milliseconds for a loop of writes, and for storing and sending them. */
async function cost(name: Parameters<Page['write']>[0], rows: number, count: number) {
  const org = Date.now()
  sql(`DELETE FROM cards; INSERT INTO cards SELECT value, ${org}, 'x' FROM generate_series(1, 1000)`)
  const tab = await open(org, 'local', `user${org}`)
  await titles(tab).toHaveLength(1000)
  const session = await context.newCDPSession(tab)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  const cpu = async () =>
    1000 *
    ((await session.send('Performance.getMetrics')).metrics.find(({ name }) => name === 'ThreadTime')?.value ??
      Number.NaN)
  const start = await cpu()
  await tab.evaluate(
    ([name, rows, count]) => {
      const input = (i: number) => ({
        ...(name !== 'add' && { id: 1 + (i % rows) }),
        ...(name !== 'remove' && { title: `${i}` }),
      })
      window.written = Promise.all(Array.from({ length: count }, (_, i) => page.write(name, input(i)).settled))
    },
    [name, rows, count] as const,
  )
  const loop = (await cpu()) - start
  await tab.evaluate(() => window.written.then(() => {}))
  const total = (await cpu()) - start
  await tab.close()
  console.log(`${count} x ${name}, ${rows} rows: loop ${loop.toFixed(0)} ms, until settled ${total.toFixed(0)} ms`)
  return { loop, total }
}

it.runIf(SPEED).each([
  ['add', 1000],
  ['edit', 1000],
  ['remove', 1000],
  ['guarded', 1],
  ['guarded', 3],
] as const)(
  'the cost of many writes: %s, %i rows',
  async (name, rows) => {
    const [few, many] = [await cost(name, rows, 100), await cost(name, rows, 1000)]
    expectFast(many.loop, 500)
    expectFast(many.total / few.total, 15)
  },
  300_000,
)
