// Cuts a reply with reasoning, a tool and text after every chunk, in every way, for two providers.
import * as ai from 'ai'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type ChatRow, type ChatStorage, createChatHandler } from '../src/integrations/ai/index.js'
import { readStream } from '../src/server/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { servePrinted } from './printed.js'
import { startStrictProviders } from './strict-providers.js'

const CONFIG = `durable_streams:
  - {pattern: 'reply.{chat}.{run}', guard: authenticated, lease: 1h}
  - {pattern: 'dead.{run}', guard: authenticated, idle: 100ms}`
const CUTS = ['stopped', 'failed', 'interrupted'] as const

let app: RunningTestServer
let providers: Awaited<ReturnType<typeof startStrictProviders>>

beforeAll(async () => {
  app = await servePrinted(CONFIG, 'CREATE TABLE unused (id integer PRIMARY KEY)')
  providers = await startStrictProviders()
})
afterAll(async () => {
  providers?.server.close()
  await app?.close()
})

const question = (text: string) => ({ parts: [{ type: 'text' as const, text }] })

async function callModel(model: ai.LanguageModel, messages: ai.UIMessage[], execute: () => unknown, aborted = '') {
  const { stream } = ai.streamText({
    model,
    prompt: await ai.convertToModelMessages(messages),
    tools: { pay: ai.tool({ inputSchema: ai.jsonSchema({ type: 'object' }), execute }) },
    stopWhen: ai.isStepCount(3),
    headers: { aborted },
    onError: () => {},
  })
  return ai.toUIMessageStream({ stream, onError: String })
}

function storageOf(rows: Map<string, ChatRow>): ChatStorage {
  return {
    load: async () => [...rows.values()],
    insert: async (row) => !rows.has(row.id) && !!rows.set(row.id, row),
    update: async (row, version) => rows.get(row.id)?.version === version && !!rows.set(row.id, row),
    remove: async (ids) => ids.map((id) => rows.delete(id)),
  }
}

/** Leaves what a killed process does: a streaming row, and a stream that the server closes. */
async function leaveDeadWriter(rows: Map<string, ChatRow>, chunks: readonly ai.UIMessageChunk[]): Promise<void> {
  const stream = `dead.${crypto.randomUUID()}`
  const url = `${app.url}/v1/durable-streams/${stream}`
  const headers = { authorization: `Bearer ${app.key}`, 'content-type': 'application/json' }
  await fetch(url, { method: 'PUT', headers, body: JSON.stringify(chunks) })
  await fetch(`${url}?offset=now&live=closed`, { headers })
  const row = { chat: 'c', position: 1, author: 'ann', stream: null, claim: null, version: 1 }
  rows.set('q', { ...row, id: 'q', status: 'complete', message: { id: 'q', role: 'user', ...question('Pay') } })
  const message = { id: 'q.reply', role: 'assistant', parts: [] } as const
  rows.set('q.reply', { ...row, id: 'q.reply', status: 'streaming', stream, message })
}

async function cutAndGoOn(model: ai.LanguageModel, chunks: readonly ai.UIMessageChunk[], cut: (typeof CUTS)[number]) {
  const label = `after ${chunks.length} chunks, up to ${chunks.at(-1)?.type}`
  const wasCalled = chunks.some(({ type }) => type === 'tool-input-available')
  const hasResult = chunks.some(({ type }) => type === 'tool-output-available')
  const rows = new Map<string, ChatRow>()
  const work: Promise<unknown>[] = []
  let payments = 0
  async function* replay(signal: AbortSignal) {
    const stopped = new Promise((resolve) => signal.addEventListener('abort', resolve))
    yield* chunks
    if (cut === 'failed') yield { type: 'error', errorText: 'Overloaded' }
    else await stopped
  }
  const handler = createChatHandler<ai.UIMessage>({
    server: app,
    storage: storageOf(rows),
    authorize: () => 'ann',
    waitUntil: (promise) => work.push(promise),
    reply({ messages, signal }) {
      if (!rows.has('next')) return replay(signal)
      // A retry from the beginning makes new responses, whose ids in this mock are the same.
      const aborted = messages.length === 1 ? '' : `text ${hasResult ? '' : 'call'}`
      return callModel(model, messages, () => ++payments, aborted)
    },
  })
  async function post(action: object): Promise<void> {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' } }
    const response = await handler(new Request(app.url, { ...request, body: JSON.stringify({ chat: 'c', action }) }))
    expect(response.status, label).toBe(200)
  }
  async function expectAnswer(id: string): Promise<void> {
    await Promise.all(work)
    const { status, message } = rows.get(`${id}.reply`) as ChatRow
    expect([status, message.parts.at(-1)], `${label}: ${JSON.stringify(message)}`).toMatchObject([
      'complete',
      { text: 'Done' },
    ])
  }

  if (cut === 'interrupted') await leaveDeadWriter(rows, chunks)
  else await post({ type: 'send', id: 'q', question: question('Pay') })
  const stream = rows.get('q.reply')?.stream ?? ''
  if (cut === 'stopped') {
    await expect.poll(async () => (await readStream(stream, app)).values.length, { interval: 200 }).toBe(chunks.length)
    await post({ type: 'stop', id: 'q' })
  }
  await Promise.all(work)

  await post({ type: 'send', id: 'next', question: question('Hello') })
  await expectAnswer('next')
  expect(rows.get('q.reply')?.status, label).toBe(cut)

  await post({ type: 'retry', id: 'q', stream })
  await expectAnswer('q')
  expect(payments, label).toBe(wasCalled ? 0 : 1)
  const calls = rows.get('q.reply')?.message.parts.filter(({ type }) => type === 'tool-pay')
  const outcome = wasCalled && !hasResult ? { state: 'output-error', outcomeUnknown: true } : { output: 1 }
  expect(calls, label).toMatchObject([outcome])
}

describe.each(['Anthropic', 'OpenAI'] as const)('with %s', (name) => {
  const chunks: ai.UIMessageChunk[] = []

  beforeAll(async () => {
    const stream = await callModel(providers.models[name], [{ id: 'q', role: 'user', ...question('Pay') }], () => 1)
    await stream.pipeTo(new WritableStream({ write: (chunk) => void chunks.push(chunk) }))
    expect(chunks.map(({ type }) => type).join()).toMatch(/reasoning-delta.*tool-output-available.*text-delta.*finish$/)
  })

  it.each(CUTS)('a chat goes on, and pays once, after a reply is %s at any chunk', async (cut) => {
    await Promise.all(chunks.map((_, i) => cutAndGoOn(providers.models[name], chunks.slice(0, i + 1), cut)))
  })
})
