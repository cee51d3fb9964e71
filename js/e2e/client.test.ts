import { execFileSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest'
import type { Channel, Client, LiveQuery, Messages, Presence } from '../src/index.js'
import { matrix } from '../test/support/settings.js'
import { allowSlowWorker, launch, troubles } from './browser.js'
import { Fixture } from './fixture.js'
import { DemoServer } from './server.js'

type Carries = { message: string; presence: string; state: number }
declare const window: {
  readonly client: Client
  readonly room: Channel<Carries>
  readonly cards: LiveQuery<{ readonly title: string }>
  readonly list: Messages<string>
  readonly me: Presence<string, number>
  readonly heard: string[]
}

const SECRET = 'e2e-secret-of-32-characters-12345'

function token(sub: string): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const text = `${part({ alg: 'HS256', typ: 'JWT' })}.${part({ sub, exp: Math.floor(Date.now() / 1000) + 3600 })}`
  return `${text}.${createHmac('sha256', SECRET).update(text).digest('base64url')}`
}

/** What a page shows, in one value. */
const shown = (page: Page) =>
  page.evaluate(() => {
    const { connection } = window.client
    const { members } = window.me.getSnapshot()
    return {
      connection: [connection.getSnapshot().status, connection.getSnapshot().user],
      messages: window.list.getSnapshot().messages.map(({ data, from, state }) => `${from?.actor}: ${data} ${state}`),
      members: members.map(({ id, sessions, states }) => `${id} ${sessions.length} ${Object.values(states)}`).sort(),
      cards: window.cards.getSnapshot().rows.map(({ title }) => title),
    }
  })

// What does not depend on whose connection it is.
const CASES = [['alone', 'websocket'], ['share', 'websocket'], ['alone', 'stream'], ['share', 'poll'], ['alone', 'poll'], ['share', 'stream']]
describe.each(matrix(CASES, 4))('a client with tabs: %s, by %s', (tabs, transport) => {
  let browser: Browser
  let server: DemoServer
  let fixture: Fixture
  let database: string
  const sql = (text: string) => execFileSync('sqlite3', [database, `PRAGMA busy_timeout = 5000; ${text}`])
  beforeAll(async () => {
    database = join(mkdtempSync(join(inject('folder'), 'client-')), 'cards.db')
    sql("CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT); INSERT INTO cards (title) VALUES ('one')")
    server = await DemoServer.start(`
auth: {jwt: {secret: ${SECRET}}}
channels: [{pattern: 'room.{n}', guard: public, write: true, presence: true, history: {size: 1000, ttl: 1h}}]
database: sqlite:${database}
queries: [{name: cards, from: cards, columns: [title], order: id, limit: 100, guard: public}]
`)
    fixture = await Fixture.serve(server.url, 'client.ts', { scripts: { '/relay.js': 'relay/worker.ts' }, globals: { tokens: { ann: token('ann'), bob: token('bob') } } })
    browser = await launch()
  })
  afterAll(async () => {
    await browser?.close()
    fixture?.stop()
    await server?.stop()
  })

  it('has channels, message lists, presence, live queries and users', async () => {
    const context = await browser.newContext()
    await allowSlowWorker(context)
    const wrong: string[][] = []
    const open = async (user: string) => {
      const page = await context.newPage()
      wrong.push(troubles(page))
      await page.goto(`${fixture.url}/?user=${user}&tabs=${tabs}&transport=${transport}`)
      return page
    }
    const pages = [await open('ann'), await open('ann'), await open('bob')] as const
    const [ann, , bob] = pages
    const all = async (user: (i: number) => string, rest: (i: number) => object) => {
      for (const [i, page] of pages.entries()) await expect.poll(() => shown(page)).toEqual({ connection: ['connected', user(i)], ...rest(i) })
    }
    const own = (i: number) => (i < 2 ? 'ann' : 'bob')
    await all(own, () => ({ messages: [], members: ['ann 2 ', 'bob 1 '], cards: ['one'] }))

    await ann.evaluate(() => void ['a', 'b', 'c'].forEach((text) => window.list.send(text)))
    await ann.evaluate(() => window.me.setState(7))
    sql("BEGIN; INSERT INTO cards (title) VALUES ('two'); UPDATE cards SET title = 'uno' WHERE id = 1; COMMIT")
    const messages = ['ann: a sent', 'ann: b sent', 'ann: c sent']
    await all(own, () => ({ messages, members: ['ann 2 7', 'bob 1 '], cards: ['uno', 'two'] }))
    for (const page of pages) expect(await page.evaluate(() => window.heard)).toEqual(['a', 'b', 'c'])
    expect(await bob.evaluate(async () => (await window.client.read<{ title: string }>('cards')).length)).toBe(2)
    expect(await bob.evaluate(() => window.room.publish('d', { echo: false }).then(({ offset }) => offset))).toBe(4)
    expect(await bob.evaluate(() => window.client.channel('secret').publish(1).catch(({ code }: { code: string }) => code))).toBe('TOPIC_FORBIDDEN')

    // One who comes later begins with the newest two, and may ask for more.
    const late = await open('bob')
    const texts = () => late.evaluate(() => window.list.getSnapshot().messages.map(({ data }) => data))
    await expect.poll(texts).toEqual(['c', 'd'])
    await late.evaluate(() => window.list.more())
    await expect.poll(texts).toEqual(['a', 'b', 'c', 'd'])
    await late.close()

    // Who signs out does so in all tabs, and nothing stays there.
    await ann.evaluate(() => window.client.signOut())
    for (const page of pages.slice(0, 2)) await expect.poll(() => shown(page)).toEqual({ connection: ['signed-out', undefined], messages: [], members: [], cards: [] })
    await expect.poll(async () => (await shown(bob)).members).toEqual(['bob 1 '])
    expect((await shown(bob)).cards).toEqual(['uno', 'two'])
    expect(wrong.flat()).toEqual([])
    await context.close()
  })
})
