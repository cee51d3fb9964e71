import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, expect, inject, it, onTestFinished } from 'vitest'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: { add(title: string, org?: number): unknown; state(): { titles: string[] } }

let browser: Browser
let server: DemoServer
let tab: Tab
const database = join(inject('folder'), 'pages.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 30000', database, text])
const shows = (text: string) =>
  expect.poll(async () => (await tab.locator('p, #more, #previous').allTextContents()).join(' ')).toBe(text)

beforeAll(async () => {
  sql(`CREATE TABLE cards (id INTEGER PRIMARY KEY AUTOINCREMENT, org INTEGER DEFAULT 1, title TEXT);
    CREATE TABLE members (org INTEGER PRIMARY KEY, who TEXT)`)
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
entities: [{name: card, from: cards, visible: org IN (SELECT org FROM members WHERE who = $actor.id), writable: [title, org]}]
queries:
  - {name: feed, entity: card, where: 'contains(title, $q)', orders: {new: id DESC, old: id}, page: {size: 2, max: 4}, guard: public}
  - {name: board, entity: card, order: id DESC, page: {size: 1}, guard: public}
mutations: [{name: add, entity: card, insert: {title: $title, org: $org}, guard: public}]
`)
})
afterAll(async () => {
  await browser?.close()
  await server?.stop()
})
beforeEach(async () => {
  sql(`DELETE FROM cards; REPLACE INTO members VALUES (1, 'ann');
    INSERT INTO cards (title) SELECT 'card ' || value FROM json_each('[1,2,3,4,5,6,7,8,9]')`)
  tab = await browser.newPage()
  await allowSlowWorker(tab)
  return () => tab.close()
})

async function open(name: string, relay = 'relay/worker.ts'): Promise<void> {
  const options = { scripts: { '/relay.js': relay }, globals: { token: sign({ sub: 'ann' }) } }
  const fixture = await Fixture.serve(server.url, name, options)
  onTestFinished(() => fixture.stop())
  await tab.goto(`${fixture.url}/?previous&share`)
}

/** Holds back mutations until the returned function is called. */
async function holdWrites(): Promise<() => void> {
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  await tab.route(/mutations/, (route) => released.then(() => route.continue()))
  return release
}

it('the window grows, slides both ways and stays live', async () => {
  await open('pages.ts')
  await shows('9 8 more')
  for (const [button, write, rows] of [
    ['more', '', '9 8 7 6 more'],
    ['more', '', 'previous 7 6 5 4 more'],
    ['more', "DELETE FROM cards WHERE title = 'card 5'", 'previous 4 3 2 1'],
    ['previous', '', 'previous 6 4 3 2 more'],
    ['previous', '', 'previous 8 7 6 4 more'],
    ['previous', "INSERT INTO cards (title) VALUES ('card 10')", '10 9 8 7 more'],
    ['oldest', '', '1 2 more'],
    ['more', 'DELETE FROM members', ''],
  ] as const) {
    await tab.click(`#${button}`)
    if (write) sql(write)
    await shows(rows)
  }
})

it('an insert under a membership rule shows at once, and is rolled back if it is rejected', async () => {
  await open('pages.ts')
  await shows('9 8 more')
  const release = await holdWrites()
  await tab.evaluate(() => void [page.add('card ours', 1), page.add('card theirs', 2), page.add('no match', 1)])
  await shows('theirs ours more')
  release()
  await shows('ours 9 more')
})

it('the previous client follows a paginated query under a membership rule', async () => {
  await open('board.ts', '../testdata/previous/relay.js')
  const titles = () => expect.poll(() => tab.evaluate(() => page.state().titles))
  await titles().toEqual(['card 9', 'card 8'])
  const release = await holdWrites()
  await tab.evaluate(() => void page.add('new'))
  await titles().toEqual(['new', 'card 9'])
  release()
  sql('DELETE FROM members')
  await titles().toEqual([])
})
