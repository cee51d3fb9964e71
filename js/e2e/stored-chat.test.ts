// Opens the rows of a chat that a release wrote. testdata/README.md says what they hold.
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { type ChatMessage, createChat, createChatHandler, sqlStorage } from '../src/integrations/ai/index.js'
import { query, servePrinted } from './printed.js'

const readerOf = (release: string) => (name: string) => {
  const bytes = readFileSync(new URL(`../testdata/${release}/chat/${name}`, import.meta.url))
  return (name.endsWith('.gz') ? gunzipSync(bytes) : bytes).toString()
}

it('a chat of bb17bb23 opens whole, and its waiting approval can be answered', async () => {
  const read = readerOf('bb17bb23')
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

it('the files and long parts of a chat of dc46299f reach the page and the model', async () => {
  const read = readerOf('dc46299f')
  const app = await servePrinted(read('tidewire.yaml'), read('schema.sql') + read('rows.sql.gz'))
  onTestFinished(app.close)
  let history: readonly ChatMessage[] = []
  const handler = createChatHandler({
    server: app,
    storage: sqlStorage({ table: 'turns', fileTable: 'files', query: (text, values) => app.sql(text, values) }),
    authorize: () => 'ann',
    async *reply({ messages }) {
      history = structuredClone(messages)
      yield { type: 'finish' }
    },
  })
  const fetch = (url: unknown, request?: RequestInit) => handler(new Request(new URL(String(url), app.url), request))
  const chat = createChat({ id: 'team', query: query('turns', { chat: 'team' }), client: app.as('ann'), fetch })
  onTestFinished(chat.subscribe(() => {}))

  const released = JSON.parse(read('expected.json.gz'))
  await expect.poll(() => chat.getSnapshot()).toMatchObject({ status: 'ready', messages: released.shown })
  const response = await fetch(released.file.url)
  expect(response.headers.get('content-type')).toBe('image/png')
  expect(Buffer.from(await response.arrayBuffer()).toString('base64')).toBe(released.file.base64)
  await chat.sendMessage({ text: 'And then?' })
  await expect.poll(() => history.slice(0, -1)).toMatchObject(released.history)
})
