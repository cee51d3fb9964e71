// Runs the code of docs/guides/ai-chat.md as it is printed.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { Chat as SdkChat } from '@ai-sdk/react'
import * as ai from 'ai'
import { build, transform } from 'esbuild'
import type { Browser, Page as Tab } from 'playwright-core'
import postgres from 'postgres'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { createClient } from '../src/index.js'
import * as library from '../src/integrations/ai/index.js'
import { createStream } from '../src/server/index.js'
import { LONG } from '../test/support/settings.js'
import { allowSlowWorker, launch } from './browser.js'
import type { Page } from './fixtures/chat-app.js'
import { SECRET, sign } from './jwt.js'
import { startProvider } from './mock-provider.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'

declare const page: Page

const KEY = 'backend-key-0123456789abcdef'
const guide = readFileSync(new URL('../../docs/guides/ai-chat.md', import.meta.url), 'utf8')
const [schema = '', config = '', storageCode = '', endpointCode = '', pageCode = ''] = [
  ...guide.matchAll(/^```\w+\n(.*?)^```$/gms),
].map(([, code]) => code)

let browser: Browser
let database: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let provider: Awaited<ReturnType<typeof startProvider>>
let server: DemoServer
let app: Server
let sql: postgres.Sql
let storage: library.ChatStorage
let POST: library.ChatHandler
const appUrl = () => `http://127.0.0.1:${(app.address() as AddressInfo).port}`

/** The tools that have run, and what ends each call of `wait`. */
let ran: string[]
let waiting: ((output: string) => void)[]
const inputSchema = ai.jsonSchema<{ city: string }>({ type: 'object', properties: { city: { type: 'string' } } })
const tools = {
  weather: ai.tool({ inputSchema, execute: async ({ city }) => `Rain in ${city}` }),
  photo: ai.tool({ inputSchema, execute: async () => 'x'.repeat(1_100_000) }),
  pay: ai.tool({ inputSchema, needsApproval: true, execute: async () => ran.push('pay') && 'Paid' }),
  locate: ai.tool({ inputSchema, outputSchema: ai.jsonSchema<string>({ type: 'string' }) }),
  wait: ai.tool({
    inputSchema,
    execute: (_, { abortSignal }) =>
      new Promise<string>((resolve, reject) => {
        waiting.push(resolve)
        abortSignal?.addEventListener('abort', () => reject(abortSignal.reason))
      }),
  }),
}

async function run<Exports>(code: string, modules: Record<string, unknown>): Promise<Exports> {
  const module = { exports: {} }
  const { code: script } = await transform(code, { loader: 'ts', format: 'cjs' })
  new Function('module', 'require', script)(module, (name: string) => modules[name])
  return module.exports as Exports
}

async function memberOf(request: Request, chat: string): Promise<string | undefined> {
  const user = request.headers.get('cookie') ?? ''
  return (await sql`SELECT user_id FROM chat_members WHERE chat = ${chat} AND 'user=' || user_id = ${user}`)[0]?.user_id
}

beforeAll(async () => {
  database = (await startPostgres()) as typeof database
  database.sql(schema)
  provider = await startProvider()
  const relay = readFileSync(new URL('../dist/relay.js', import.meta.url))
  const { outputFiles } = await build({
    stdin: {
      contents: `${pageCode}\nimport { mount } from './chat-app.js'\nmount(Chat)`,
      loader: 'tsx',
      resolveDir: fileURLToPath(new URL('fixtures', import.meta.url)),
    },
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    write: false,
    define: { 'process.env.NODE_ENV': '"production"' },
    tsconfigRaw: {}, // The package is imported by what it publishes.
  })
  app = createServer(async (request, response) => {
    const { url = '', method, headers } = request
    if (method === 'POST') {
      const answer = await POST(
        new Request(appUrl() + url, { method, headers: headers as never, body: await text(request) }),
      )
      response.writeHead(answer.status).end(await answer.text())
    } else if (url.endsWith('.js'))
      response.setHeader('content-type', 'text/javascript').end(url === '/chat.js' ? outputFiles[0]?.text : relay)
    else response.setHeader('content-type', 'text/html').end('<body><script type="module" src="/chat.js"></script>')
  })
  await once(app.listen(0, '127.0.0.1'), 'listening')
  server = await DemoServer.start(`
database: ${database.url}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: app, key: ${KEY}}]
allowed_origins: ['${appUrl()}']
${config.replace('durable_streams:', "durable_streams:\n  - {pattern: 'reply.dead.*', guard: authenticated, idle: 100ms}")}    lease: 1h`)
  for (const [name, value] of Object.entries({
    DATABASE_URL: database.url,
    TIDEWIRE_URL: server.url,
    TIDEWIRE_KEY: KEY,
  }))
    vi.stubEnv(name, value)
  ;({ sql, storage } = await run<{ sql: typeof sql; storage: typeof storage }>(storageCode, {
    postgres,
    'tidewire/ai': library,
  }))
  const application = { after: () => {}, memberOf, model: provider.model, storage, tools }
  ;({ POST } = await run<{ POST: typeof POST }>(endpointCode, {
    ai,
    'tidewire/ai': library,
    './chat-app.js': application,
  }))
  browser = await launch()
})
beforeEach(() => {
  ran = []
  waiting = []
  provider.prompts.length = 0
})
afterAll(async () => {
  vi.unstubAllEnvs()
  await browser?.close()
  for (const http of [app, provider?.server]) http?.close()
  await sql?.end({ timeout: 0 })
  await server?.stop()
  await database?.stop()
})

async function create(chat: string): Promise<void> {
  await sql`INSERT INTO chats (id) VALUES (${chat})`
  await sql`INSERT INTO chat_members VALUES (${chat}, 'ann'), (${chat}, 'bob')`
}

/** Opens tabs of a user, which share a connection if there are several. */
async function open(chat: string, user: string, count = 1): Promise<[Tab, ...Tab[]]> {
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  await allowSlowWorker(context)
  await context.addCookies([{ name: 'user', value: user, url: appUrl() }])
  await context.exposeFunction('locate', () => ran.push(`locate by ${user}`) && 'At home')
  const parameters = { chat, token: sign({ sub: user }), server: server.url, tabs: count > 1 ? 'share' : 'alone' }
  const tabs: Tab[] = []
  for (let i = 0; i < count; i++) {
    const tab = await context.newPage()
    await tab.goto(`${appUrl()}/?${new URLSearchParams(parameters)}`)
    await expect.poll(() => tab.evaluate(() => page.chat.status)).toMatch(/ready|streaming/)
    tabs.push(tab)
  }
  return tabs as [Tab]
}

const messagesOf = (tab: Tab) => tab.evaluate(() => page.chat.messages ?? [])
const statusesOf = (tab: Tab) =>
  expect.poll(() => tab.evaluate(() => page.chat.messages?.map(({ status }) => status).join()))
const ask = (tab: Tab, text: string) => tab.evaluate((text) => page.chat.sendMessage({ text }), text)

/** Leaves out the ids that are random. */
const comparable = (messages: readonly ai.UIMessage[]) =>
  JSON.parse(
    JSON.stringify(
      messages.map(({ role, parts }) => ({ role, parts })),
      (key, value) => (key === 'id' ? undefined : value),
    ),
  )

function approvalOf(messages: readonly ai.UIMessage[]): string {
  const calls = messages.at(-1)?.parts.filter(ai.isToolUIPart) ?? []
  return calls.find(({ state }) => state === 'approval-requested')?.approval?.id ?? ''
}

type Actions = Pick<library.ChatActions, 'sendMessage' | 'regenerate' | 'addToolApprovalResponse'>
type Step = (messages: readonly ai.UIMessage[]) => [keyof Actions, object]

const SCRIPT: Step[] = [
  () => ['sendMessage', { text: 'call weather locate pay' }],
  (messages) => ['addToolApprovalResponse', { id: approvalOf(messages), approved: true }],
  () => ['sendMessage', { text: 'call pay' }],
  (messages) => ['addToolApprovalResponse', { id: approvalOf(messages), approved: false, reason: 'Too much' }],
  () => ['regenerate', {}],
  (messages) => ['sendMessage', { text: 'call locate', messageId: messages[0]?.id }],
]

/** Returns the messages after each step of the script, with the SDK's own chat and transport. */
async function referenceMessages(): Promise<unknown[]> {
  const fetch = async (_: unknown, request?: RequestInit) => {
    const { messages } = JSON.parse(request?.body as string)
    const prompt = await ai.convertToModelMessages(messages)
    const { stream } = ai.streamText({ model: provider.model, tools, prompt, stopWhen: ai.isStepCount(10) })
    return ai.createUIMessageStreamResponse({ stream: ai.toUIMessageStream({ stream }) })
  }
  const chat = new SdkChat({ transport: new ai.DefaultChatTransport({ fetch }) })
  const results = []
  for (const step of SCRIPT) {
    const [action, argument] = step(chat.messages)
    await chat[action](argument as never)
    if (action === 'addToolApprovalResponse') await chat.sendMessage()
    const call = chat.lastMessage?.parts.filter(ai.isToolUIPart).find(({ state }) => state === 'input-available')
    if (call) {
      await chat.addToolOutput({ tool: 'locate', toolCallId: call.toolCallId, output: 'At home' })
      await chat.sendMessage()
    }
    expect(chat.error).toBeUndefined()
    results.push(comparable(chat.messages))
  }
  return results
}

it('has at most 26 lines beside its storage', () => {
  expect((endpointCode + pageCode).trim().split('\n').length).toBeLessThanOrEqual(27)
})

it("gives the messages of the SDK's own transport in two windows, with a reload after each step", async () => {
  const expected = await referenceMessages()
  const expectedPrompts = provider.prompts.splice(0)
  ran = []
  await create('script')
  const windows = [...(await open('script', 'ann')), ...(await open('script', 'bob'))] as [Tab, Tab]
  for (const [i, step] of SCRIPT.entries()) {
    const call = step(await messagesOf(windows[0]))
    expect(await windows[0].evaluate(([action, argument]) => page.chat[action](argument as never), call)).toBe(true)
    for (const tab of windows) {
      const shown = expect.poll(async () => comparable(await messagesOf(tab)))
      await shown.toEqual(expected[i])
      if (!LONG && tab !== windows[i % 2]) continue // The gate reloads the windows in turn.
      await tab.reload()
      await shown.toEqual(expected[i])
    }
  }
  expect(provider.prompts).toEqual(expectedPrompts)
  expect(ran).toEqual(['locate by ann', 'pay', 'locate by ann'])
})

it('shows two replies at once in shared tabs, stops one during its tool, and goes on', async () => {
  await create('both')
  const [ann, other] = (await open('both', 'ann', 2)) as [Tab, Tab]
  const [bob] = await open('both', 'bob')
  await ask(ann, 'call photo wait locate')
  await expect.poll(() => waiting.length).toBe(1)
  await ask(bob, 'call wait')
  await expect.poll(() => waiting.length).toBe(2)
  await Promise.all([other.reload(), bob.reload()])
  const callsOf = (tab: Tab) =>
    tab.evaluate(() =>
      page.chat.messages?.flatMap(({ parts }) =>
        parts.flatMap((part) => ('toolCallId' in part ? `${part.state} ${String(part.output).length}` : [])),
      ),
    )
  for (const tab of [ann, other, bob])
    await expect
      .poll(() => callsOf(tab))
      .toEqual(['output-available 1100000', 'input-available 9', 'input-available 9'])
  expect(
    await other.evaluate(() =>
      performance.getEntriesByType('resource').some(({ name }) => name.includes('durable-streams')),
    ),
  ).toBe(false)

  await bob.evaluate(() => page.chat.stop())
  await statusesOf(other).toBe('complete,streaming,complete,stopped')
  waiting[0]?.('Done')
  await statusesOf(bob).toBe('complete,complete,complete,stopped')
  expect(ran).toEqual(['locate by ann'])
  await ask(bob, 'Hello')
  await statusesOf(ann).toBe('complete,complete,complete,stopped,complete,complete')
})

it.each([true, false])(
  'lets chatTransport follow a reply after the approval %s of another member',
  async (approved) => {
    const id = `followed-${approved}`
    await create(id)
    let streamUrl = ''
    const fetch = async (_: unknown, request?: RequestInit) => {
      if (request?.method === 'POST') {
        const { messages } = JSON.parse(request.body as string)
        const out = await createStream(`reply.${id}.${crypto.randomUUID()}`, { url: server.url, key: KEY })
        const prompt = await ai.convertToModelMessages(messages)
        const { stream } = ai.streamText({ model: provider.model, tools, prompt })
        await out.pipe(ai.toUIMessageStream({ stream, originalMessages: messages, generateMessageId: ai.generateId }))
        streamUrl = out.url
      }
      return Response.json({ streamUrl })
    }
    const onToolCall = vi.fn()
    const [ann, bob] = ['ann', 'bob'].map((sub) => {
      const client = createClient({
        url: `${server.url}/v1/socket`,
        token: sign({ sub }),
      })
      onTestFinished(() => client.close())
      return new SdkChat({ id, transport: library.chatTransport({ client, fetch }), onToolCall })
    }) as [SdkChat<ai.UIMessage>, SdkChat<ai.UIMessage>]
    await ann.sendMessage({ text: 'call pay' })
    await bob.resumeStream()
    onToolCall.mockClear()
    await ann.addToolApprovalResponse({ id: approvalOf(ann.messages), approved })
    await ann.sendMessage()
    await bob.resumeStream()
    expect([ann.error, bob.error]).toEqual([undefined, undefined])
    const [call, ...rest] = bob.lastMessage?.parts ?? []
    const result = approved ? { state: 'output-available', output: 'Paid' } : { state: 'output-denied' }
    expect(call).toMatchObject({ ...result, input: { city: 'Oslo' }, approval: { approved } })
    const whole = ann.lastMessage?.parts ?? []
    expect(rest).toEqual(whole.slice(whole.findIndex(ai.isToolUIPart) + 1))
    expect(onToolCall).not.toHaveBeenCalled()
  },
)

async function post(user: string, chat: string, action: object): Promise<number> {
  const headers = { cookie: `user=${user}`, 'content-type': 'application/json' }
  return (await POST(new Request(appUrl(), { method: 'POST', headers, body: JSON.stringify({ chat, action }) }))).status
}
const question = (text: string) => ({ parts: [{ type: 'text', text }] })

/** Waits for a reply to be saved with a status. */
async function saved(id: string, status: string): Promise<{ stream: string; message: ai.UIMessage }> {
  const read = async () => (await sql`SELECT * FROM chat_messages WHERE id = ${`${id}.reply`}`)[0]
  await expect.poll(read).toMatchObject({ status })
  const row = await read()
  return { stream: row?.stream, message: JSON.parse(row?.message) }
}

it("calls the model once for actions that come at once, and refuses another user's", async () => {
  await create('safe')
  const thrice = (action: object) => Promise.all([0, 1, 2].map(() => post('ann', 'safe', { id: 'q', ...action })))
  expect(await thrice({ type: 'send', question: question('call weather locate pay') })).toEqual([200, 200, 200])
  const { stream } = await saved('q', 'waiting')
  const output = { type: 'output', id: 'q', stream, toolCallId: 'call_2', output: 'Here' }
  const edit = { type: 'edit', id: 'q', stream, question: question('Mine') }
  for (const action of [
    output,
    edit,
    { ...edit, type: 'send' },
    { ...edit, type: 'regenerate' },
    { ...edit, type: 'claim', page: 'p' },
  ])
    expect(await post('bob', 'safe', action)).toBe(403)
  expect(await post('eve', 'safe', { type: 'stop', id: 'q' })).toBe(403)
  expect(await post('ann', 'safe', { ...output, toolCallId: 'call_1' })).toBe(409)
  expect(await post('bob', 'safe', { ...edit, type: 'send', id: 'q.reply' })).toBe(400)
  expect(await post('bob', 'safe', { type: 'send', id: 'x', question: { parts: [{ type: 'tool-pay' }] } })).toBe(400)

  expect(await thrice(output)).toEqual([200, 200, 200])
  const approval = { id: approvalOf([(await saved('q', 'waiting')).message]), approved: true }
  expect(await post('bob', 'safe', { type: 'approve', id: 'q', approval })).toBe(403)
  expect(await thrice({ type: 'approve', approval })).toEqual([200, 200, 200])
  expect(await post('ann', 'safe', { type: 'approve', id: 'q', approval: { ...approval, approved: false } })).toBe(409)
  const last = await saved('q', 'complete')
  expect([ran, provider.prompts.length]).toEqual([['pay'], 4])

  expect(await thrice({ type: 'regenerate', stream: last.stream })).toEqual([200, 200, 200])
  const again = await saved('q', 'waiting')
  expect(provider.prompts).toHaveLength(6)
  await post('bob', 'safe', { type: 'send', id: 'later', question: question('Hello') })
  await saved('later', 'complete')
  expect(await post('ann', 'safe', { ...edit, stream: again.stream })).toBe(409)
  await post('bob', 'safe', { type: 'stop', id: 'q' })
  await saved('q', 'stopped')
})

it('saves the text of a dead writer by a webhook or a page, and goes on after an expired stream', async () => {
  await create('dead')
  const chunks = [
    { type: 'text-start', id: 't' },
    { type: 'text-delta', id: 't', delta: 'Half' },
    { type: 'tool-input-available', toolCallId: 'c', toolName: 'wait', input: {} },
  ]
  const headers = { authorization: `Bearer ${KEY}`, 'content-type': 'application/json' }
  async function leave(id: string, position: number, hasStream: boolean): Promise<string> {
    const stream = `reply.dead.${crypto.randomUUID()}`
    const url = `${server.url}/v1/durable-streams/${stream}`
    const row = { id, chat: 'dead', position, author: 'ann', stream: null, claim: null, version: 1 }
    if (hasStream) await fetch(url, { method: 'PUT', headers, body: JSON.stringify(chunks) })
    await storage.insert({ ...row, status: 'complete', message: { id, role: 'user', ...question('Hello') } })
    const message = { id: `${id}.reply`, role: 'assistant', parts: [] } as const
    await storage.insert({ ...row, id: message.id, status: 'streaming', stream, message })
    return stream
  }
  const stream = await leave('a', 1, true)
  await fetch(`${server.url}/v1/durable-streams/${stream}?offset=now&live=closed`, { headers })
  await POST.webhook({ type: 'closed', stream })
  const parts = [{ text: 'Half', state: 'done' }, { state: 'output-error' }]
  expect((await saved('a', 'interrupted')).message).toMatchObject({ parts })

  await leave('b', 2, true)
  const [tab] = await open('dead', 'bob')
  expect((await saved('b', 'interrupted')).message).toMatchObject({ parts })
  await leave('c', 3, false)
  await ask(tab, 'Hello')
  await statusesOf(tab).toBe(`${'complete,interrupted,'.repeat(3)}complete,complete`)
})
