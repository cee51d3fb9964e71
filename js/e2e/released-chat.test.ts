// Opens the rows of a chat that a release wrote. testdata/README.md says what they hold.
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { type ChatMessage, createChat, createChatHandler, sqlStorage } from '../src/ai.js'
import { query, servePrinted } from './printed.js'

const read = (name: string) => readFileSync(new URL(`../testdata/bb17bb23/chat/${name}`, import.meta.url), 'utf8')

it('a chat of bb17bb23 opens whole, and its waiting approval can be answered', async () => {
  const app = await servePrinted(read('tidewire.yaml'), read('schema.sql') + read('rows.sql'))
  onTestFinished(app.close)
  let history: readonly ChatMessage[] = []
  const handler = createChatHandler({
    server: app,
    storage: sqlStorage({ table: 'turns', query: (text, values) => app.sql(text, values) }),
    authorize: () => 'ann',
    async *reply({ messages }) {
      history = structuredClone(messages)
      yield { type: 'tool-output-available', toolCallId: 'waiting', output: 'Paid' }
      yield { type: 'finish' }
    },
  })
  const fetch = (_: unknown, request?: RequestInit) => handler(new Request(app.url, request))
  const chat = createChat({ id: 'team', query: query('turns', { chat: 'team' }), client: app.as('ann'), fetch })
  onTestFinished(chat.subscribe(() => {}))
  await expect.poll(() => chat.getSnapshot().status).toBe('ready')

  const released = JSON.parse(read('expected.json'))
  expect(chat.getSnapshot().messages).toMatchObject(released.shown)
  expect(await chat.addToolApprovalResponse({ id: 'approve-waiting', approved: true })).toBe(true)
  await expect.poll(() => chat.getSnapshot().messages.at(-1)).toMatchObject(released.continued)
  expect(history).toMatchObject(released.history)
})
