// The client's features in Metro's bundle, against a real server.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, statSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, inject, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { ClientOptions } from '../../src/index.js'
import { createChatHandler, sqlStorage } from '../../src/integrations/ai/index.js'
import type { ChatSessionHook } from '../../src/integrations/ai/react.js'
import { createStream, toNodeHandler } from '../../src/server/index.js'
import type { RunningTestServer } from '../../src/testing/node.js'
import { joinConfigs, servePrinted } from '../printed.js'
import { STARTER } from './metro.js'
import { type Application, Phone } from './phone.js'

const SCHEMA = `CREATE TABLE messages (id TEXT PRIMARY KEY, chat TEXT, position INTEGER, author TEXT,
  message TEXT, status TEXT, stream TEXT, claim TEXT, version INTEGER);`
const CONFIG = `channels:
  - {pattern: "room.{id}", guard: public, write: true}
entities:
  - {name: message, from: messages}
queries:
  - {name: messages, entity: message, where: chat = $chat, order: position DESC, page: {size: 50}, guard: public}
durable_streams:
  - {pattern: "reply.{chat}.{run}", guard: public, write: true}`
const CHUNKS = [
  { type: 'text-start', id: 't' },
  { type: 'text-delta', id: 't', delta: 'Grüße 🌊' },
  { type: 'text-end', id: 't' },
]

let server: RunningTestServer
beforeAll(async () => {
  const read = (name: string) => readFileSync(join(STARTER, name), 'utf8')
  server = await servePrinted(joinConfigs(read('tidewire.yaml'), CONFIG), read('todos.sql') + SCHEMA)
})
afterAll(() => server?.close())

function launch(options: Partial<ClientOptions> = {}, globals: object = {}) {
  const app = new Phone(server).launch('works', globals)
  return { app, client: app.load('tidewire').sharedClient({ url: app.phone.url, ...options }) }
}

// Shows K28.
it('hermesc compiles the release bundle of every entry for React Native', () => {
  const cwd = inject('nativeProject')
  const system = process.platform === 'darwin' ? 'osx' : 'linux64'
  const hermesc = `node_modules/hermes-compiler/hermesc/${system}-bin/hermesc`
  execFileSync(hermesc, ['-w', '-O0', '-emit-binary', '-out', 'bundle.hbc', 'bundle.js'], { cwd, stdio: 'pipe' })
  expect(statSync(join(cwd, 'bundle.hbc')).size).toBeGreaterThan(0)
})

it('keeps one client when Fast Refresh runs a module again', () => {
  const app = new Phone(server).launch('hangs')
  const { local } = app.load('tidewire/local')
  const run = () => app.load('tidewire').sharedClient({ url: app.phone.url, local: local({ storage: app.storage }) })
  expect(run()).toBe(run())
})

it('refuses an outbox without a storage', () => {
  const { local } = new Phone(server).launch('hangs').load('tidewire/local')
  expect(() => local()).toThrow('pass storage: AsyncStorage')
})

it.each<Partial<ClientOptions>>([{}, { tabs: 'share' }, { transports: ['poll'] }])('reads with %j', async (options) => {
  const { app, client } = launch(options)
  const messages = app.load('tidewire').defineQuery<{ chat: string }>('messages')
  expect(await client.read(messages({ chat: 'empty' }))).toEqual([])
})

it('rejects with an AbortError if the signal has no reason', async () => {
  const signal = Object.assign(new EventTarget(), { aborted: true }) as AbortSignal
  const published = launch().client.channel('room.1').publish({}, { signal })
  await expect(published).rejects.toMatchObject({ name: 'AbortError' })
})

it('probes the connection when the application returns', async () => {
  const { app, client } = launch()
  client.connect()
  await expect.poll(() => client.connection.getSnapshot().status).toBe('connected')
  const send = vi.spyOn(WebSocket.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  app.enter('background')
  app.enter('active')
  await app.idle()
  expect(send.mock.calls).toEqual([[expect.stringContaining('"hello"')]])
})

it('reads a text stream, and stops it', async () => {
  const headers = { authorization: `Bearer ${server.key}`, 'content-type': 'text/plain' }
  await fetch(`${server.url}/v1/durable-streams/reply.text.1`, { method: 'PUT', headers, body: 'Grüße 🌊' })
  const stream = launch().client.stream('reply.text.1')
  const values: unknown[] = []
  for await (const value of stream) {
    values.push(value)
    await stream.stop()
  }
  expect(values).toEqual(['Grüße 🌊'])
  expect(stream.getSnapshot().closedBy).toBe('client')
})

it('chatTransport needs no further global than ReadableStream', async () => {
  const writer = await createStream('reply.transport.1', server)
  for (const chunk of CHUNKS) await writer.write(chunk)
  const { app } = launch({}, { ReadableStream })
  const transport = app
    .load('tidewire/ai')
    .chatTransport({ fetch: async () => Response.json({ streamUrl: writer.url }) })
  const stopped = new AbortController()
  const reply = await transport.sendMessages({ chatId: 'c', messages: [], trigger: '', abortSignal: stopped.signal })
  const reader = reply.getReader()
  for (const value of CHUNKS) expect(await reader.read()).toMatchObject({ value })
  stopped.abort()
  await expect(reader.read()).rejects.toMatchObject({ name: 'AbortError' })
  await writer.close()
})

it('useLiveChat sends a question, and shows the reply while it is written', async () => {
  const shown = new EventTarget()
  const handler = createChatHandler({
    server,
    storage: sqlStorage({ table: 'messages', query: (text, values) => server.sql(text, values) }),
    authorize: () => 'ann',
    async *reply() {
      const wasShown = once(shown, 'shown')
      yield* CHUNKS
      await wasShown
    },
  })
  const endpoint = createServer(toNodeHandler(handler))
  await once(endpoint.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void endpoint.close())
  const api = `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}/chat`

  const { app } = launch()
  const query = app.load('tidewire').defineQuery<{ chat: string }>('messages')({ chat: 'c' })
  let chat: ChatSessionHook | undefined
  // biome-ignore lint/correctness/noComponentHookFactories: The hook belongs to this application.
  function Chat() {
    chat = app.load('tidewire/ai/react').useLiveChat({ id: 'c', query, api })
    return null
  }
  app.load('react-test-renderer').create(app.load('react').createElement(Chat))
  await expect.poll(() => chat?.status).toBe('ready')
  expect(await chat?.sendMessage({ text: 'Hello' })).toBe(true)
  await expect.poll(() => JSON.stringify(chat?.messages)).toMatch(/Hello.*Grüße 🌊/)
  shown.dispatchEvent(new Event('shown'))
  await expect.poll(() => chat?.status).toBe('ready')
})

function renderStarter(app: Application) {
  const tree = app.load('react-test-renderer').create(app.load('react').createElement(app.load('./starter/App').App))
  return {
    app,
    texts: () => tree.root.findAllByType('Text').map(({ props }) => props.children),
    propsOf: (type: string) => tree.root.findAllByType(type)[0]?.props ?? {},
  }
}

it('the starter shows offline writes, keeps them across a restart, and sends them', async () => {
  const phone = new Phone(server)
  const { app, texts, propsOf } = renderStarter(phone.launch('fails'))
  await expect.poll(texts).toEqual(['Offline, 0 unsent'])
  propsOf('TextInput').onChangeText?.('Buy rope')
  await expect.poll(() => propsOf('TextInput').value).toBe('Buy rope')
  propsOf('TextInput').onSubmitEditing?.()
  await expect.poll(texts).toEqual(['Offline, 1 unsent', 'Buy rope'])
  propsOf('Switch').onValueChange?.(true)
  await app.close()

  const restarted = renderStarter(phone.launch('hangs'))
  await expect.poll(restarted.texts).toEqual(['Offline, 2 unsent', 'Buy rope'])
  await restarted.app.close()

  const online = renderStarter(phone.launch('works'))
  await expect.poll(online.texts).toEqual(['Online, 0 unsent', 'Buy rope'])
  const id = expect.stringMatching(/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
  expect(await server.sql('SELECT id, title FROM todos WHERE done')).toEqual([{ id, title: 'Buy rope' }])
  await online.app.close()
  await expect.poll(renderStarter(phone.launch('hangs')).texts).toEqual(['Offline, 0 unsent', 'Buy rope'])
})
