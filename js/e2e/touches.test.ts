import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { expectFast, SPEED } from '../test/support/settings.js'
import { launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/touches.js'
import { DemoServer } from './server.js'

declare const page: Page

const database = join(inject('folder'), 'touches.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 30000', database, text])
let browser: Browser
let server: DemoServer
let site: Fixture

beforeAll(async () => {
  sql(`CREATE TABLE tasks (id INTEGER PRIMARY KEY, title TEXT, lane INTEGER, made INTEGER);
    CREATE TABLE comments (id INTEGER PRIMARY KEY, task INTEGER REFERENCES tasks, body TEXT);
    CREATE INDEX comments_task ON comments (task);
    CREATE TABLE tags (task INTEGER, label INTEGER, PRIMARY KEY (task, label));
    INSERT INTO tasks VALUES (1, 'a', 1, 10), (2, 'b', 1, 20), (3, 'c', 2, 30);
    INSERT INTO comments VALUES (1, 1, 'X'), (2, 1, 'Y');
    INSERT INTO tags VALUES (1, 7)`)
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {anonymous: true}
entities: [{name: task, from: tasks}, {name: comment, from: comments}, {name: tag, from: tags}]
queries:
  - name: lane
    entity: task
    where: lane = $lane
    order: id
    limit: 2000
    guard: public
    include:
      all: {many: comment, by: task, order: id}
      some: {many: comment, by: task, order: id, where: "lower(body) = 'x'"}
      n: {count: comment, by: task}
  - {name: tagged, entity: task, where: id IN (SELECT task FROM tags WHERE label = $label), order: id, guard: public}
  - {name: oldest, entity: task, order: id, page: {size: 5}, guard: public}
  - {name: newest, entity: task, order: made DESC, page: {size: 5}, guard: public}
`)
  site = await Fixture.serve(server.url, 'touches.ts')
  browser = await launch()
})
afterAll(async () => {
  await browser?.close()
  await site?.stop()
  await server?.stop()
})

async function openTab() {
  const tab = await browser.newPage()
  onTestFinished(() => tab.close())
  await tab.goto(site.url)
  return tab
}

it("optimistic writes follow the server's own shapes of includes, subqueries and windows", async () => {
  const tab = await openTab()
  const seen = await tab.evaluate(async () => {
    const [first, second] = [await page.open('lane', { lane: 1 }), await page.open('lane', { lane: 2 })]
    const tagged = await page.open('tagged', { label: 7 })
    const last = await page.open('oldest', { from: { id: 2 } })
    const middle = await page.open('newest', { from: { made: 20, id: 2 } })
    const stored = page.rows(first)[0]
    page.write('update', 'task', 1, { title: 'A' })
    const edited = page.rows(first)[0]
    page.write('update', 'task', 1, { lane: 2 })
    const moved = page.rows(second)[0]
    page.write('insert', 'task', null, { title: 'd', lane: 1 })
    const inserted = [tagged, last, middle].map(page.titles)
    page.write('insert', 'tag', [3, 7])
    page.write('insert', 'tag', [2, 8])
    page.write('delete', 'tag', [1, 7])
    return { stored, edited, moved, inserted, retagged: page.titles(tagged) }
  })
  expect(seen.stored).toMatchObject({ n: 2, some: [{ id: 1 }] })
  expect(seen.edited).toEqual({ ...seen.stored, title: 'A' })
  expect(seen.moved).toEqual({ ...seen.stored, title: 'A', lane: 2 })
  expect(seen.inserted).toEqual(['A', 'bcd', 'bA'])
  expect(seen.retagged).toBe('c')
})

it.runIf(SPEED)('a patch to 2,000 nested rows takes at most twice as long with a pending write', async () => {
  sql(`WITH RECURSIVE ids(id) AS (SELECT 100 UNION ALL SELECT id + 1 FROM ids WHERE id < 2098)
    INSERT INTO tasks SELECT id, 'a task', 9, id FROM ids;
    INSERT INTO comments (task, body) SELECT id, column1 FROM tasks, (VALUES ('X'), ('Y'), ('Z')) WHERE lane = 9`)
  const tabs = [await openTab(), await openTab(), await openTab()] as const
  for (const tab of tabs) await tab.evaluate(() => page.open('lane', { lane: 9 }))
  await tabs[1].evaluate(() => page.write('update', 'task', 100, { title: 'edited' }))
  await tabs[2].evaluate(() => page.write('insert', 'task', null, { title: 'new', lane: 9 }))
  for (let i = 1; i <= 300; i++) {
    sql(`UPDATE tasks SET title = 'changed' WHERE id = ${100 + 6 * i}`)
    for (const tab of tabs) await tab.waitForFunction((count) => page.patches.length >= count, i)
  }
  const means: number[] = []
  for (const tab of tabs) {
    // The clock is coarse, so this takes the mean of the middle half, after a warm-up.
    const times = (await tab.evaluate(() => page.patches)).slice(100).sort((a, b) => a - b)
    means.push(times.slice(50, 150).reduce((sum, ms) => sum + ms) / 100)
  }
  const [without = 0, ...pending] = means
  console.log(`ms a patch, with no write, an update and an insert: ${means.map((ms) => ms.toFixed(2)).join(', ')}`)
  for (const ms of pending) expectFast(ms / without, 2)
})
