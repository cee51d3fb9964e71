import { execFileSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { json, type Router } from 'express'
import session from 'express-session'
import type { Browser, BrowserContext } from 'playwright-core'
import { Webhook } from 'standardwebhooks'
import { afterAll, afterEach, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import * as library from '../src/server/index.js'
import { allowSlowWorker, launch } from './browser.js'
import { startNginx } from './nginx.js'
import { DemoServer } from './server.js'
import { documented, type Package, startSite } from './site.js'

declare const tw: Package

const SECRET = `whsec_${btoa('the-secret-that-the-backend-has')}`
const KEY = 'backend-key-0123456789'
const database = join(inject('folder'), 'sessions.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 20000', database, text]).toString().trim()
let browser: Browser
let server: DemoServer
let site: Awaited<ReturnType<typeof startSite>>
let nginx: Awaited<ReturnType<typeof startNginx>>

function documentedEndpoint(): Router {
  const { code } = transformSync(documented('guides/sessions.md', 'express.Router'), { loader: 'ts', format: 'cjs' })
  const module = { exports: {} as { tidewire(secret: string): Router } }
  const load = (name: string) => (name === 'tidewire/server' ? library : createRequire(import.meta.url)(name))
  new Function('module', 'require', code)(module, load)
  return module.exports.tidewire(SECRET)
}

beforeAll(async () => {
  sql('CREATE TABLE notes (id INTEGER PRIMARY KEY, org TEXT, author TEXT)')
  browser = await launch()
  site = await startSite()
  site.app.use(session({ secret: 'cookie-secret', resave: false, saveUninitialized: false }), documentedEndpoint())
  site.app.post('/login/:id/:org', (req, res) => {
    req.session.regenerate(() =>
      res.json(Object.assign(req.session, { user: { id: +req.params.id, org: req.params.org } })),
    )
  })
  site.app.post('/move/:id/:org', (req, res) => void res.json(Object.assign(req.session, { user: req.params })))
  site.app.post('/logout', (req, res) => void req.session.destroy(() => res.end()))
  server = await DemoServer.start(`
database: sqlite:${database}
allowed_origins: ${site.url}
backend_keys: [{name: app, key: ${KEY}}]
app: {url: "${site.url}/tidewire", secret: the-next-secret-0123456789, previous_secret: "${SECRET}", ask: connect, timeout: 25s}
channels: [{pattern: "room.{room}", guard: app, publish: app}]
entities: [{name: note, from: notes, visible: org = $actor.org}]
queries: [{name: notes, entity: note, guard: authenticated}]
mutations: [{name: add, entity: note, insert: {org: $actor.org, author: $actor.id}, guard: authenticated}]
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

async function login(user: string, context?: BrowserContext): Promise<BrowserContext> {
  const device = context ?? (await browser.newContext())
  await device.request.post(`${site.url}/login/${user}`)
  return device
}

async function open(context: BrowserContext, mode = 'plain', base = nginx.url) {
  const tab = await context.newPage()
  await allowSlowWorker(tab)
  await tab.goto(mode === 'cross-origin' ? site.url : `${nginx.url}/app/`)
  const client = await tab.evaluateHandle(
    ({ url, mode }) => {
      const local = mode === 'local' ? tw.local() : undefined
      const client = tw.createClient({ url, cookies: true, local, tabs: mode === 'share' ? 'share' : 'alone' })
      client.connect()
      return client
    },
    { url: `${base}/v1/socket`, mode },
  )
  const state = () => client.evaluate((client) => client.connection.getSnapshot())
  await expect.poll(async () => (await state()).status).toMatch(/^(connected|signed-out)$/)
  return { client, state }
}

it.each(['plain', 'local', 'cross-origin'])(
  'an Express session serves channels, queries and mutations: %s',
  async (mode) => {
    const { client } = await open(await login(`1/${mode}`), mode)
    const results = await client.evaluate(async (client, org) => {
      const room = client.channel(`room.${org}`)
      const heard = new Promise((resolve) => room.on('message', ({ data }) => resolve(data)))
      await new Promise((resolve) => room.state.subscribe(({ status }) => status === 'live' && resolve(0)))
      await room.publish(' trimmed ')
      await client.mutate(tw.defineMutation('add')({})).accepted
      const rejected = [room.publish(7), client.channel('room.other').publish('a')]
      return Promise.all([heard, ...rejected.map((one) => one.catch(({ code, reason }) => `${code} ${reason}`))])
    }, mode)
    expect(results).toEqual(['trimmed', 'PUBLISH_REFUSED NOT_ALLOWED', 'TOPIC_FORBIDDEN NOT_ALLOWED'])
    await expect
      .poll(() => client.evaluate((client) => client.read('notes')))
      .toMatchObject([{ org: mode, author: '1' }])
  },
)

it('a logout ends only that session', async () => {
  const [laptop, phone] = [await login('2/a'), await login('2/a')]
  const [left, stays] = [await open(laptop), await open(phone)]
  const before = await stays.state()
  await laptop.request.post(`${site.url}/logout`)
  await fetch(`${server.url}/v1/actors/2/reauthorize`, { method: 'POST', headers: { Authorization: `Bearer ${KEY}` } })
  await expect.poll(left.state).toMatchObject({ status: 'signed-out' })
  expect(await (await open(laptop)).state()).toMatchObject({ status: 'signed-out' })
  expect(await stays.state()).toEqual(before)
})

it("a page's write is not applied as the user who logged in elsewhere", async () => {
  const context = await login('3/switch')
  const { client, state } = await open(context)
  await login('4/switch', context)
  await expect(client.evaluate((client) => client.mutate(tw.defineMutation('add')({})).accepted)).rejects.toThrow()
  await expect.poll(state).toMatchObject({ user: '4' })
  expect(sql("SELECT count(*) FROM notes WHERE org = 'switch'")).toBe('0')
})

it.each([
  [12, 13, false, '', ['IDENTITY_CHANGED']],
  [14, 15, true, '', []],
  [16, 16, true, '16', []],
])(
  'user %d returns after an offline write of user %d, with the option user: %s',
  async (owner, writer, declares, authors, codes) => {
    const org = `shared-${owner}`
    const context = await browser.newContext()
    async function visit(user: number, isDown: boolean) {
      await login(`${user}/${org}`, context)
      const tab = await context.newPage()
      if (isDown) {
        await tab.route('**/v1/**', (route) => route.abort())
        await tab.routeWebSocket('**/v1/**', (socket) => socket.close())
      }
      await tab.goto(`${nginx.url}/app/`)
      const client = await tab.evaluateHandle(
        (user) => tw.createClient({ url: '/v1/socket', cookies: true, local: tw.local({ user }) }),
        declares ? `${user}` : undefined,
      )
      await client.evaluate((client) => client.connect())
      if (isDown) await client.evaluate((client) => void client.mutate(tw.defineMutation('add')({})))
      else await client.evaluate((client) => client.read('notes'))
      const outbox = () => client.evaluate((client) => tw.local.outbox(client).getSnapshot())
      await expect.poll(outbox).toMatchObject({ durable: true, pending: isDown ? [{}] : [] })
      return { tab, outbox }
    }
    await (await visit(owner, false)).tab.goto('about:blank')
    await (await visit(writer, true)).tab.goto('about:blank')
    const { outbox } = await visit(owner, false)
    await expect.poll(async () => (await outbox()).failed.map(({ error }) => error.code)).toEqual(codes)
    await expect.poll(() => sql(`SELECT author FROM notes WHERE org = '${org}'`)).toBe(authors)
  },
)

it("tabs share a connection only while the cookie is the same user's", async () => {
  const context = await login('5/a')
  const [first, second] = [await (await open(context, 'share')).state(), await (await open(context, 'share')).state()]
  expect(second).toMatchObject({ tabs: 'shared', connection: first.connection })
  await login('6/a', context)
  expect(await (await open(context, 'share')).state()).toMatchObject({ user: '6' })
})

it('an open page follows its session to another tenant', async () => {
  sql("INSERT INTO notes (org, author) VALUES ('new', 'seed')")
  const context = await login('8/old')
  const { client } = await open(context)
  await context.request.post(`${site.url}/move/8/new`)
  await fetch(`${server.url}/v1/actors/8/reauthorize`, { method: 'POST', headers: { Authorization: `Bearer ${KEY}` } })
  await expect.poll(() => client.evaluate((client) => client.read('notes'))).toMatchObject([{ author: 'seed' }])
  await client.evaluate((client) => client.mutate(tw.defineMutation('add')({})).accepted)
  expect(sql("SELECT org FROM notes WHERE author = '8'")).toBe('new')
})

it.each([
  ['plain', 10],
  ['share', 11],
])('signIn, a new page and signOut get the session as it is now, not the cached one: %s', async (mode, user) => {
  const [first, second, third] = ['first', 'second', 'third'].map((org) => `${mode}-${org}`)
  sql(`INSERT INTO notes (org, author) VALUES ('${second}', 'seed'), ('${third}', 'seed')`)
  const context = await login(`${user}/${first}`)
  const { client } = await open(context, mode)
  await open(context, mode) // it keeps a shared connection open

  await context.request.post(`${site.url}/move/${user}/${second}`)
  await client.evaluate((client) => client.signIn())
  await expect.poll(() => client.evaluate((client) => client.read('notes'))).toMatchObject([{ org: second }])
  await client.evaluate((client) => client.mutate(tw.defineMutation('add')({})).accepted)
  expect(sql(`SELECT org FROM notes WHERE author = '${user}'`)).toBe(second)

  await context.request.post(`${site.url}/move/${user}/${third}`)
  const page = await open(context, mode)
  expect(await page.client.evaluate((client) => client.read('notes'))).toMatchObject([{ org: third }])

  await context.request.post(`${site.url}/logout`)
  await page.client.evaluate((client) => client.signOut())
  const write = async () => {
    const headers = { 'Idempotency-Key': crypto.randomUUID(), Origin: site.url }
    return (await context.request.post(`${nginx.url}/v1/mutations/add`, { data: {}, headers })).status()
  }
  await expect.poll(write).toBe(401)
})

it('each tab gets the current state of a channel', async () => {
  let data = 0
  site.app.post('/state', json(), (req, res) => {
    res.json({ answers: req.body.ask.map(({ id }: { id: string }) => ({ id, actor: { id: 9 }, data })) })
  })
  const own = await DemoServer.start(`
allowed_origins: ${nginx.url}
app: {url: "${site.url}/state", secret: "${SECRET}", ask: connect, timeout: 25s}
channels: [{pattern: a, guard: public, write: true, state: app, history: {size: 10}}]
`)
  onTestFinished(() => own.stop())
  const context = await login('9/a')
  for (const mode of ['plain', 'share', 'share']) {
    data++
    const { client, state } = await open(context, mode, own.url)
    await client.evaluate((client) => void client.channel('a').on('message', () => {}))
    await expect
      .poll(() => client.evaluate((client) => client.channel('a').state.getSnapshot()))
      .toEqual({ status: 'live', data })
    expect(await state()).toMatchObject({ data })
  }
})

it('a cookie counts only from allowed origins', async () => {
  const { request } = await login('7/a')
  const post = async (more: object) => {
    const headers = { 'Idempotency-Key': crypto.randomUUID(), ...more }
    return (await request.post(`${nginx.url}/v1/mutations/add`, { data: {}, headers })).status()
  }
  expect(await post({ Origin: site.url })).toBe(200)
  expect(await post({ Origin: 'https://other.example' })).toBe(403)
  expect(await post({ 'Sec-Fetch-Site': 'cross-site' })).toBe(401)
})

it.each([
  [SECRET, 0, 200],
  [SECRET, 360, 401],
  [btoa('another-secret-0123456789'), 0, 401],
])('the documented endpoint checks the signature and its age (%#)', async (secret, age, status) => {
  const [body, time] = ['{"ask":[]}', Math.floor(Date.now() / 1000) - age]
  const signature = new Webhook(secret).sign('1', new Date(time * 1000), body)
  const headers = { 'webhook-id': '1', 'webhook-timestamp': `${time}`, 'webhook-signature': signature }
  expect((await fetch(`${site.url}/tidewire`, { method: 'POST', body, headers })).status).toBe(status)
})
