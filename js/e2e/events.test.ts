import { createHmac } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { json } from 'express'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, inject, it } from 'vitest'
import { launch } from './browser.js'
import { startNginx } from './nginx.js'
import { DemoServer } from './server.js'
import { startSite } from './site.js'

/** What the page records: the data of each event, and the sources that it has opened. */
declare const seen: string[]
declare const sources: EventSource[]
declare function follow(path: string): void

const KEY = 'backend-key-0123456789'
const SECRET = 'a-secret-of-at-least-thirty-two-bytes'
const CHANNEL = '/v1/channels/news/events'
const LOG = '/v1/objects/job/log'
/** A browser is told to wait up to 12 s before each attempt. */
const PATIENT = { timeout: 60_000 }
let browser: Browser
let server: DemoServer
let site: Awaited<ReturnType<typeof startSite>>
let nginx: Awaited<ReturnType<typeof startNginx>>
let backendIsUp = true

beforeAll(async () => {
  browser = await launch()
  site = await startSite()
  site.app.post('/tidewire', json(), (req, res) => {
    if (!backendIsUp) return void res.sendStatus(500)
    const questions: { id: string }[] = req.body.ask
    res.json({ answers: questions.map(({ id }) => ({ id, actor: { id: 'ann' } })) })
  })
  server = await DemoServer.start(`
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: app, key: ${KEY}}]
app: {url: "${site.url}/tidewire", secret: the-app-secret-0123456789, ask: connect}
streams: {channels: "sqlite:${join(inject('folder'), 'events-channels.db')}", objects: memory}
timing: {drain_window: 100ms}
channels: [{pattern: news, guard: authenticated, write: true, history: {size: 100}}]
objects: [{pattern: job, guard: authenticated, write: true}]
`)
  nginx = await startNginx(server.url, site.url)
})
afterEach(() => Promise.all(browser.contexts().map((context) => context.close())))
afterAll(async () => {
  await browser?.close()
  nginx?.stop()
  await server?.stop()
  site?.stop()
})

async function post(path: string, body: string): Promise<void> {
  const response = await fetch(server.url + path, { method: 'POST', headers: { Authorization: `Bearer ${KEY}` }, body })
  expect(response.ok, await response.text()).toBe(true)
}

const publish = (data: string) => post('/v1/channels/news/messages', JSON.stringify({ data }))

async function openPage(): Promise<Page> {
  const page = await (await browser.newContext()).newPage()
  await page.context().addCookies([{ name: 'session', value: 'ann', url: nginx.url }])
  await page.goto(`${nginx.url}/app/`)
  await page.evaluate('window.seen = []; window.sources = []')
  return page
}

/** Opens a plain EventSource, which nothing reopens. */
function listen(page: Page, path: string): Promise<void> {
  return page.evaluate((url) => {
    const source = new EventSource(url)
    sources.push(source)
    for (const type of ['subscribed', 'message', 'closed']) source.addEventListener(type, ({ data }) => seen.push(data))
  }, path)
}

const count = (page: Page, text: string) =>
  page.evaluate((part) => seen.filter((data) => data.includes(part)).length, text)

it('an EventSource outlasts an outage of the session backend, and fetch still gets 503', async () => {
  const page = await openPage()
  backendIsUp = false
  await listen(page, CHANNEL)
  await listen(page, LOG)
  await expect.poll(() => count(page, 'SOCKET_AUTH_UNAVAILABLE')).toBeGreaterThanOrEqual(2)
  const status = await page.evaluate(
    async (url) => (await fetch(url, { headers: { Accept: 'text/event-stream' } })).status,
    CHANNEL,
  )
  expect(status).toBe(503)

  backendIsUp = true
  await post(LOG, JSON.stringify({ text: 'an entry' }))
  await expect.poll(() => count(page, '"subscribed"'), PATIENT).toBe(1)
  await expect.poll(() => count(page, 'an entry'), PATIENT).toBe(1)
})

// The new server must listen within the 5 s that a browser waits, which a busy machine may miss.
it.runIf(process.env.TIDEWIRE_TEST_LONG === '1')('a plain EventSource outlasts a restart', async () => {
  backendIsUp = true
  const page = await openPage()
  for (const path of [CHANNEL, CHANNEL, CHANNEL, LOG]) await listen(page, path)
  const states = () => page.evaluate(() => sources.map(({ readyState }) => readyState))
  await expect.poll(states).toEqual([1, 1, 1, 1])

  await server.stop('SIGTERM')
  // This is longer than a browser waits by default.
  await sleep(3200)
  await server.start()
  await publish('restarted')
  await post(LOG, JSON.stringify({ text: 'restarted' }))
  await expect.poll(() => count(page, 'restarted')).toBe(4)
})

/** Opens a stream again from its last position whenever the browser has given up on it. */
const FOLLOW = `function follow(path, since = '') {
  const url = new URL(path, location.href)
  url.searchParams.set('since', since)
  const source = new EventSource(url)
  for (const type of ['subscribed', 'message']) {
    source.addEventListener(type, (event) => {
      since = event.lastEventId || since
      seen.push(event.data)
    })
  }
  source.onerror = () => {
    if (source.readyState === EventSource.CLOSED) setTimeout(() => follow(path, since), 1000)
  }
}`

it('a stream that is reopened after a 502 misses no message', async () => {
  backendIsUp = true
  const page = await openPage()
  await page.addScriptTag({ content: FOLLOW })
  await page.evaluate((path) => follow(path), CHANNEL)
  await expect.poll(() => count(page, '"subscribed"')).toBe(1)
  await publish('before')
  await expect.poll(() => count(page, '"before"')).toBe(1)

  const badGateway = page.waitForResponse((response) => response.status() === 502)
  await server.stop('SIGTERM')
  await badGateway
  // The page stays away until the message is in the history.
  await page.context().setOffline(true)
  await server.start()
  await publish('meanwhile')
  await page.context().setOffline(false)
  await expect.poll(() => count(page, '"meanwhile"'), PATIENT).toBe(1)
  expect(await count(page, '"before"')).toBe(1)
})

it('a token of the greatest allowed size passes the documented proxy', async () => {
  const encode = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const claims = { sub: 'ann', exp: Math.floor(Date.now() / 1000) + 600, padding: 'x'.repeat(12_170) }
  const signed = `${encode({ alg: 'HS256' })}.${encode(claims)}`
  const token = `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`
  expect(16_384 - token.length).toBeLessThan(50)
  const page = await openPage()
  const outcome = await page.evaluate(
    (protocol) =>
      new Promise((resolve) => {
        const socket = new WebSocket(`ws://${location.host}/v1/socket`, ['tidewire.1', protocol])
        socket.onopen = socket.onerror = ({ type }) => resolve(type)
      }),
    `tidewire.token.${token}`,
  )
  expect(outcome).toBe('open')
})
