// Runs the client of the previous release, and opens the storage that earlier clients have written.
// testdata/README.md describes both.
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, expect, inject, it, onTestFinished } from 'vitest'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/board.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

const KEY = 'e2e-key-of-the-backend'

let browser: Browser
let server: DemoServer
let site: Fixture
let tab: Tab
const database = join(inject('folder'), 'board.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', database, text]).toString().trim()
const shows = (state: object, on = tab) => expect.poll(() => on.evaluate(() => page.state())).toMatchObject(state)

beforeAll(async () => {
  sql('CREATE TABLE cards (id INTEGER PRIMARY KEY AUTOINCREMENT, org INTEGER, title TEXT NOT NULL)')
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
backend_keys: [{name: e2e, key: ${KEY}}]
auth: {jwt: {secret: ${SECRET}}}
channels: [{pattern: 'room.*', guard: public, write: true, presence: true, history: {size: 10, ttl: 1h}}]
entities: [{name: card, from: cards, visible: 'TRUE', write: 'TRUE', writable: [title]}]
queries: [{name: board, entity: card, order: id, guard: public}]
mutations:
  - {name: add, entity: card, insert: {title: $title, org: $actor.org}, guard: public}
  - {name: edit, entity: card, update: {title: $title}, guard: public}
`)
  site = await Fixture.serve(server.url, 'board.ts', {
    scripts: { '/relay.js': '../testdata/previous/relay.js' },
    globals: { token: sign({ sub: 'ann', org: 1 }) },
  })
})
afterAll(async () => {
  await browser?.close()
  site?.stop()
  await server?.stop()
})
beforeEach(async () => {
  sql('DELETE FROM cards')
  tab = await browser.newPage()
  await allowSlowWorker(tab)
  return () => tab.close()
})

it.each(['alone', 'share'])('the previous client works against this server, tabs: %s', async (tabs) => {
  await tab.goto(`${site.url}/?previous&${tabs}`)
  await shows({ status: 'live', members: ['ann'], tabs: tabs === 'share' ? 'shared' : undefined })
  await tab.evaluate(
    (text) => Promise.all([page.publish(text), page.add('a').settled, page.editLast('b').settled]),
    tabs,
  )
  await shows({ titles: ['b'], message: tabs, pending: 0, failed: [] })
  expect(sql('SELECT title FROM cards')).toBe('b')
})

it.each([
  ['previous', '../testdata/previous/relay.js'],
  ['current', 'relay/worker.ts'],
])('a previous and a current tab share one connection in the %s worker', async (_, worker) => {
  const globals = { token: sign({ sub: 'ann', org: 1 }) }
  const shared = await Fixture.serve(server.url, 'board.ts', { scripts: { '/relay.js': worker }, globals })
  onTestFinished(() => shared.stop())
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  await allowSlowWorker(context)
  const [old, current] = [await context.newPage(), await context.newPage()]
  await old.goto(`${shared.url}/?previous&share`)
  await shows({ status: 'live', tabs: 'shared' }, old)
  await current.goto(`${shared.url}/?share`)
  await shows({ status: 'live', tabs: 'shared' }, current)

  await old.evaluate(() => page.add('a').settled)
  await current.evaluate(() => page.add('b').settled)
  for (const one of [old, current]) await shows({ titles: ['a', 'b'], pending: 0 }, one)
  const stats = () => fetch(`${server.url}/v1/stats`, { headers: { authorization: `Bearer ${KEY}` } })
  await expect.poll(async () => (await stats()).json()).toMatchObject({ connections: 1 })
})

it('a previous and a current tab share one outbox', async () => {
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  const [old, current] = [await context.newPage(), await context.newPage()]
  const bothShow = async (state: object) => {
    for (const one of [old, current]) await shows(state, one)
  }

  // The previous tab has the lock, and must lose it to a write that it cannot send.
  await old.goto(`${site.url}/?previous`)
  await old.evaluate(() => page.add('a').settled)
  await current.goto(site.url)
  await current.evaluate(() => page.add('b').settled)
  await current.evaluate(() => void page.custom())
  await bothShow({ status: 'live', titles: ['a', 'b'], pending: 0, failed: [] })

  await server.stop()
  try {
    await old.evaluate(() => void page.add('c'))
    await bothShow({ titles: ['a', 'b', 'c'] })
    await current.evaluate(() => void [page.editLast('d'), page.add(null), page.add('e')])
    await bothShow({ pending: 4 })
    await old.evaluate(() => void page.editLast('f'))
    await bothShow({ pending: 5 })
  } finally {
    await server.start()
  }
  await bothShow({ status: 'live', titles: ['a', 'b', 'd', 'f'], pending: 0, failed: [{ title: null }] })
  expect(sql('SELECT title FROM cards ORDER BY id')).toBe('a\nb\nd\nf')
})

const TESTDATA = join(import.meta.dirname, '../testdata')
const fileOf = (release: string, sample: string) => join(TESTDATA, release, 'board', `${sample}.json`)
const releasesWith = (sample: string) => readdirSync(TESTDATA).filter((release) => existsSync(fileOf(release, sample)))

/** Returns a tab with the storage of a sample, and gives the server the rows of that time. */
async function restore(release: string, sample: string): Promise<Tab> {
  const text = readFileSync(fileOf(release, sample), 'utf8').replaceAll('HOST', new URL(site.url).host)
  const { recordedAt, cards, storageState, sessionStorage: items } = JSON.parse(text)
  sql(`BEGIN; ${cards} COMMIT`)
  const context = await browser.newContext({ storageState })
  onTestFinished(() => context.close())
  const restored = await context.newPage()
  // Stored results expire, so the page's clock continues from the time of the recording.
  await restored.clock.setSystemTime(recordedAt)
  await restored.goto(`${site.url}/globals.js`)
  await restored.evaluate((items) => void Object.assign(sessionStorage, items), items)
  return restored
}

it.each(['indexeddb', 'custom'].flatMap((storage) => releasesWith(storage).map((release) => [release, storage])))(
  'the rows, pending and failed writes that %s has stored open whole: %s',
  async (release, storage) => {
    await server.stop()
    let restored: Tab
    const titles = ['saved', 'offline']
    try {
      restored = await restore(release, storage)
      await restored.goto(`${site.url}/?${storage}`)
      await shows({ titles, status: 'stale', pending: 2 }, restored)
    } finally {
      await server.start()
    }
    await shows({ titles, failed: [{ title: null }], status: 'live', pending: 0 }, restored)
    expect(sql('SELECT title FROM cards ORDER BY id')).toBe('saved\noffline')
  },
)

it.each(releasesWith('claims'))('a write that %s has stored stays bound to its claims', async (release) => {
  const restored = await restore(release, 'claims')
  await restored.goto(`${site.url}/?token=${sign({ sub: 'ann', org: 2 })}`)
  await shows({ status: 'live', titles: [], pending: 1, waitsFor: 'IDENTITY_CHANGED' }, restored)
  await restored.goto(site.url)
  await shows({ status: 'live', titles: ['draft'], pending: 0, failed: [] }, restored)
  expect(sql('SELECT org, title FROM cards')).toBe('1|draft')
})
