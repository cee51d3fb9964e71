import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { launch } from './browser.js'
import { Fixture } from './fixture.js'
import { DemoServer } from './server.js'

declare const page: {
  state(): {
    rows: number[]
    hasMore: boolean
    hasPrevious: boolean
    loadingMore: boolean
    status: string
    seen: number
  }
  scroll(top: number): void
  forget(): void
  cut(): void
}

// A stretch of the messages has 100 KB each, so that the largest window exceeds the result's limit.
const LONG = !!process.env.TIDEWIRE_TEST_LONG
const { messages, large, size, max, limits } = LONG
  ? { messages: 5000, large: 1000, size: 50, max: 1600, limits: '{}' }
  : { messages: 200, large: 40, size: 8, max: 64, limits: '{result_bytes: 2097152}' }
const lastId = 2 * messages

let browser: Browser
let server: DemoServer
const database = join(inject('folder'), 'long-list.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 30000', database, text])

beforeAll(async () => {
  sql(`CREATE TABLE messages (id INTEGER PRIMARY KEY, body TEXT NOT NULL);
    INSERT INTO messages SELECT 2 * value, hex(zeroblob(iif(value - ${messages / 2} BETWEEN 1 AND ${large}, 50000, value % 97 * 13)))
    FROM generate_series(1, ${messages})`)
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {anonymous: true}
limits: ${limits}
entities: [{name: message, from: messages}]
queries: [{name: chat, entity: message, page: {size: ${size}, max: ${max}}, guard: public}]
`)
})
afterAll(async () => {
  await browser?.close()
  await server?.stop()
})

async function open(search = ''): Promise<Tab> {
  const fixture = await Fixture.serve(server.url, 'chat.ts')
  const tab = await browser.newPage()
  onTestFinished(async () => {
    await tab.close()
    await fixture.stop()
  })
  await tab.goto(`${fixture.url}/${search}`)
  return tab
}

async function settled(tab: Tab) {
  await tab.waitForFunction(
    () => typeof page === 'object' && page.state().status === 'live' && !page.state().loadingMore,
  )
  return tab.evaluate(() => JSON.parse(JSON.stringify(page.state())) as ReturnType<typeof page.state>)
}

it('a chat scrolls from end to end, during writes and reconnects', {
  timeout: LONG ? 1_200_000 : 120_000,
}, async () => {
  const tab = await open()
  for (const [top, more] of [
    [1e9, 'hasMore'],
    [0, 'hasPrevious'],
  ] as const) {
    let state = await settled(tab)
    await tab.evaluate(() => page.forget())
    for (let step = 0; state[more] && step < messages; step++) {
      await tab.evaluate((top) => page.scroll(top), top)
      const between = (state.rows[state.rows.length >> 1] as number) | 1
      sql(
        `DELETE FROM messages WHERE id % 2 = 1 AND id < ${between - 8}; REPLACE INTO messages VALUES (${between}, 'new')`,
      )
      if (step === 4) await tab.evaluate(() => page.cut())
      state = await settled(tab)
    }
    expect(state).toMatchObject({ seen: messages, faults: [] })
    expect(state).not.toHaveProperty('error')
  }
})

it('a chat opens at a permalink, and jumps to its ends', async () => {
  sql('DELETE FROM messages WHERE id % 2 = 1')
  const tab = await open('?message=120')
  const state = await settled(tab)
  expect(state).toMatchObject({ hasMore: true, hasPrevious: true, faults: [] })
  expect(state.rows.indexOf(120)).toBe(size / 2)

  const edges = () => expect.poll(async () => (await settled(tab)).rows.filter((_, i) => i === 0 || i === size - 1))
  await tab.click('#end')
  await edges().toEqual([lastId - 2 * (size - 1), lastId])
  sql(`INSERT INTO messages VALUES (${lastId + 2}, 'newest')`)
  await edges().toEqual([lastId - 2 * (size - 2), lastId + 2])
  await tab.click('#start')
  await edges().toEqual([2, 2 * size])
  expect(await settled(tab)).toMatchObject({ hasMore: true, hasPrevious: false, faults: [] })
})
