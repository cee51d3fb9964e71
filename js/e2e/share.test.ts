import { createHmac } from 'node:crypto'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import type { Channel, Client, Presence } from '../src/index.js'
import { allowSlowWorker, launch, launchOwn } from './browser.js'
import { Fixture } from './fixture.js'
import { DemoServer } from './server.js'

const SECRET = 'e2e-secret-of-32-characters-12345'
const KEY = 'e2e-key-of-the-backend'
const CONFIG = `
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: e2e, key: ${KEY}}]
channels: [{pattern: 'log.**', guard: public, write: true, presence: true, history: {size: 1000, ttl: 1h}}]
`

type Carries = { message: number; presence: string; state: number }
declare const window: { readonly client: Client; readonly channel: Channel<Carries>; readonly me: Presence<string, number>; readonly told: unknown[] }

function token(user: string): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const text = `${part({ alg: 'HS256', typ: 'JWT' })}.${part({ sub: user, exp: Math.floor(Date.now() / 1000) + 3600, jti: String(Math.random()) })}`
  return `${text}.${createHmac('sha256', SECRET).update(text).digest('base64url')}`
}

let browser: Browser
let server: DemoServer
let fixture: Fixture
let context: BrowserContext
beforeAll(async () => {
  ;[browser, server] = await Promise.all([launch(), DemoServer.start(CONFIG)])
  fixture = await Fixture.serve(server.url, 'share.ts', { scripts: { '/relay.js': 'relay/worker.ts' }, globals: { tokens: { ann: token('ann'), bob: token('bob') } } })
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
})
beforeEach(async () => {
  for (const old of browser.contexts()) await old.close()
  context = await browser.newContext()
})

const poll = <T>(read: () => Promise<T>) => expect.poll(read, { timeout: 60_000 })
const told = (page: Page) => page.evaluate(() => window.told)
const state = (page: Page) => page.evaluate(() => window.client.connection.getSnapshot())
const connections = async () => ((await (await fetch(`${server.url}/v1/stats`, { headers: { authorization: `Bearer ${KEY}` } })).json()) as { connections: number }).connections

async function open(user = 'ann', { worker = true } = {}): Promise<Page> {
  const page = await context.newPage()
  if (worker) await allowSlowWorker(page)
  await page.goto(`${fixture.url}/?user=${user}`)
  await poll(() => page.evaluate(() => window.channel.state.getSnapshot().status)).toBe('live')
  return page
}

let last = 0
async function publish(count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const response = await fetch(`${server.url}/v1/channels/log.share/messages`, { method: 'POST', headers: { authorization: `Bearer ${KEY}` }, body: JSON.stringify({ data: ++last }) })
    if (!response.ok) throw new Error(await response.text())
  }
}

const all = () => Array.from({ length: last }, (_, i) => i + 1)

describe('pages in a real browser that share a connection', () => {
  // Shows K15, K18 and K22.
  it('have one for each user, are members with a session each, and leave alone', async () => {
    const pages = [await open(), await open(), await open('bob')]
    const [a, b, c] = pages as [Page, Page, Page]
    expect(await connections()).toBe(2)
    expect(await state(a)).toMatchObject({ user: 'ann', tabs: 'shared' })
    await publish(5)
    for (const page of pages) await poll(() => told(page)).toEqual(all())
    const roster = (page: Page) => page.evaluate(() => window.channel.roster.getSnapshot().members.map(({ id, sessions, states }) => `${id} ${sessions.length} ${Object.values(states).join()}`))
    for (const page of pages) await poll(() => roster(page)).toEqual(['ann 2 ', 'bob 1 '])
    await a.evaluate(() => window.me.setState(7))
    for (const page of [b, c]) await poll(() => roster(page)).toEqual(['ann 2 7', 'bob 1 '])
    await a.close()
    for (const page of [b, c]) await poll(() => roster(page)).toEqual(['ann 1 ', 'bob 1 '])
    expect(await connections()).toBe(2)
    await publish(1)
    for (const page of [b, c]) await poll(() => told(page)).toEqual(all())
  })

  // Shows K16 and K19.
  it('go on when the worker is killed: each message once, and nobody has left', async () => {
    const pages = [await open(), await open(), await open('bob')]
    const [a, , c] = pages as [Page, Page, Page]
    await publish(3)
    for (const page of pages) await poll(() => told(page)).toEqual(all())
    await poll(() => c.evaluate(() => window.channel.roster.getSnapshot().members)).toHaveLength(2)
    await c.evaluate(() => {
      const seen: number[] = []
      window.channel.roster.subscribe(({ members }) => seen.push(members.length))
      Object.assign(window, { seen })
    })
    const cdp = await browser.newBrowserCDPSession()
    const workers = async () => (await cdp.send('Target.getTargets')).targetInfos.filter(({ type, url }) => type === 'shared_worker' && url.startsWith(fixture.url))
    const ids = () => Promise.all(pages.map(async (page) => (await state(page)).connection))
    for (let round = 0; round < 3; round++) {
      await poll(workers).toHaveLength(1)
      const [worker] = await workers()
      const before = await ids()
      await Promise.all([cdp.send('Target.closeTarget', { targetId: worker?.targetId ?? '' }), publish(10)])
      // The old worker may deliver all ten before it ends.
      await poll(async () => (await ids()).every((id) => id && !before.includes(id))).toBe(true)
      await publish(1)
      for (const page of pages) await poll(() => told(page)).toEqual(all())
      expect((await state(a)).tabs).toBe('shared')
    }
    expect(new Set(await c.evaluate(() => (window as unknown as { seen: number[] }).seen))).toEqual(new Set([2]))
  })

  // Shows K21.
  it('a page whose worker cannot be loaded has its own connection', async () => {
    await context.route('**/relay.js', (route) => route.fulfill({ status: 404 }))
    const page = await open('ann', { worker: false })
    expect((await state(page)).tabs).not.toBe('shared')
    await poll(() => told(page)).toContain(last)
  })

  // Shows K24.
  it('a page enters the back/forward cache, and comes back with what it missed', async () => {
    const kept = await launchOwn({ ignoreDefaultArgs: ['--disable-back-forward-cache'] })
    try {
      context = await kept.newContext()
      // The driver loses sight of a page that comes back from the cache: the other one looks. A
      // page that does not is loaded anew, and says why.
      await context.addInitScript(() =>
        addEventListener('pageshow', ({ persisted }) => {
          const { notRestoredReasons, type } = performance.getEntriesByType('navigation')[0] as unknown as { notRestoredReasons: unknown; type: string }
          if (!persisted && type !== 'back_forward') return
          const show = () => {
            localStorage.setItem('back', JSON.stringify({ persisted, notRestoredReasons, told: window.told, tabs: window.client.connection.getSnapshot().tabs }))
          }
          setInterval(show, 50)
        }),
      )
      const [page, other] = [await open(), await open()]
      await page.goto(`${fixture.url}/globals.js`)
      await publish(3)
      await poll(() => told(other)).toEqual(all())
      await page.evaluate(() => void setTimeout(() => history.back()))
      const back = () => other.evaluate(() => JSON.parse(localStorage.getItem('back') ?? '{}') as unknown)
      await poll(back).toMatchObject({ persisted: true, told: all(), tabs: 'shared' })
    } finally {
      await kept.close()
    }
  })
})
