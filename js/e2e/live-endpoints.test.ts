// Live endpoints from end to end: Express, postgres.js, the server, and TanStack Query in Chromium.
import session from 'express-session'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import postgres from 'postgres'
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { liveEndpoints } from '../src/endpoints/index.js'
import type { Client, ClientOptions } from '../src/index.js'
import { allowSlowWorker, launch } from './browser.js'
import { bundle } from './fixture.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'
import { startSite } from './site.js'

declare const client: Client

const KEY = 'backend-key-0123456789'

let browser: Browser
let context: BrowserContext
let database: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let site: Awaited<ReturnType<typeof startSite>>
let server: DemoServer
let sql: postgres.Sql
let team = 0

beforeAll(async () => {
  browser = await launch()
  site = await startSite()
  database = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  database.sql('CREATE TABLE tasks (id serial PRIMARY KEY, team_id integer, title text)')
  server = await DemoServer.start(`
database: ${database.url}
allowed_origins: ${site.url}
auth: {anonymous: true}
backend_keys: [{name: app, key: ${KEY}}]
`)
  const live = liveEndpoints({ url: server.url, key: KEY, timeoutMs: 5000 })
  sql = live.trace(postgres(database.url))
  const [page, relay] = await Promise.all([bundle('refetch.ts'), bundle('../../src/relay/worker.ts')])
  site.app.get('/page', (_, res) => void res.send('<!doctype html><script type="module" src="/page.js"></script>'))
  site.app.get('/page.js', (_, res) => void res.type('js').send(page))
  site.app.get('/relay.js', (_, res) => void res.type('js').send(relay))
  site.app.use(live.middleware)
  site.app.use(session({ secret: 'secret', resave: false, saveUninitialized: true }))
  site.app.get('/tasks/:team', async (req, res) => {
    const rows = await sql`select title from tasks where team_id = ${req.params.team} order by id`
    res.set('Cache-Control', 'max-age=3600').send(`tasks:${rows.map(({ title }) => title)}`)
  })
})

afterAll(async () => {
  await browser?.close()
  site?.stop()
  await sql?.end()
  await server?.stop()
  await database?.stop()
})

beforeEach(async () => {
  team += 10
  context = await browser.newContext()
  await allowSlowWorker(context)
  return () => context.close()
})

const add = (team: number, title: string) => sql`insert into tasks (team_id, title) values (${team}, ${title})`
const shows = (page: Page, titles: string) => expect.poll(() => page.textContent('body')).toBe(`tasks:${titles}`)
const stateOf = (page: Page) => page.evaluate(() => client.connection.getSnapshot())

/** Returns the number of signals that the server has sent. A page that polls gets none. */
async function signals(): Promise<number> {
  const response = await fetch(`${server.url}/metrics`, { headers: { authorization: `Bearer ${KEY}` } })
  const counts = (await response.text()).matchAll(/^tidewire_endpoint_signals_total\S* (\d+)$/gm)
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0)
}

async function open(team: number, options: Partial<ClientOptions> = {}): Promise<Page> {
  const page = await context.newPage()
  const search = new URLSearchParams({
    team: String(team),
    options: JSON.stringify({ url: `${server.url}/v1/socket`, ...options }),
  })
  await page.goto(`${site.url}/page?${search}`)
  await shows(page, '')
  await expect.poll(() => stateOf(page)).toMatchObject({ status: 'connected' })
  return page
}

it.each(['websocket', 'stream', 'poll'] as const)('a page refetches after each change, over %s', async (transport) => {
  const page = await open(team, { transports: [transport] })
  await add(team, 'a')
  await shows(page, 'a')
  const before = await signals()
  await add(team, 'b')
  await shows(page, 'a,b')
  expect(await signals()).toBeGreaterThan(before)
  expect(await stateOf(page)).toMatchObject({ transport })
})

it('tabs that share a connection refetch, also after the first one has closed', async () => {
  const first = await open(team, { tabs: 'share' })
  const second = await open(team + 1, { tabs: 'share' })
  expect(await stateOf(second)).toMatchObject({ tabs: 'shared', connection: (await stateOf(first)).connection })
  await Promise.all([add(team, 'a'), add(team + 1, 'b')])
  await Promise.all([shows(first, 'a'), shows(second, 'b')])
  await first.close()
  const before = await signals()
  await add(team + 1, 'c')
  await shows(second, 'b,c')
  expect(await signals()).toBeGreaterThan(before)
})

it("Express's ETags and the browser's cache leave a live request its ticket", async () => {
  const page = await open(team)
  const responses = await page.evaluate(async (path) => {
    const read = async (headers = {}) => {
      const response = await fetch(path, { headers })
      return { text: await response.text(), hasTicket: response.headers.has('Tidewire-Ticket') }
    }
    return [await read(), await read({ 'Tidewire-Live': '1' })]
  }, `/tasks/${team}`)
  expect(responses).toEqual([false, true].map((hasTicket) => ({ text: 'tasks:', hasTicket })))
  await add(team, 'a')
  const again = (path: string) => fetch(path, { headers: { 'Tidewire-Live': '1' } }).then((one) => one.text())
  expect(await page.evaluate(again, `/tasks/${team}`)).toBe('tasks:a')
  expect(await context.cookies()).toMatchObject([{ name: 'connect.sid' }])
})

it('a page catches up after a restart, and the endpoint responds meanwhile', async () => {
  const page = await open(team)
  await server.stop()
  await add(team, 'a')
  const response = await fetch(`${site.url}/tasks/${team}`, { headers: { 'Tidewire-Live': '1' } })
  expect([await response.text(), response.headers.get('Tidewire-Ticket')]).toEqual(['tasks:a', 'none'])
  await server.start()
  await shows(page, 'a')
})
