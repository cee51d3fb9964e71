import { execFileSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, BrowserContext, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, describe, expect, inject, it } from 'vitest'
import { matrix } from '../test/support/settings.js'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/writes.js'
import { DemoServer } from './server.js'

const SECRET = 'e2e-secret-of-32-characters-12345'

declare const page: Page

function token(user: string): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const text = `${part({ alg: 'HS256', typ: 'JWT' })}.${part({ sub: user, exp: Math.floor(Date.now() / 1000) + 3600 })}`
  return `${text}.${createHmac('sha256', SECRET).update(text).digest('base64url')}`
}

let browser: Browser
let server: DemoServer
let fixture: Fixture
let database: string
const sql = (text: string) => execFileSync('sqlite3', [database, `PRAGMA busy_timeout = 5000; ${text}`])
beforeAll(async () => {
  database = join(mkdtempSync(join(inject('folder'), 'writes-')), 'cards.db')
  sql('CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT, made INTEGER)')
  ;[browser, server] = await Promise.all([
    launch(),
    DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
channels: [{pattern: 'room.*', guard: public, write: true, presence: true, history: {size: 1000, ttl: 1h}}]
entities: [{name: card, from: cards, writable: [title]}]
queries: [{name: board, entity: card, order: 'made desc, id desc', limit: 100, guard: public}]
mutations:
  - {name: addCard, entity: card, insert: {title: $title, made: $now.ms}, guard: public}
  - {name: editCard, entity: card, update: {title: $title}, guard: public}
`),
  ])
  fixture = await Fixture.serve(server.url, 'writes.ts', { scripts: { '/relay.js': 'relay/worker.ts' }, globals: { tokens: { ann: token('ann'), bob: token('bob') } } })
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
})

const look = (tab: Tab) => tab.evaluate(() => page.look())
const poll = <T>(read: () => Promise<T>) => expect.poll(read, { timeout: 60_000 })

/** Everything that the origin has committed to one of its IndexedDB stores, as text. */
const stored = (tab: Tab, store: 'outbox' | 'lists') =>
  tab.evaluate(async (store) => {
    const result = <T>(request: IDBRequest<T>) => new Promise<T>((resolve) => (request.onsuccess = () => resolve(request.result)))
    let text = ''
    for (const { name = '' } of await indexedDB.databases()) {
      const db = await result(indexedDB.open(name))
      text += await result(db.transaction(store).objectStore(store).getAll())
      db.close()
    }
    return text
  }, store)

describe.each(matrix(['share', 'alone']))('a page with tabs: %s', (tabs) => {
  let context: BrowserContext
  beforeEach(async () => {
    sql('DELETE FROM cards')
    context = await browser.newContext()
    await allowSlowWorker(context)
    return () => context.close()
  })

  async function open(user = 'ann'): Promise<Tab> {
    const tab = await context.newPage()
    await tab.goto(`${fixture.url}/?tabs=${tabs}&user=${user}`)
    await poll(() => tab.evaluate(() => page.client.query('board').getSnapshot().status)).toBe('live')
    return tab
  }

  // Shows K01.
  it('has messages, members, lists, writes and the state of the connection in one client', async () => {
    const [ann, bob] = [await open(), await open('bob')]
    await ann.evaluate(() => page.send('hello'))
    const shown = await ann.evaluate(async () => {
      const { accepted } = page.add('one')
      const text = page.titles()
      await accepted
      return text
    })
    expect(shown).toBe('one')
    for (const tab of [ann, bob]) {
      await poll(() => look(tab)).toMatchObject({ board: 'one', messages: expect.arrayContaining(['hello']), members: expect.arrayContaining(['ann', 'bob']), status: 'connected' })
      expect((await look(tab)).tabs).toBe(tabs === 'share' ? 'shared' : undefined)
    }
  })

  // Shows L20.
  it('writes while another one is open that shows nothing live, and was there before', async () => {
    await (await open()).close()
    const idle = await context.newPage()
    await idle.goto(`${fixture.url}/?tabs=${tabs}&user=ann&idle`)
    const tab = await open()
    await tab.evaluate(() => page.add('one').accepted)
    await poll(async () => (await look(tab)).board).toBe('one')
  })

  // Shows L14.
  it('never shows an old value again, while others write too', async () => {
    const [mine, other] = [await open(), await open('bob')]
    await mine.evaluate(() => page.add('v0').settled)
    await poll(async () => (await look(other)).board).toBe('v0')
    const noise = other.evaluate(async () => {
      for (let i = 0; i < 30; i++) await page.add(`x${i}`).accepted
    })
    const seen = await mine.evaluate(async () => {
      const { rows } = page.client.query<{ id: number; title: string }>('board').getSnapshot()
      const id = rows.find(({ title }) => title.startsWith('v'))?.id ?? 0
      const writes = []
      const from = page.seen.length
      for (let i = 1; i <= 40; i++) {
        const write = page.client.mutate(page.editCard({ id, title: `v${i}` }))
        writes.push(write.settled)
        if (i % 3 === 0) await write.accepted
      }
      await Promise.all(writes)
      return page.seen.slice(from)
    })
    await noise
    const numbers = seen.flatMap((text) => text.match(/v\d+/g) ?? []).map((title) => Number(title.slice(1)))
    expect(numbers.length).toBeGreaterThan(10)
    expect(numbers).toEqual([...numbers].sort((a, b) => a - b))
  })

  // Shows L20.
  it('writes while it is offline; another page of the user sends it', async () => {
    const first = await open()
    await first.evaluate(() => page.add('one').settled)
    await context.setOffline(true)
    expect(
      await first.evaluate(() => {
        page.edit('two')
        page.add('three')
        return page.titles()
      }),
    ).toBe('three two')
    await poll(() => stored(first, 'outbox')).toContain('"three"')
    await first.close()
    await context.setOffline(false)
    const second = await open()
    await poll(async () => (await look(second)).board).toBe('three two')
    await poll(async () => execFileSync('sqlite3', [database, 'SELECT title FROM cards ORDER BY id']).toString().trim()).toBe('two\nthree')
  })

  // Shows L29 and L30.
  it('shows what it knows before the server answers, with what is written then; nothing after a sign-out', async () => {
    const tab = await open()
    await tab.evaluate(() => page.add('one').settled)
    const state = () => tab.evaluate(() => [page.client.query('board').getSnapshot().status, page.titles()])
    await poll(() => stored(tab, 'lists')).toContain('"one"')
    await server.stop()
    await tab.reload()
    await poll(state).toEqual(['stale', 'one'])
    expect(await tab.evaluate(() => (void page.add('two'), page.titles()))).toBe('two one')
    // A deployment changes the table, and somebody a row. The page has both before it is live.
    sql(`ALTER TABLE cards ADD COLUMN ${tabs} TEXT DEFAULT 'new'; UPDATE cards SET title = 'changed'`)
    await server.start()
    await poll(state).toEqual(['live', 'two changed'])
    // The page's own row has the new column once the server has it.
    await poll(async () => (await tab.evaluate(() => page.client.query('board').getSnapshot().rows)).map((row) => row[tabs])).toEqual(['new', 'new'])
    expect(await tab.evaluate(() => page.client.query('board').drifts)).toBe(0)
    await poll(async () => execFileSync('sqlite3', [database, 'SELECT count(*) FROM cards']).toString().trim()).toBe('2')
    await tab.evaluate(() => void page.client.signOut())
    expect(await state()).toEqual(['idle', ''])
    await poll(() => stored(tab, 'lists')).not.toMatch(/"(one|changed)"/)
    await server.stop()
    await tab.reload()
    await poll(async () => (await look(tab)).status).toBe('waiting')
    // The page asked for its stored lists first, so its read has ended when this one has.
    expect(await stored(tab, 'lists')).not.toMatch(/"(one|changed)"/)
    expect(await state()).toEqual(['loading', ''])
    await server.start()
  })
})
