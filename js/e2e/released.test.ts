import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, describe, expect, inject, it, onTestFinished } from 'vitest'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/released.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

let browser: Browser
let server: DemoServer
const RELAYS = {
  c5631c8: 'released/relay.js',
  e2545df: 'e2545df/relay.js',
  '084b307f': '084b307f/relay.js',
  bb17bb23: 'bb17bb23/relay.js',
  dc46299f: 'dc46299f/relay.js',
  ea809360: 'ea809360/relay.js',
}
const fixtures = new Map<string, Fixture>()
let tab: Tab
const database = join(inject('folder'), 'released.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', database, text]).toString().trim()
const shows = (state: object, on = tab) => expect.poll(() => on.evaluate(() => page.state())).toMatchObject(state)

beforeAll(async () => {
  sql('CREATE TABLE cards (id INTEGER PRIMARY KEY AUTOINCREMENT, org INTEGER, title TEXT NOT NULL)')
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
channels: [{pattern: 'room.*', guard: public, presence: true, history: {size: 10, ttl: 1h}}]
entities: [{name: card, from: cards, writable: [title]}]
queries: [{name: board, entity: card, order: id, guard: public}]
mutations:
  - {name: add, entity: card, insert: {title: $title, org: $actor.org}, guard: public}
  - {name: edit, entity: card, update: {title: $title}, guard: public}
`)
  for (const [release, relay] of Object.entries(RELAYS)) {
    const fixture = await Fixture.serve(server.url, 'released.ts', {
      scripts: { '/relay.js': `../testdata/${relay}` },
      globals: { token: sign({ sub: 'ann', org: 1 }) },
    })
    fixtures.set(release, fixture)
  }
})
afterAll(async () => {
  await browser?.close()
  for (const fixture of fixtures.values()) fixture.stop()
  await server?.stop()
})
beforeEach(async () => {
  sql('DELETE FROM cards')
  tab = await browser.newPage()
  await allowSlowWorker(tab)
  return () => tab.close()
})

describe.each(Object.keys(RELAYS))('the client of %s', (release) => {
  const origin = () => fixtures.get(release)?.url ?? ''

  // Both modes send the same frames, and the storage tests below run each release alone.
  it.each(release === 'c5631c8' ? ['alone', 'share'] : ['share'])(
    'works against this server, tabs: %s',
    async (tabs) => {
      await tab.goto(`${origin()}/?released=${release}&${tabs}`)
      await shows({ status: 'live', members: ['ann'], tabs: tabs === 'share' ? 'shared' : undefined })
      await tab.evaluate(
        (text) => Promise.all([page.publish(text), page.add('a').settled, page.editLast('b').settled]),
        tabs,
      )
      await shows({ titles: ['b'], message: tabs, pending: 0, failed: [] })
      expect(sql('SELECT title FROM cards')).toBe('b')
    },
  )

  // released-device.test.ts opens what dc46299f has written to IndexedDB.
  it.each(release === 'dc46299f' ? ['custom'] : ['indexeddb', 'custom'])(
    'rows, pending and failed writes stored by the released client open whole: %s',
    async (storage) => {
      await tab.goto(`${origin()}/?released=${release}&${storage}`)
      await shows({ status: 'live' })
      await tab.evaluate(() => Promise.allSettled([page.add(null).settled, page.add('saved').settled]))
      await server.stop()
      await tab.evaluate(() => {
        page.add('draft')
        page.editLast('offline')
      })
      const stored = { titles: ['saved', 'offline'], failed: [{ title: null }] }
      await shows({ ...stored, pending: 2 })

      await tab.goto(`${origin()}/?${storage}`)
      await shows({ titles: stored.titles, status: 'stale', pending: 2 })
      await server.start()
      await shows({ ...stored, status: 'live', pending: 0 })
      expect(sql('SELECT title FROM cards ORDER BY id')).toBe('saved\noffline')
    },
  )

  it('a released and a current tab share one outbox', async () => {
    const context = await browser.newContext()
    onTestFinished(() => context.close())
    const [old, current] = [await context.newPage(), await context.newPage()]
    const bothShow = async (state: object) => {
      for (const one of [old, current]) await shows(state, one)
    }

    // The released tab has the lock, and must lose it to a write that it cannot send.
    await old.goto(`${origin()}/?released=${release}`)
    await old.evaluate(() => page.add('a').settled)
    await current.goto(origin())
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
})

it.each(['e2545df', '084b307f', 'bb17bb23'])(
  'writes stored by the client of %s stay bound to their claims',
  async (release) => {
    const origin = fixtures.get(release)?.url
    await tab.goto(`${origin}/?released=${release}`)
    await shows({ status: 'live' })
    await tab.route(/mutations/, (route) => route.abort())
    await tab.evaluate(() => void page.add('draft'))
    // A write is stored before its first attempt.
    await expect.poll(() => tab.evaluate(() => page.state().waitsFor)).toBeDefined()
    await tab.goto('about:blank')
    await tab.unroute(/mutations/)

    await tab.goto(`${origin}/?token=${sign({ sub: 'ann', org: 2 })}`)
    await shows({ status: 'live', titles: [], pending: 1, waitsFor: 'IDENTITY_CHANGED' })
    await tab.goto(`${origin}/`)
    await shows({ status: 'live', titles: ['draft'], pending: 0, failed: [] })
    expect(sql('SELECT org, title FROM cards')).toBe('1|draft')
  },
)
