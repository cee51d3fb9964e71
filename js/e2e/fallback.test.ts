import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { type Client, type ClientOptions, createClient } from '../src/index.js'
import { generator } from '../test/support/random.js'
import { expectFast, LONG, matrix, testSeed } from '../test/support/settings.js'
import { allowSlowWorker, launch } from './browser.js'
import { type Habits, PROXIES, startCorporateProxy } from './corporate-proxy.js'
import { SECRET, sign } from './jwt.js'
import { proxyTo, runNginx } from './nginx.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'
import { type Package, startSite } from './site.js'

declare const tw: Package
declare const window: { client: Client; heard: unknown[]; connectedMs: number }

const CHANNELS = `
auth: {jwt: {secret: ${SECRET}}}
allowed_origins: ['http://127.0.0.1:*']
channels: [{pattern: 'room.*', guard: public, write: true, presence: true}]
`
let browser: Browser
let server: DemoServer
let site: Awaited<ReturnType<typeof startSite>>

beforeAll(async () => {
  const database = join(mkdtempSync(join(inject('folder'), 'fallback-')), 'cards.db')
  execFileSync('sqlite3', [database, 'CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT)'])
  server = await DemoServer.start(`${CHANNELS}
database: sqlite:${database}
entities: [{name: card, from: cards, writable: [title]}]
queries: [{name: cards, entity: card, order: id, limit: 100, guard: public}]
mutations: [{name: addCard, entity: card, insert: {title: $title}, guard: public}]
`)
  site = await startSite()
  browser = await launch()
})
afterAll(async () => {
  await browser?.close()
  site?.stop()
  await server?.stop()
})

async function proxy(habits: Habits, targets = [server.url]): Promise<string> {
  const { url, stop } = await startCorporateProxy(targets, habits)
  onTestFinished(stop)
  return url
}

async function newContext(): Promise<BrowserContext> {
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  await allowSlowWorker(context)
  return context
}

const stateOf = (page: Page) => page.evaluate(() => window.client.connection.getSnapshot())

/** Opens a page with the built package, on another origin than the server's. */
async function open(context: BrowserContext, url: string, more: Pick<ClientOptions, 'tabs' | 'transports'> = {}) {
  const page = await context.newPage()
  await page.goto(site.url)
  const options = { url: `${url}/v1/socket`, token: sign({ sub: 'ann' }), ...more }
  await page.evaluate((options) => {
    const client = tw.createClient({ ...options, local: tw.local() })
    Object.assign(window, { client, heard: [] })
    const began = performance.now()
    client.connection.subscribe(({ status }) => {
      if (status === 'connected') window.connectedMs ??= performance.now() - began
    })
    client.channel('room.1').on('message', ({ data }) => window.heard.push(data))
    client.query('cards').subscribe(() => {})
  }, options)
  const status = () => page.evaluate(() => window.client.query('cards').getSnapshot().status)
  await expect.poll(status, { timeout: 60_000 }).toBe('live')
  return page
}

/** Writes a row, and waits until the page's live query has it from the server. */
async function addCard(page: Page, title: string): Promise<void> {
  await page.evaluate(async (title) => {
    await window.client.mutate(tw.defineMutation<{ title: string }>('addCard')({ title })).accepted
  }, title)
  const rows = () => page.evaluate(() => window.client.query('cards').getSnapshot().rows)
  await expect.poll(rows).toContainEqual({ id: expect.any(Number), title })
}

async function expectWorks(page: Page, title: string): Promise<void> {
  await addCard(page, title)
  await page.evaluate(() => window.client.channel('room.1').publish('é\n🌊'))
  await expect.poll(() => page.evaluate(() => window.heard)).toContain('é\n🌊')
}

// The last two proxies also do what the first two do.
it.each(matrix(Object.entries<Habits>(PROXIES).reverse(), 2))(
  'a page connects behind a proxy that %s',
  async (name, habits) => {
    const { url, counts, stop } = await startCorporateProxy([server.url], habits)
    onTestFinished(stop)
    const page = await open(await newContext(), url)
    expectFast(await page.evaluate(() => window.connectedMs), 8000)
    const { connection } = await stateOf(page)
    if (habits.cutsAfterMs) await expect.poll(() => counts.cutReceives, { timeout: 60_000 }).toBeGreaterThan(0)
    await expectWorks(page, name)
    expect(await stateOf(page)).toMatchObject({ connection })
    // On a busy machine, a stream can be late enough to look buffered.
    expect(habits.buffers ? ['poll'] : ['stream', 'poll']).toContain((await stateOf(page)).transport)
  },
)

it.each(matrix(['stream', 'poll'] as const))('tabs share a connection by %s', async (transport) => {
  const [context, url] = [await newContext(), await proxy({})]
  for (const tab of ['first', 'second']) {
    const page = await open(context, url, { tabs: 'share', transports: ['websocket', transport] })
    expect(await stateOf(page)).toMatchObject({ tabs: 'shared', transport })
    await expectWorks(page, `${tab} by ${transport}`)
  }
})

it('a stream passes nginx with the documented configuration', async () => {
  const nginx = await runNginx(`${proxyTo(server.url)} location = /ready { return 204; }`, '/ready')
  onTestFinished(() => void nginx.stop())
  await expectWorks(await open(await newContext(), nginx.url, { transports: ['stream'] }), 'nginx')
})

it.runIf(LONG)('eight tabs over HTTP/1.1 can still mutate', { timeout: 600_000 }, async () => {
  const [context, url] = [await newContext(), await proxy({})]
  const pages: Page[] = []
  for (let i = 0; i < 8; i++) pages.push(await open(context, url))
  await Promise.all(pages.map((page, i) => addCard(page, `tab ${i}`)))
})

function nodeClient(url: string, sub: string, more: Partial<ClientOptions>): Client {
  const client = createClient({ url: `${url}/v1/socket`, token: sign({ sub }), ...more })
  onTestFinished(() => client.close())
  return client
}

it('a wrong token signs the client out, as on a WebSocket', async () => {
  const client = nodeClient(server.url, 'ann', { token: 'wrong', transports: ['poll'] })
  client.connect()
  await expect.poll(() => client.connection.getSnapshot().status).toBe('signed-out')
})

it.runIf(LONG).each(['stream', 'poll'] as const)(
  '%s loses nothing over three nodes and a faulty proxy',
  async (name) => {
    const postgres = await startPostgres()
    onTestFinished(() => postgres?.stop())
    const config = `${CHANNELS}
cluster: {engine: '${postgres?.url}'}
limits: {frames_per_second: 100000, frame_burst: 4096, queue_messages: 4096}`
    const nodes = await Promise.all([0, 1, 2].map((i) => DemoServer.start(`${config}\nname: node${i}`)))
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.stop()))))
    const random = generator(testSeed())
    const fault = () => (['lose request', 'lose response', 'repeat'] as const)[Math.floor(random() * 30)]
    const urls = nodes.map((node) => node.url)
    const ann = nodeClient(await proxy({ fault }, urls), 'ann', { transports: [name] })
    const room = ann.channel('room.1')
    const heard: unknown[] = []
    room.on('message', ({ data }) => heard.push(data))
    room.presence('here').subscribe(() => {})
    const numbers = Array.from({ length: 10_000 }, (_, i) => i)
    for (let i = 0; i < numbers.length; i += 100)
      await Promise.all(numbers.slice(i, i + 100).map((n) => room.publish(n)))
    await expect.poll(() => heard.length).toBe(numbers.length)
    expect(heard).toEqual(numbers)

    const before = ann.connection.getSnapshot()
    const owner = nodes.findIndex((_, i) => before.connection?.startsWith(`c-node${i}`))
    const roster = nodeClient(urls.at(owner - 1) as string, 'bob', {})
      .channel('room.1')
      .presence('here')
    const seen: boolean[] = []
    roster.subscribe(({ members }) => seen.push(members.some(({ id }) => id === 'ann')))
    await expect.poll(() => seen.at(-1)).toBe(true)
    await nodes[owner]?.stop()
    // A leave would come when the others have taken the node for dead.
    const metrics = async () => (await fetch(`${urls.at(owner - 1)}/metrics`)).text()
    await expect.poll(metrics, { timeout: 60_000, interval: 500 }).toContain('tidewire_cluster_nodes 2\n')
    await room.publish('back')
    expect(ann.connection.getSnapshot()).toMatchObject({ status: 'connected', session: before.session })
    expect(seen.slice(seen.indexOf(true))).not.toContain(false)
  },
)

// During an upgrade, a page can get the two files from different releases.
it.each([
  ['both are current', undefined],
  ['the client is that of the previous release', { url: /tidewire\.js$/, file: 'tidewire.js' }],
  ['the transports are those of the previous release', { url: /part=fallback$/, file: 'fallback.js' }],
])('lets the client at /tidewire.js load its HTTP transports from the server: %s', async (_, previous) => {
  const page = await (await newContext()).newPage()
  if (previous) {
    const path = `${import.meta.dirname}/../testdata/previous/served/${previous.file}`
    await page.route(previous.url, (route) => route.fulfill({ path }))
  }
  await page.goto(site.url)
  const url = await proxy({ upgrades: 'reject' })
  await page.evaluate(`import('${url}/tidewire.js').then(({ createClient }) => {
    window.client = createClient({ token: '${sign({ sub: 'ann' })}' })
    window.client.query('cards').subscribe(() => {})
  })`)
  await expect.poll(() => stateOf(page), { timeout: 60_000 }).toMatchObject({ status: 'connected' })
  expect((await stateOf(page)).transport).not.toBe('websocket')
})
