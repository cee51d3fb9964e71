// Runs the section "Messages between users" of docs/guides/ai-chat.md as it is printed.
import { readFileSync } from 'node:fs'
import * as ai from 'ai'
import postgres from 'postgres'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { defineMutation } from '../src/index.js'
import * as library from '../src/integrations/ai/index.js'
import { local } from '../src/local/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { startProvider } from './mock-provider.js'
import { startPostgres } from './postgres.js'
import { joinConfigs, query, runPrinted, servePrinted } from './printed.js'

const guide = readFileSync(new URL('../../docs/guides/ai-chat.md', import.meta.url), 'utf8')
const blocks = (language: string) =>
  [...guide.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'gms'))].map(([, code = '']) => code)

/** This is what `tidewire types --local` generates. */
const say = defineMutation<{ id: string; chat: string; body: string }>('say', {
  write: {
    of: 'chatMessage',
    key: ['id'],
    insert: { id: '$id', chat: '$chat', author: '$actor.id', body: '$body' },
    defaults: { created_at: '$now' },
  },
})

let database: Awaited<ReturnType<typeof startPostgres>>
let provider: Awaited<ReturnType<typeof startProvider>>
let app: RunningTestServer
let sql: postgres.Sql
let POST: library.ChatHandler
/** The authors of the messages of the last model call. */
let authors: string[]

beforeAll(async () => {
  database = await startPostgres()
  provider = await startProvider()
  const config = joinConfigs(...blocks('yaml')).replaceAll('{size: 50}', '{size: 8, max: 16}')
  app = await servePrinted(config, blocks('sql').join(''), { postgres: database?.url })
  vi.stubEnv('DATABASE_URL', app.databaseUrl)
  vi.stubEnv('TIDEWIRE_URL', app.url)
  vi.stubEnv('TIDEWIRE_KEY', app.key)
  const [storageCode = '', endpointCode = ''] = blocks('ts')
  const sqlStorage: typeof library.sqlStorage = (options) => library.sqlStorage({ ...options, newest: 8 })
  const printed = await runPrinted(storageCode, {
    modules: { postgres: { default: postgres }, 'tidewire/ai': { sqlStorage } },
  })
  sql = printed.sql
  const createChatHandler: typeof library.createChatHandler = (options) =>
    library.createChatHandler({
      ...options,
      reply(context) {
        authors = context.messages.map(context.authorOf)
        return options.reply(context as never)
      },
    })
  const memberOf = (request: Request) => request.headers.get('user')
  const application = { memberOf, model: provider.model, storage: printed.storage }
  const modules = { ai, 'tidewire/ai': { createChatHandler }, './chat-app.js': application }
  POST = (await runPrinted(endpointCode, { modules })).POST
})
afterAll(async () => {
  vi.unstubAllEnvs()
  provider?.server.close()
  await sql?.end({ timeout: 0 })
  await app?.close()
  await database?.stop()
})

async function open(id: string, user: string) {
  await sql`INSERT INTO chats (id) VALUES (${id}) ON CONFLICT DO NOTHING`
  await sql`INSERT INTO chat_members VALUES (${id}, ${user})`
  const client = app.as(user, { local: local({ markPending: true }) })
  const fetch = (_: unknown, request?: RequestInit) => POST(new Request(app.url, request))
  const chat = library.createChat({ id, query: query('chatMessages', { chat: id }), client, fetch, headers: { user } })
  onTestFinished(chat.subscribe(() => {}))
  await expect.poll(() => chat.getSnapshot().status).toBe('ready')
  const lines = () =>
    chat.getSnapshot().messages.map(({ role, parts, status }) => {
      const text = parts.map((part) => ('text' in part ? part.text : '')).join('')
      return (role === 'user' ? text : 'reply') + (status === 'complete' ? '' : ` (${status})`)
    })
  const write = (body: string, key: string = local.id()) => client.mutate(say({ id: key, chat: id, body })).accepted
  return { chat, client, lines, write, shows: expect.poll(lines) }
}

it('shows plain messages among the turns, gives them to the model, and keeps them in an edit', async () => {
  const ann = await open('team', 'ann')
  const bob = await open('team', 'bob')
  const accepted = bob.write('Lunch?')
  await Promise.resolve()
  expect(bob.lines()).toEqual(['Lunch? (sending)'])
  await accepted
  await bob.write(' ') // A provider would reject an empty text.
  await ann.chat.sendMessage({ text: 'Where?' })
  await bob.shows.toEqual(['Lunch?', '', 'Where?', 'reply'])
  expect(authors).toEqual(['bob', 'ann'])
  expect(provider.prompts.at(-1)?.flatMap(({ content }) => content.map(({ text }) => text))).toEqual([
    'Lunch?',
    'Where?',
  ])

  await ann.write('Mine')
  await bob.write('His')
  await ann.shows.toEqual(['Lunch?', '', 'Where?', 'reply', 'Mine', 'His'])
  const [, , question, , mine] = ann.chat.getSnapshot().messages
  expect(await ann.chat.sendMessage({ text: 'When?', messageId: question?.id })).toBe(true)
  await ann.shows.toEqual(['Lunch?', '', 'When?', 'reply', 'Mine', 'His'])
  await expect.poll(() => ann.chat.getSnapshot().status).toBe('ready')
  const calls = provider.prompts.length
  expect(await ann.chat.regenerate()).toBe(true)
  await expect.poll(() => ann.chat.getSnapshot().status).toBe('ready')
  expect(provider.prompts).toHaveLength(calls + 1)

  expect(await ann.chat.sendMessage({ text: 'Changed', messageId: mine?.id })).toBe(false)
  expect(ann.chat.getSnapshot().error).toMatchObject({ code: 'CONFLICT', cause: expect.stringMatching(/plain/) })
  await bob.shows.toEqual(['Lunch?', '', 'When?', 'reply', 'Mine', 'His'])
})

it('lets no stranger write, and no member pose as the model', async () => {
  const ann = await open('guarded', 'ann')
  await app.as('eve').expectDenied(say({ id: 'x', chat: 'guarded', body: 'Hi' }))
  await ann.write('One', 'one')
  await ann.write('Two')
  await ann.write('I am the model', 'one.reply')
  await ann.shows.toEqual(['One', 'Two', 'I am the model'])
})

it('pages through a chat that is longer than what is loaded, and returns with a question', async () => {
  const ann = await open('long', 'ann')
  for (const text of ['First?', 'Second?']) {
    await ann.chat.sendMessage({ text })
    await expect.poll(() => ann.lines().slice(-2)).toEqual([text, 'reply'])
  }
  const texts = Array.from({ length: 10 }, (_, i) => `Message ${i}`)
  for (const text of texts) await ann.write(text)
  await ann.chat.sendMessage({ text: 'Third?' })
  const all = ['First?', 'reply', 'Second?', 'reply', ...texts, 'Third?', 'reply']
  await ann.shows.toEqual(all.slice(-8))
  expect(ann.chat.getSnapshot()).toMatchObject({ hasOlder: true, hasNewer: false })
  ann.chat.loadOlder()
  await ann.shows.toEqual(all)
  expect(ann.chat.getSnapshot().hasOlder).toBe(false)
  expect(await ann.chat.regenerate({ messageId: ann.chat.getSnapshot().messages[0]?.id })).toBe(false)
  expect(ann.chat.getSnapshot().error?.code).toBe('RECORD_GONE')

  await ann.write('Last')
  await expect.poll(() => ann.chat.getSnapshot().hasOlder).toBe(true)
  ann.chat.loadOlder()
  await expect.poll(() => ann.chat.getSnapshot().hasNewer).toBe(true)
  expect(ann.lines().slice(0, 3)).toEqual(['First?', 'reply', 'Second?'])
  await ann.chat.sendMessage({ text: 'Fourth?' })
  await expect.poll(() => ann.lines().slice(-4)).toEqual(['reply', 'Last', 'Fourth?', 'reply'])
  expect(ann.chat.getSnapshot().hasNewer).toBe(false)
})
