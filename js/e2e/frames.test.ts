import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/board.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

const database = join(inject('folder'), 'frames.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 30000', database, text])
const shows = (tab: Tab, state: object) => expect.poll(() => tab.evaluate(() => page.state())).toMatchObject(state)
let browser: Browser
let server: DemoServer
let fixture: Fixture

beforeAll(async () => {
  sql(`CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT); INSERT INTO cards VALUES (1, 'a');
    CREATE TABLE notes (id INTEGER PRIMARY KEY, card INTEGER, body TEXT);
    INSERT INTO notes SELECT value, 1, 'é"' || printf('%.*c', 600000, 'x') FROM json_each('[1,2,3,4]')`)
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
channels: [{pattern: 'room.*', guard: public, write: true, presence: true, history: {size: 10, ttl: 1h}}]
entities: [{name: card, from: cards}, {name: note, from: notes}]
queries: [{name: board, entity: card, order: id, guard: public, include: {notes: {many: note, by: card, order: id}}}]
`)
  const options = { scripts: { '/relay.js': 'relay/worker.ts' }, globals: { token: sign({ sub: 'ann' }) } }
  fixture = await Fixture.serve(server.url, 'board.ts', options)
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
})

it('a row of over 2 MB stays live alone, and in tabs that the previous client joins', async () => {
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  await allowSlowWorker(context)
  const tabs: Tab[] = []
  for (const [i, search] of ['alone', 'share', 'previous&share'].entries()) {
    const tab = await context.newPage()
    await tab.goto(`${fixture.url}/?${search}`)
    await shows(tab, { status: 'live', tabs: search === 'alone' ? undefined : 'shared' })
    tabs.push(tab)
    sql(`BEGIN; INSERT INTO notes (card, body) VALUES (1, 'new'); UPDATE cards SET title = '${i}'; COMMIT`)
    for (const one of tabs) await shows(one, { status: 'live', titles: [`${i}`] })
  }
})
