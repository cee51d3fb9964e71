// Failures, files and guarded tools of a chat, on the guide's tables with `message jsonb`.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import * as ai from 'ai'
import postgres from 'postgres'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import {
  type ChatEndpointOptions,
  type ChatOptions,
  createChat,
  createChatHandler,
  sqlStorage,
} from '../src/integrations/ai/index.js'
import { createBackend, Refusal, readStream, toNodeHandler } from '../src/server/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { LONG } from '../test/support/settings.js'
import { startPostgres } from './postgres.js'
import { query, servePrinted } from './printed.js'
import { startStrictProviders } from './strict-providers.js'

type Options = ChatEndpointOptions<ai.UIMessage>
type Reply = Options['reply']

const guide = readFileSync(new URL('../../docs/guides/ai-chat.md', import.meta.url), 'utf8')
const [schema = '', config = ''] = [...guide.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) => code)
const inputSchema = ai.jsonSchema({ type: 'object' })

let database: Awaited<ReturnType<typeof startPostgres>>
let providers: Awaited<ReturnType<typeof startStrictProviders>>
let app: RunningTestServer
let sql: postgres.Sql

beforeAll(async () => {
  database = await startPostgres()
  providers = await startStrictProviders()
  const tables = schema.replace('message text', "message jsonb CHECK (message::text NOT LIKE '%POISON%')")
  app = await servePrinted(`${config}    lease: 1h\nlimits: {result_bytes: 1MiB}`, tables, { postgres: database?.url })
  sql = postgres(app.databaseUrl)
})
afterAll(async () => {
  providers?.server.close()
  await sql?.end({ timeout: 0 })
  await app?.close()
  await database?.stop()
})

const storageWith = (fileTable: string | undefined) =>
  sqlStorage({
    table: 'chat_messages',
    fileTable,
    newest: 200,
    json: true,
    query: (text, values) => sql.unsafe(text, values),
  })

const text = (delta: string) => [
  { type: 'text-start', id: 't' },
  { type: 'text-delta', id: 't', delta },
  { type: 'text-end', id: 't' },
]
const paid = (output: unknown) => [
  { type: 'tool-input-available', toolCallId: 'c', toolName: 'pay', input: {} },
  { type: 'tool-output-available', toolCallId: 'c', output },
]
const says = (...chunks: { type: string; [member: string]: unknown }[]): Reply =>
  async function* () {
    yield* chunks
  }
const fileOf = (type: string, bytes: number) => new File([new Uint8Array(bytes).fill(200)], 'attached', { type })

function modelWith(tools: ai.ToolSet = {}, allow: () => unknown = () => true): Reply {
  return async ({ messages, signal, guardTools }) => {
    const prompt = await ai.convertToModelMessages(messages)
    const settings = { model: providers.models.Anthropic, stopWhen: ai.isStepCount(3), onError: () => {} }
    const { stream } = ai.streamText({ ...settings, prompt, tools: guardTools(tools, allow), abortSignal: signal })
    return ai.toUIMessageStream({ stream, onError: () => 'Sorry' })
  }
}

/** Starts an endpoint for a new chat of Ann and Bob. */
async function start(options: Partial<Options> = {}) {
  const id = crypto.randomUUID()
  await sql`INSERT INTO chats (id) VALUES (${id})`
  await sql`INSERT INTO chat_members VALUES (${id}, 'ann'), (${id}, 'bob')`
  const reply = vi.fn(says(...text('Done')))
  const authorize = vi.fn<Options['authorize']>((request) => request.headers.get('user'))
  const work: Promise<unknown>[] = []
  const waitUntil = (promise: Promise<unknown>) => work.push(promise)
  const handler = createChatHandler<ai.UIMessage>({
    server: app,
    storage: storageWith('chat_files'),
    authorize,
    reply,
    waitUntil,
    ...options,
  })
  const server = createServer(toNodeHandler(handler))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const api = `http://127.0.0.1:${(server.address() as AddressInfo).port}/chat`
  const rows = () => sql`SELECT * FROM chat_messages WHERE chat = ${id} ORDER BY position, id`
  const saved = () => Promise.all(work)

  function open(user: string, more: Partial<ChatOptions> = {}) {
    const source = { id, query: query('chatMessages', { chat: id }), client: app.as(user) }
    const chat = createChat<ai.UIMessage>({ ...source, api, headers: { user }, ...more })
    const leave = chat.subscribe(() => {})
    onTestFinished(leave)
    const messages = () => chat.getSnapshot().messages
    /** Waits until an action's reply is saved and shown, and returns the last message. */
    async function done(action: Promise<boolean>) {
      expect(await action, chat.getSnapshot().error?.message).toBe(true)
      await saved()
      const versions = (await rows()).slice(-50).map(({ id, version }) => ({ row: { id, version } }))
      await expect.poll(messages).toMatchObject(versions)
      return messages().at(-1)
    }
    const ask = (text: string, ...files: File[]) => done(chat.sendMessage({ text, files }))
    return { ...chat, messages, done, ask, leave }
  }
  return { id, reply, authorize, rows, saved, open, lastPrompt: () => reply.mock.lastCall?.[0].messages ?? [] }
}

it('fails only the turn of a file that the provider rejects, and lets its author remove it', async () => {
  const { id, reply, open } = await start()
  reply.mockImplementation(modelWith())
  const [ann, bob] = [open('ann'), open('bob')]
  const failed = await ann.ask('Read', fileOf('text/csv', 2000))
  expect(failed).toMatchObject({ status: 'failed', errorText: 'Sorry' })
  expect(await bob.ask('Hello')).toMatchObject({ status: 'complete' })

  const files = () => sql`SELECT id FROM chat_files WHERE chat = ${id}`
  const turn = { messageId: failed?.id ?? '' }
  expect([await bob.remove(turn), await bob.retry(turn)]).toEqual([false, false])
  expect(await files()).toHaveLength(1)
  await ann.done(ann.remove(turn))
  expect(ann.messages().map(({ author }) => author)).toEqual(['bob', 'bob'])
  expect(await files()).toHaveLength(0)
})

it('serves files under authorize and never as a page, and keeps one through an edit', async () => {
  const { id, open, authorize, lastPrompt } = await start()
  const ann = open('ann')
  await ann.ask('Look', ...['image/png', 'text/html', 'image/svg+xml'].map((type) => fileOf(type, 3000)))
  const files = ann.messages().flatMap(({ parts }) => parts.filter(ai.isFileUIPart))
  const [photo, ...active] = files as [ai.FileUIPart, ...ai.FileUIPart[]]
  const get = (url: string, headers = {}) => fetch(url, { headers: { user: 'bob', ...headers } })
  const response = await get(photo.url)
  expect(authorize.mock.lastCall?.slice(1)).toMatchObject([id, { type: 'read' }])
  expect(response.headers.get('content-type')).toBe('image/png')
  expect(Buffer.from(await response.arrayBuffer()).equals(Buffer.alloc(3000, 200))).toBe(true)
  const cached = { 'if-none-match': response.headers.get('etag') }
  expect((await get(photo.url, cached)).status).toBe(304)
  expect((await get(photo.url, { ...cached, user: '' })).status).toBe(403)
  expect((await get(photo.url.replace(id, 'other'))).status).toBe(404)
  const inert = { 'content-type': 'application/octet-stream', 'content-disposition': 'attachment' }
  for (const { url } of active) expect(Object.fromEntries((await get(url)).headers)).toMatchObject(inert)

  await ann.done(ann.sendMessage({ text: 'Again', files: [photo], messageId: ann.messages()[0]?.id }))
  const url = `data:image/png;base64,${Buffer.alloc(3000, 200).toString('base64')}`
  expect(lastPrompt()[0]?.parts[0]).toEqual({ type: 'file', mediaType: 'image/png', filename: 'attached', url })
  expect(await sql`SELECT id FROM chat_files WHERE chat = ${id}`).toHaveLength(1)

  const elsewhere = (await start()).open('ann')
  for (const file of [photo, { mediaType: 'image/png', url: 'data:image/png;base64,!' }]) {
    expect(await elsewhere.sendMessage({ files: [file] })).toBe(false)
    expect(elsewhere.getSnapshot().error?.code).toBe('BODY_INVALID')
  }
})

it('opens a chat of photos with less than 1 MB', async () => {
  const [count, bytes] = LONG ? [50, 3_000_000] : [3, 400_000]
  const { id, open } = await start({ maxHistoryLength: 0 })
  const ann = open('ann')
  const url = `data:image/jpeg;base64,${Buffer.alloc(bytes).toString('base64')}`
  for (let i = 0; i < count; i++) await ann.done(ann.sendMessage({ files: [{ mediaType: 'image/jpeg', url }] }))
  const all = await createBackend(app).read(query('chatMessages', { chat: id, limit: 100 }), { actor: { id: 'bob' } })
  const size = JSON.stringify(all).length
  console.log(`The rows of ${count} photos of ${bytes} bytes have ${size} bytes.`)
  expect(all.rows).toHaveLength(2 * count)
  expect(size).toBeLessThan(1_000_000)
})

it('keeps long texts and outputs out of the rows, and whole for pages and the model', async () => {
  const { reply, open, rows, lastPrompt } = await start()
  const long = 'é'.repeat(300_000)
  reply.mockImplementationOnce(says(...paid({ long })))
  const ann = open('ann')
  await ann.ask(long)
  await ann.ask('Next')
  expect(JSON.stringify(await rows()).length).toBeLessThan(10_000)
  const whole = [{ parts: [{ text: long }] }, { parts: [{ state: 'output-available', output: { long } }] }]
  expect(lastPrompt().slice(0, 2)).toMatchObject(whole)
  await expect.poll(() => ann.messages().slice(0, 2)).toMatchObject(whole)
})

it.each([0, 60])('reaches all rows that are too large for one page, behind %i small ones', async (small) => {
  const { id, open } = await start({ storage: storageWith(undefined) })
  await sql`INSERT INTO chat_messages (id, chat, position, author, status, version, message)
    SELECT ${id} || n, ${id}, n, 'ann', 'complete', 1, jsonb_build_object('id', n::text, 'role', 'user',
      'parts', '[]'::jsonb, 'metadata', repeat('x', CASE WHEN n <= 9 THEN 150000 ELSE 1 END))
    FROM generate_series(1, ${9 + small}::int) n`
  const ann = open('ann')
  const seen = new Set<string>()
  function scroll(): number {
    for (const message of ann.messages()) seen.add(message.id)
    ann.loadOlder()
    return seen.size
  }
  await expect.poll(scroll).toBe(9 + small)
  expect(ann.getSnapshot().error).toBeUndefined()
})

it('saves what the column takes of a reply, and goes on', async () => {
  const { reply, open, rows } = await start({ onError: () => {} })
  const ann = open('ann')
  reply.mockImplementationOnce(says(...text('Half \ud83d and \0')))
  expect(await ann.ask('One')).toMatchObject({ status: 'complete', parts: [{ text: 'Half \ufffd and \ufffd' }] })
  reply.mockImplementationOnce(says(...paid('POISON')))
  const rejected = { status: 'failed', errorText: 'The reply could not be saved.', parts: [{ type: 'tool-pay' }] }
  expect(await ann.ask('Two')).toMatchObject(rejected)
  expect(await ann.ask('Three')).toMatchObject({ status: 'complete' })
  expect((await rows())[0]?.message).toBeTypeOf('object')
})

it('loses no reply to an outage of the storage', async () => {
  const storage = storageWith(undefined)
  const update = vi.spyOn(storage, 'update').mockRejectedValue(new Error('down'))
  const { open, saved } = await start({ storage, onError: () => {} })
  const ann = open('ann')
  for (const text of ['One', 'Two']) {
    expect(await ann.sendMessage({ text })).toBe(true)
    await saved()
  }
  update.mockRestore()
  await ann.ask('Three')
  expect(ann.messages()[1]).toMatchObject({ status: 'complete', parts: [{ text: 'Done' }] })
})

it('keeps the old reply and later turns until a regenerated one has output', async () => {
  const { reply, open } = await start()
  const ann = open('ann')
  const turn = { messageId: (await ann.ask('One'))?.id }
  await ann.ask('Two')
  expect(await ann.retry(turn)).toBe(false)
  reply.mockRejectedValueOnce(new Refusal('BUSY', 'Try later'))
  await ann.done(ann.regenerate(turn))
  const kept = { status: 'complete', errorText: 'Try later', parts: [{ text: 'Done' }] }
  expect(ann.messages()).toMatchObject([{}, kept, {}, {}])

  reply.mockImplementationOnce(says(...text('New'), { type: 'finish', finishReason: 'length' }))
  await ann.done(ann.regenerate(turn))
  expect(ann.messages()).toMatchObject([{}, { status: 'complete', finishReason: 'length', parts: [{ text: 'New' }] }])
  expect(await ann.done(ann.retry())).not.toHaveProperty('finishReason')
})

it('tells authorize the action once, and the page its refusal', async () => {
  const { authorize, open, rows } = await start()
  const ann = open('ann')
  authorize.mockRejectedValueOnce(new Refusal('NO_CSV', 'No tables'))
  expect(await ann.sendMessage({ text: 'Read', files: [fileOf('text/csv', 1)] })).toBe(false)
  expect(authorize.mock.calls.map((call) => call[2])).toMatchObject([
    { type: 'send', text: 'Read', files: [{ mediaType: 'text/csv' }] },
  ])
  expect(ann.getSnapshot().error).toMatchObject({ code: 'WRITE_FORBIDDEN', reason: 'NO_CSV', cause: 'No tables' })
  expect(await rows()).toHaveLength(0)
})

it('runs a guarded tool only when its call is stored and allowed', async () => {
  const { reply, open, rows } = await start({ intervalMs: 5000, onError: () => {} })
  const ann = open('ann')
  let runs = 0
  async function* execute() {
    runs++
    yield (await readStream((await rows())[1]?.stream, app)).values.at(-1)
  }
  const allow = vi.fn(async () => true)
  reply.mockImplementation(modelWith({ pay: ai.tool({ inputSchema, execute }) }, allow))
  expect((await ann.ask('Pay'))?.parts.find(ai.isToolUIPart)?.output).toMatchObject({ type: 'tool-input-available' })
  allow.mockResolvedValueOnce(false).mockRejectedValueOnce(new Error('secret'))
  for (const errorText of ['The user may not run this tool.', 'The permission for a tool could not be checked.'])
    expect(await ann.ask('Pay')).toMatchObject({ status: 'stopped', errorText })
  expect(runs).toBe(1)
})

it('keeps an approved payment through a failure and a retry', async () => {
  const { reply, open } = await start()
  const ann = open('ann')
  const execute = vi.fn(() => 'Paid')
  const model = modelWith({ pay: ai.tool({ inputSchema, needsApproval: true, execute }) })
  reply.mockImplementation(model)
  const id = (await ann.ask('Pay'))?.parts.find(ai.isToolUIPart)?.approval?.id ?? ''
  expect(await open('bob').ask('Hello')).toMatchObject({ status: 'complete' })
  // The provider rejects a history without its question, but only after the approved tool has run.
  reply.mockImplementationOnce((context) => model({ ...context, messages: context.messages.slice(1) }))
  await ann.done(ann.addToolApprovalResponse({ id, approved: true }))
  expect(ann.messages()[1]?.status).toBe('failed')
  await ann.done(ann.retry())
  expect(ann.messages().map(({ status }) => status)).toEqual(Array(4).fill('complete'))
  expect(ann.messages()[1]?.parts.filter(ai.isToolUIPart)).toMatchObject([{ output: 'Paid' }])
  expect(execute).toHaveBeenCalledOnce()
})

it('runs a client tool after its approval', async () => {
  const { reply, open, saved } = await start()
  const pay = vi.fn(() => 'Paid')
  const ann = open('ann', { tools: { pay } })
  reply.mockImplementation(modelWith({ pay: { inputSchema, needsApproval: true } }))
  const id = (await ann.ask('Pay'))?.parts.find(ai.isToolUIPart)?.approval?.id ?? ''
  expect(pay).not.toHaveBeenCalled()
  await ann.addToolApprovalResponse({ id, approved: true })
  await expect.poll(() => ann.messages()[1]?.status).toBe('complete')
  expect(ann.messages()[1]?.parts.filter(ai.isToolUIPart)).toMatchObject([{ output: 'Paid' }])
  await saved()
})

it('marks a client tool whose page has left, and does not run it again', async () => {
  const { reply, open, saved, lastPrompt } = await start()
  const pay = vi.fn(() => new Promise(() => {}))
  const locate = vi.fn(() => 'At home')
  const callOf = (toolName: string) => ({ type: 'tool-input-available', toolCallId: toolName, toolName, input: {} })
  reply.mockImplementationOnce(says(callOf('pay'), callOf('locate'), { type: 'finish' }))
  const first = open('ann', { tools: { pay } })
  await first.sendMessage({ text: 'Pay' })
  await expect.poll(() => pay.mock.calls.length).toBe(1)
  first.leave()

  const second = open('ann', { tools: { pay, locate } })
  await expect.poll(() => locate.mock.calls.length).toBe(1)
  expect(pay).toHaveBeenCalledTimes(1)
  await expect.poll(() => second.messages()[1]?.status).toBe('complete')
  const calls = [{ state: 'output-error', outcomeUnknown: true }, { output: 'At home' }]
  expect(lastPrompt()[1]?.parts.filter(ai.isToolUIPart)).toMatchObject(calls)
  await saved()
})

it("passes on transient data, spares another's reply, and records a tool that outruns a stop", async () => {
  const { reply, open, rows } = await start()
  const onData = vi.fn()
  const [ann, bob] = [open('ann'), open('bob', { onData })]
  const progress = { type: 'data-progress', data: 1, transient: true }
  reply.mockImplementation(async function* ({ signal }) {
    const stopped = once(signal, 'abort')
    yield progress
    await stopped
    yield* paid('Paid')
  })
  await ann.sendMessage({ text: 'Pay' })
  await expect.poll(() => onData.mock.calls).toEqual([[progress, { messageId: (await rows())[1]?.id }]])
  await bob.stop({ onlyMine: true })
  expect((await rows())[1]?.status).toBe('streaming')
  expect(await ann.done(ann.stop({ onlyMine: true }))).toMatchObject({ status: 'stopped', parts: [{ output: 'Paid' }] })
})
