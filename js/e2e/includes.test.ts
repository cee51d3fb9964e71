import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, expect, inject, it, onTestFinished } from 'vitest'
import { read } from '../src/server/index.js'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

const KEY = 'backend-key-0123456789'
const database = join(inject('folder'), 'includes.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 30000', database, text])
const shows = (tab: Page, text: string) => expect.poll(() => tab.textContent('body')).toBe(text)
let browser: Browser
let context: BrowserContext
let server: DemoServer

beforeAll(async () => {
  sql(`CREATE TABLE lists (id INTEGER PRIMARY KEY, title TEXT); INSERT INTO lists VALUES (1, 'todo');
    CREATE TABLE cards (id INTEGER PRIMARY KEY, list INTEGER, owner TEXT, title TEXT)`)
  browser = await launch()
})
afterAll(() => browser?.close())
beforeEach(async () => {
  sql(`DELETE FROM cards; INSERT INTO cards VALUES (1, 1, 'ann', 'a'), (2, 1, 'bob', 'hidden')`)
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: app, key: ${KEY}}]
entities: [{name: list, from: lists}, {name: card, from: cards, visible: owner = $actor.id}]
queries:
  - {name: lists, entity: list, guard: public, include: {cards: {many: card, by: list, order: id}, total: {count: card, by: list}}}
`)
  context = await browser.newContext()
  await allowSlowWorker(context)
  return async () => {
    await context.close()
    await server.stop()
  }
})

/** Serves the page, and returns a function that opens it in a new tab. */
async function serve(globals: object = {}): Promise<(search: string) => Promise<Page>> {
  const fixture = await Fixture.serve(server.url, 'includes.ts', {
    scripts: { '/relay.js': 'relay/worker.ts' },
    globals: { token: sign({ sub: 'ann' }), ...globals },
  })
  onTestFinished(() => fixture.stop())
  return async (search) => {
    const tab = await context.newPage()
    await tab.goto(`${fixture.url}/${search}`)
    return tab
  }
}

it('included rows reach tabs that share a socket, and the offline cache', async () => {
  const open = await serve()
  const first = await open('?share')
  await shows(first, 'live todo(1):a')
  sql(`INSERT INTO cards VALUES (3, 1, 'ann', 'b')`)
  await shows(first, 'live todo(2):a,b')
  await shows(await open('?share'), 'live todo(2):a,b')
  await server.stop()
  await first.reload()
  await shows(first, 'stale todo(2):a,b')
})

it('server-rendered rows have their included rows, and go on live', async () => {
  const initial = await read({ query: 'lists', input: {} }, { url: server.url, key: KEY, actor: { id: 'ann' } })
  expect(initial.rows).toMatchObject([{ total: 1, cards: [{ title: 'a' }] }])
  await server.stop()
  const tab = await (await serve({ initial }))('')
  await shows(tab, 'loading todo(1):a')
  sql(`UPDATE cards SET title = 'changed' WHERE id = 1`)
  await server.start()
  await expect.poll(() => tab.textContent('body'), { timeout: 60_000 }).toBe('live todo(1):changed')
})
