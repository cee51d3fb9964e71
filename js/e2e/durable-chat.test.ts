import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { type AddressInfo, connect, createServer as createTCPServer, type Socket } from 'node:net'
import { json } from 'node:stream/consumers'
import { generateId, streamText, toUIMessageStream, type UIMessage } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { type ClosedBy, createStream } from '../src/server/index.js'
import { LONG } from '../test/support/settings.js'
import { launch } from './browser.js'
import { bundle } from './fixture.js'
import type { Page } from './fixtures/ai-chat.js'
import { SECRET, sign } from './jwt.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'

declare const page: Page

const KEY = 'backend-key-0123456789abcdef'
let browser: Browser
let postgres: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let nodes: DemoServer[]
let balancer: Awaited<ReturnType<typeof startBalancer>>
let app: Server
/** The windows of two users, which all tests share because loading a page is costly. */
let windows: [Tab, Tab]
const urlOf = (server: { address(): unknown }) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`

/** Sends new connections to `target`, as a load balancer with one healthy node does. */
async function startBalancer(first: DemoServer) {
  const sockets = new Set<Socket>()
  const server = createTCPServer((near) => {
    const far = connect(Number(new URL(self.target.url).port), '127.0.0.1')
    for (const socket of [near, far]) {
      sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => {
        sockets.delete(socket)
        for (const end of [near, far]) end.end()
      })
    }
    near.pipe(far).pipe(near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const self = { url: urlOf(server), target: first, server, cut: () => [...sockets].map((socket) => socket.destroy()) }
  return self
}

/** A reply whose tokens the test releases. */
class Reply {
  text = ''
  aborted = false
  stream = ''
  closedBy: Promise<ClosedBy> | undefined
  #count = 0
  #controller!: ReadableStreamDefaultController
  readonly #tokens = new ReadableStream({
    start: (controller) => {
      this.#controller = controller
    },
  })
  readonly model = new MockLanguageModelV4({
    doStream: async ({ abortSignal }) => {
      abortSignal?.addEventListener('abort', () => {
        this.aborted = true
        this.#controller.error(abortSignal.reason)
      })
      return { stream: this.#tokens }
    },
  })

  constructor() {
    this.#controller.enqueue({ type: 'text-start', id: 't' })
  }

  async say(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const delta = ` token${this.#count++}${i % 10 ? '' : ' é\n'}`
      this.text += delta
      this.#controller.enqueue({ type: 'text-delta', id: 't', delta })
      if (i % 25 === 0) await new Promise((resolve) => setTimeout(resolve, 10))
    }
  }

  finish(): void {
    this.#controller.enqueue({ type: 'text-end', id: 't' })
    this.#controller.enqueue({
      type: 'finish',
      finishReason: { unified: 'stop' },
      usage: { inputTokens: {}, outputTokens: {} },
    })
    this.#controller.close()
  }
}
const replies = new Map<string, Reply>()

async function startReply({ id, messages }: { id: string; messages: UIMessage[] }): Promise<string> {
  const save = (message: unknown) =>
    postgres.sql(`INSERT INTO messages (chat_id, message) VALUES ('${id}', $json$${JSON.stringify(message)}$json$)`)
  save(messages.at(-1))
  const reply = replies.get(id) as Reply
  const lease = id === 'idle' || id === 'long'
  const out = await createStream(`reply.${id}.${crypto.randomUUID()}`, { url: balancer.url, key: KEY }, { lease })
  reply.stream = out.url
  postgres.sql(`UPDATE chats SET active_stream = '${out.name}' WHERE id = '${id}'`)
  const result = streamText({ model: reply.model, prompt: 'Count.', abortSignal: out.signal })
  reply.closedBy = out.pipe(
    toUIMessageStream({
      stream: result.stream,
      originalMessages: messages,
      generateMessageId: generateId,
      onEnd: ({ responseMessage }) => save(responseMessage),
    }),
  )
  reply.closedBy.catch(() => {})
  return out.url
}

beforeAll(async () => {
  postgres = (await startPostgres()) as typeof postgres
  postgres.sql(`CREATE TABLE chats (id text PRIMARY KEY, title text, active_stream text);
    CREATE TABLE messages (id serial PRIMARY KEY, chat_id text, message jsonb);
    CREATE TABLE members (chat_id text, user_id text, PRIMARY KEY (chat_id, user_id))`)
  const script = await bundle('ai-chat.ts')
  app = createServer(async (request, response) => {
    const [, chat] = /^\/api\/chat\/(\w+)\/stream/.exec(request.url ?? '') ?? []
    if (request.method === 'POST')
      response.end(JSON.stringify({ streamUrl: await startReply((await json(request)) as never) }))
    else if (chat) response.end(JSON.stringify({ streamUrl: replies.get(chat)?.stream }))
    else if (request.url === '/chat.js') response.setHeader('content-type', 'text/javascript').end(script)
    else
      response
        .setHeader('content-type', 'text/html')
        .end('<meta charset="utf-8"><div id="root"></div><script type="module" src="/chat.js"></script>')
  })
  await once(app.listen(0, '127.0.0.1'), 'listening')
  const config = `
database: ${postgres.url}
cluster: {engine: database}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: app, key: ${KEY}}]
allowed_origins: ['${urlOf(app)}']
entities:
  - {name: chat, from: chats, write: "TRUE", writable: [title], visible: id IN (SELECT chat_id FROM members WHERE user_id = $actor.id)}
  - {name: message, from: messages, visible: chat_id IN VISIBLE chat}
queries: [{name: chat, entity: chat, where: id = $id, include: {saved: {many: message, by: chat_id, order: id}}, guard: authenticated}]
mutations: [{name: rename, entity: chat, update: {title: $title}, guard: authenticated}]
durable_streams:
  - {pattern: 'reply.idle.{run}', guard: authenticated, write: true, lease: 2s}
  - {pattern: 'reply.{chat}.{run}', guard: authenticated, lease: 1h, row: {entity: chat, key: {id: chat}, write: 'TRUE', never_reused: true}}
`
  nodes = [await DemoServer.start(config), await DemoServer.start(config)]
  balancer = await startBalancer(nodes[0] as DemoServer)
  browser = await launch()
  windows = [await open('ann'), await open('bob')]
})
afterAll(async () => {
  await browser?.close()
  app?.close()
  balancer?.cut()
  balancer?.server.close()
  for (const node of nodes ?? []) await node.stop()
  await postgres?.stop()
})

const shows = (tab: Tab, id: string) => expect.poll(() => tab.textContent(`#${id}`))

async function open(sub: string): Promise<Tab> {
  const tab = await browser.newPage()
  await tab.goto(`${urlOf(app)}/?${new URLSearchParams({ token: sign({ sub }), server: balancer.url, app: '' })}`)
  return tab
}

/** Opens a new chat in both windows, and has the first ask a question. */
async function ask(chat: string): Promise<Reply> {
  postgres.sql(
    `INSERT INTO chats VALUES ('${chat}'); INSERT INTO members VALUES ('${chat}', 'ann'), ('${chat}', 'bob')`,
  )
  const reply = new Reply()
  replies.set(chat, reply)
  for (const tab of windows) {
    await tab.evaluate((chat) => page.show(chat), chat)
    await shows(tab, 'chat').toBe(chat)
  }
  await windows[0].evaluate(() => page.send('Count.'))
  await reply.say(20)
  if (chat !== 'idle') for (const tab of windows) await shows(tab, 'reply').toBe(reply.text)
  return reply
}

it('a stop on another device aborts a model that is silent', async () => {
  const reply = await ask('stopped')
  await windows[1].evaluate(() => page.stop('stopped'))
  expect(await reply.closedBy).toBe('client')
  expect(reply.aborted).toBe(true)
  for (const tab of windows) {
    await shows(tab, 'status').toBe('ready')
    await shows(tab, 'reply').toBe(reply.text)
  }
})

it("a removed member's read ends, and resumes with the membership", async () => {
  const reply = await ask('private')
  // No component subscribes to this stream anew when the chat's row returns.
  const name = 'reply.private.fixed'
  const fixed = await createStream(name, { url: balancer.url, key: KEY })
  await windows[1].evaluate((name) => void page.client.stream(name).subscribe(() => {}), name)
  const statusOf = (tab: Tab) =>
    expect.poll(() => tab.evaluate((name) => page.client.stream(name).getSnapshot().status, name))
  postgres.sql(`DELETE FROM members WHERE chat_id = 'private' AND user_id = 'bob'`)
  await reply.say(20)
  reply.finish()
  await shows(windows[0], 'reply').toBe(reply.text)
  await shows(windows[1], 'error').toContain('TOPIC_FORBIDDEN')
  await shows(windows[1], 'reply').toBe('')
  await shows(windows[1], 'chunks').toBe('0')
  await statusOf(windows[1]).toBe('refused')

  await fixed.close()
  postgres.sql(`INSERT INTO members VALUES ('private', 'bob')`)
  await statusOf(windows[1]).toBe('closed')
  await shows(windows[1], 'reply').toBe(reply.text)
})

it('each window shows the questions of the other, and a reply that ends at once', async () => {
  const first = await ask('shared')
  first.finish()
  await shows(windows[1], 'status').toBe('ready')
  const second = new Reply()
  replies.set('shared', second)
  await second.say(3)
  second.finish()
  await windows[1].evaluate(() => page.send('Again.'))
  for (const tab of windows) {
    await shows(tab, 'questions').toBe('Count.Again.')
    await shows(tab, 'reply').toBe(first.text + second.text)
  }
})

it('a writer that dies ends the reply with an error', async () => {
  const realFetch = fetch
  // Only the first request gets through, which creates the stream.
  let requests = 0
  vi.stubGlobal('fetch', (...call: Parameters<typeof fetch>) =>
    requests++ ? new Promise(() => {}) : realFetch(...call),
  )
  onTestFinished(() => void vi.unstubAllGlobals())
  const reply = await ask('idle')
  await shows(windows[0], 'error').toBe('The reply is incomplete: the writer of the stream fell silent.')
  // The writer also gives up a tick whose leader never answers.
  vi.unstubAllGlobals()
  await expect(reply.closedBy).rejects.toMatchObject({ code: 'STREAM_CLOSED', reason: 'idle' })
})

it('ten open streams do not block a mutation', async () => {
  const reply = await ask('many')
  const writers = await Promise.all(
    Array.from({ length: 10 }, (_, i) => createStream(`reply.many.${i}`, { url: balancer.url, key: KEY })),
  )
  await windows[0].evaluate(
    async (names) => {
      const live = (name: string) =>
        new Promise((resolve) => page.client.stream(name).subscribe(({ status }) => status === 'live' && resolve(0)))
      await Promise.all(names.map(live))
      await page.rename('many')
    },
    writers.map(({ name }) => name),
  )
  reply.finish()
  expect(await Promise.all([reply.closedBy, ...writers.map((writer) => writer.close())])).toEqual(
    Array(11).fill('writer'),
  )
})

it('two windows show the exact text after a reload, a cut connection and kill -9 of their node', async () => {
  const reply = await ask('long')
  const during = (fault: () => unknown) =>
    Promise.all([reply.say(LONG ? 400 : 60), new Promise((resolve) => setTimeout(resolve, 10)).then(fault)])
  await during(() => windows[0].reload())
  await during(() => balancer.cut())
  for (const tab of windows) await shows(tab, 'reply').toBe(reply.text)
  await during(() => {
    balancer.target = nodes[1] as DemoServer
    return nodes[0]?.stop('SIGKILL')
  })
  await reply.say(10)
  reply.finish()
  expect(await reply.closedBy).toBe('writer')
  for (const tab of windows) {
    await shows(tab, 'status').toBe('ready')
    expect(await tab.textContent('#reply')).toBe(reply.text)
    expect(await tab.textContent('#error')).toBe('')
  }
})
