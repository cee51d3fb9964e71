import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineQuery } from '../../src/index.js'
import { createChat } from '../../src/integrations/ai/chat.js'
import { replyIdOf } from '../../src/integrations/ai/rows.js'
import { createTestClient } from '../../src/testing/index.js'

const query = defineQuery('chatMessages')({})
const call = { type: 'tool-locate', toolCallId: 'c1', state: 'input-available', input: {} }
const id = replyIdOf('q')
const reply = {
  id,
  chat: '1',
  position: 1,
  author: 'ann',
  message: JSON.stringify({ id, role: 'assistant', parts: [call] }),
  status: 'waiting',
  stream: 'reply.1.a',
  claim: null,
  version: 1,
}

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Opens a chat whose client tool has begun, and waits for `finish`. */
async function runTool() {
  const client = createTestClient({ user: 'ann' })
  const sent: string[] = []
  async function fetch(_: unknown, request?: RequestInit) {
    sent.push(JSON.parse(request?.body as string).action.type)
    return { ok: true, status: 200, text: async () => '{"version":1,"calls":["c1"]}' } as Response
  }
  let finish!: (output: string) => void
  const locate = vi.fn(() => new Promise((resolve) => (finish = resolve)))
  const chat = createChat({ id: 1, query, client, fetch, tools: { locate } })
  const unsubscribe = chat.subscribe(() => {})
  await client.setRows(query, [reply])
  await vi.advanceTimersByTimeAsync(1000)
  expect(sent).toEqual(['claim'])
  return { client, chat, sent, locate, unsubscribe, finish }
}

it('a chat that is closed lets another page run its tool, and still sends a late result', async () => {
  const { client, sent, unsubscribe, finish } = await runTool()
  unsubscribe()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(sent).toEqual(['claim', 'release'])
  finish('At home')
  await vi.advanceTimersByTimeAsync(0)
  expect(sent).toEqual(['claim', 'release', 'output'])
  client.close()
})

it('a chat that is opened again goes on waiting for the same run of its tool', async () => {
  const { client, chat, sent, locate, unsubscribe } = await runTool()
  unsubscribe()
  await vi.advanceTimersByTimeAsync(0)
  const stop = chat.subscribe(() => {})
  await client.setRows(query, [reply])
  await vi.advanceTimersByTimeAsync(5000)
  expect(sent).toEqual(['claim', 'release', 'claim'])
  expect(locate).toHaveBeenCalledOnce()
  stop()
  client.close()
})
