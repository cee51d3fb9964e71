// Runs the components of the guides as they are printed, in Chromium and against the real server.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import * as ai from 'ai'
import type { Browser, Response } from 'playwright-core'
import postgres from 'postgres'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { defineEntity } from '../src/index.js'
import * as library from '../src/integrations/ai/index.js'
import { type BackendWithDocuments, createBackend, toNodeHandler } from '../src/server/index.js'
import { LONG } from '../test/support/settings.js'
import { launch, troubles } from './browser.js'
import { bundleSamples, FRAMEWORKS, type FrameworkName, samplesOf } from './frameworks.js'
import { SECRET, sign } from './jwt.js'
import { startProvider } from './mock-provider.js'
import { startPostgres } from './postgres.js'
import { joinConfigs, runPrinted } from './printed.js'
import { Proxy as Network } from './proxy.js'
import { DemoServer } from './server.js'
import { documented } from './site.js'

const guide = (page: string, text: string) => documented(`guides/${page}.md`, text)

const KEY = 'backend-key-0123456789abcdef'
const TABLES = `CREATE TABLE cards (id int PRIMARY KEY, org text, board_id int, title text, position int,
    archived boolean DEFAULT false, locked boolean DEFAULT false);
  CREATE TABLE posts AS SELECT id, id::text title, id created, -id score FROM generate_series(1, 6) id;
  ALTER TABLE posts ADD PRIMARY KEY (id);
  CREATE TABLE pages (id bigint PRIMARY KEY, locked boolean DEFAULT false);
  ${guide('documents', 'CREATE TABLE')} ${guide('ai-chat', 'CREATE TABLE')}`
const CONFIG = joinConfigs(
  guide('live-queries', 'NOT archived').replace(/^database.*\n/, ''),
  guide('pagination', 'name: feed').replace('size: 50, max: 1600', 'size: 4, max: 4'),
  guide('channels', 'channels:'),
  'durable_streams:\n  - {pattern: "reply.{run}", guard: authenticated, row: {entity: page, key: {id: run}, write: "TRUE"}}',
  guide('ai-chat', 'entities:'),
  `entities:
  - {name: card, from: cards, visible: org = $actor.org, write: NOT locked, writable: [title]}
  - {name: page, from: pages, visible: "TRUE"}
mutations:
  - {name: renameCard, entity: card, update: {title: $title}, guard: authenticated}
documents:
  - {pattern: "page.{id}", guard: authenticated, row: {entity: page, write: NOT locked}, updates: page_updates}`,
)

const cleanups: (() => unknown)[] = []
let browser: Browser
let network: Network
let backend: BackendWithDocuments<Y.Doc>
let sql: postgres.Sql
let site: string
/** The script of the framework that is being tested. */
let script: string

beforeAll(async () => {
  const database = await startPostgres()
  cleanups.push(() => database?.stop())
  database?.sql(TABLES)
  const provider = await startProvider()
  const app = createServer((request, response) => {
    if (request.method === 'POST') void toNodeHandler(POST)(request, response)
    else if (request.url === '/page.js') response.setHeader('content-type', 'text/javascript').end(script)
    else
      response
        .setHeader('content-type', 'text/html')
        .end('<!doctype html><body><script type="module" src="/page.js"></script>')
  })
  cleanups.push(() => [app, provider.server].map((http) => http.close()))
  await once(app.listen(0, '127.0.0.1'), 'listening')
  site = `http://127.0.0.1:${(app.address() as AddressInfo).port}`
  const server = await DemoServer.start(`${CONFIG}
database: ${database?.url}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: app, key: ${KEY}}]
allowed_origins: ['${site}']`)
  cleanups.push(() => server.stop())
  network = await Network.start(server.url)
  cleanups.push(() => network.stop())
  backend = createBackend({ url: server.url, key: KEY, yjs: Y })

  const given = { process: { env: { DATABASE_URL: database?.url, TIDEWIRE_URL: server.url, TIDEWIRE_KEY: KEY } } }
  const modules = { ai, postgres: { default: postgres }, 'tidewire/ai': library }
  const stored = await runPrinted(guide('ai-chat', 'sqlStorage'), { given, modules })
  sql = stored.sql
  cleanups.push(() => sql.end({ timeout: 0 }))
  const tools = { locate: { inputSchema: ai.jsonSchema({ type: 'object' }) } }
  const { memberOf } = await runPrinted(guide('ai-chat', 'tw.can'), {
    given,
    modules: { './chat-app.js': { actorOf: () => ({ id: 'ann' }), chatRecord: defineEntity('chat') } },
  })
  const application = { memberOf, model: provider.model, storage: stored.storage, tools }
  const { POST }: { POST: library.ChatHandler } = await runPrinted(guide('ai-chat', 'createChatHandler'), {
    given,
    modules: { ...modules, './chat-app.js': application },
  })
  browser = await launch()
  cleanups.push(() => browser.close())
})
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup()
})

let lastId = 0

/** Returns a new id, which has a board with one card, a page and a chat. */
async function createRows(): Promise<number> {
  lastId += 1
  const id = lastId
  await sql.unsafe(`INSERT INTO cards VALUES (${id}, 'acme', ${id}, 'Card ${id}'); INSERT INTO pages VALUES (${id});
    INSERT INTO chats (id) VALUES ('${id}'); INSERT INTO chat_members VALUES ('${id}', 'ann')`)
  return id
}

async function open() {
  const page = await browser.newPage()
  const errors = troubles(page)
  onTestFinished(async () => {
    await page.close()
    expect(errors).toEqual([])
  })
  const parameters = { url: `${network.url}/v1/socket`, token: sign({ sub: 'ann', org: 'acme' }) }
  await page.goto(`${site}/?${new URLSearchParams(parameters)}`)
  return {
    page,
    async render(name: string, props: object = {}) {
      await page.waitForFunction('!!window.render')
      await page.evaluate(`render('${name}', ${JSON.stringify(props)})`)
    },
    shows: (selector: string) => expect.poll(async () => (await page.locator(selector).allInnerTexts()).join()),
    press: (name: string) => page.getByRole('button', { name }).click(),
  }
}

const frameworks = Object.keys(FRAMEWORKS) as FrameworkName[]

it.each(frameworks)('every sample exists for %s', (framework) => {
  expect(() => samplesOf(framework)).not.toThrow()
})

// Building and loading all five frameworks takes too long for the gate.
describe.each<FrameworkName>(LONG ? frameworks : ['Vue'])('in %s', (framework) => {
  beforeAll(async () => {
    script = await bundleSamples(framework, samplesOf(framework))
  })

  it('a list follows its input and the database, and a feed has pages', async () => {
    const { render, shows, press } = await open()
    for (const id of [await createRows(), await createRows()]) {
      await render('Cards', { id })
      await shows('ul.live li').toBe(`Card ${id}`)
      await sql`UPDATE cards SET title = 'Changed' WHERE id = ${id}`
      await shows('li').toBe('Changed')
    }
    await render('Cards', { id: 'no number' })
    await shows('[role=alert]').toContain('INPUT_INVALID')

    await render('Feed')
    await shows('#Feed > *').toBe('1,2,3,4,More')
    await press('More')
    await shows('#Feed > *').toBe('Earlier,3,4,5,6')
    await press('Earlier')
    await shows('#Feed > *').toContain('2,3,4')
  })

  it('a write waits offline, and after a rejection is discarded or retried', async () => {
    const { render, shows, press } = await open()
    const id = await createRows()
    await render('Board', { id })
    await render('Title', { id })
    await render('SyncStatus')
    await shows('h1').toBe(`Card ${id}`)
    onTestFinished(() => network.lighten())
    network.darken()
    network.cut()
    await press('Card')
    await shows('#Board, h1.saving, #SyncStatus').toBe('New,New,Unsaved changes: 1')
    await sql`UPDATE cards SET locked = true WHERE id = ${id}`
    network.lighten()
    network.cut()
    await press('Discard')
    await shows('h1:not(.saving), #SyncStatus p').toBe(`Card ${id}`)

    await press('Card')
    await shows('#SyncStatus').toContain('may not be changed')
    await sql`UPDATE cards SET locked = false WHERE id = ${id}`
    await press('Retry')
    await expect.poll(async () => (await sql`SELECT title FROM cards WHERE id = ${id}`)[0]?.title).toBe('New')
    await shows('h1:not(.saving), #SyncStatus p').toBe('New')
  })

  it('a room has its history, its members and its events', async () => {
    const { page, render, shows, press } = await open()
    await backend.publish(`chat.${framework}`, { text: 'earlier' })
    await render('Room', { room: framework })
    await shows('p').toBe('earlier')
    await press('Greet all 1')
    await shows('p').toBe('earlier,hello')
    await expect.poll(() => page.title()).toBe('chime')
  })

  it('a reply is stopped or interrupted, and a chat runs a client tool', async () => {
    const { page, render, shows, press } = await open()
    async function begin() {
      const out = await backend.createStream(`reply.${await createRows()}`)
      await out.write(out.name)
      await render('Reply', { name: out.name })
      await shows('#Reply').toContain(out.name)
      return out
    }
    const stopped = await begin()
    await press('Stop')
    await expect.poll(() => stopped.signal.aborted).toBe(true)
    await shows('#Reply').toBe(stopped.name)
    const failed = await begin()
    await failed.fail()
    await shows('#Reply').toBe(`${failed.name} (interrupted)`)

    await render('Chat', { id: String(await createRows()) })
    await press('Ask')
    await shows('#Chat p').toMatch(/^call locate\|Request.*\|Oslo\|Request.*blocks\.$/)
    await render('Chat', { id: String(await createRows()) })
    await shows('#Chat p').toBe('')
    await sql`DELETE FROM chat_members`
    const isQuestion = (response: Response) => response.request().postDataJSON()?.chat === String(lastId)
    const [response] = await Promise.all([page.waitForResponse(isQuestion), press('Ask')])
    expect(response.status()).toBe(403)
  })

  it('an editor keeps the focus through saves and a reconnect, and follows its rule', async () => {
    const { page, render, shows } = await open()
    for (const id of [await createRows(), await createRows()]) {
      const stored = async () => (await backend.document(`page.${id}`).read()).getXmlFragment('default').toString()
      await render('Page', { id })
      await shows('output').toBe('saved')
      await page.locator('.tiptap[contenteditable=true]').click()
      await page.keyboard.type('a')
      network.cut()
      await page.keyboard.type('b')
      await expect.poll(stored).toBe('<paragraph>ab</paragraph>')
      await page.keyboard.type('c')
      await expect.poll(stored).toBe('<paragraph>abc</paragraph>')
      await sql`UPDATE pages SET locked = true WHERE id = ${id}`
      await shows('output, .tiptap[contenteditable=false]').toBe('read-only,abc')
      await sql`DELETE FROM pages WHERE id = ${id}`
      await shows('#Page').toBe('denied')
    }
  })
})

describe('in React only', () => {
  beforeAll(async () => {
    const Resuming = `import { useResumingChat } from './hook'
      export function Resuming() {
        const { messages, sendMessage, stop } = useResumingChat('mine')
        return <><p>{describe(messages)}</p><button onClick={() => sendMessage({ text: 'Why?' })}>Ask</button>
          <button onClick={stop}>Stop</button></>
      }`
    const readme = (text: string) => documented('../js/README.md', text)
    const token = sign({ sub: 'ann' })
    const modules = {
      './hook': guide('ai-replies', 'useResumingChat'),
      './tidewire': readme('createClient').replace(
        "url: 'http://localhost:8080",
        `token: '${token}', url: '${network.url}`,
      ),
    }
    script = await bundleSamples('React', { Resuming, Readme: readme('function Chat') }, modules)
  })

  it("the SDK's useChat resumes a reply after a reload, and stops it", async () => {
    const { page, render, shows, press } = await open()
    const out = await backend.createStream(`reply.${await createRows()}`)
    let asked = false
    await page.route(/\/api\/chat/, (route) => {
      asked ||= route.request().method() === 'POST'
      return route.fulfill(asked ? { json: { streamUrl: out.url } } : { status: 204 })
    })
    await Promise.all([page.waitForResponse(/mine\/stream/), render('Resuming')])
    await press('Ask')
    await out.write({ type: 'text-start', id: 't' })
    await out.write({ type: 'text-delta', id: 't', delta: 'Be' })
    await shows('p').toBe('Why?|Be')
    await page.reload()
    await render('Resuming')
    await out.write({ type: 'text-delta', id: 't', delta: 'cause' })
    await shows('p').toBe('Because')
    await press('Stop')
    await expect.poll(() => out.signal.aborted).toBe(true)
  })

  it("the chat of the package's README sends a message", async () => {
    const { page, render, shows } = await open()
    await render('Readme', { room: 'readme', name: 'Ann' })
    await page.locator('input').fill('Hi')
    await page.keyboard.press('Enter')
    await shows('p, li.sent').toBe('Here: Ann,Hi')
  })
})
