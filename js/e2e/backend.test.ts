import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { defineChannel, defineMutation, defineQuery } from '../src/index.js'
import { type Backend, createBackend, Refusal, toNodeHandler, type WebhookEvent } from '../src/server/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { clientOf } from './backend-client.js'
import { servePrinted } from './printed.js'
import { DemoServer } from './server.js'

const SECRET = `whsec_${btoa('the-secret-that-the-backend-has')}`
const KEY = 'backend-key-0123456789'
const room = defineChannel('room.{id}').types<{ message: { text: string }; presence: { name: string } }>()
const names = new Map<string | undefined, string>()
const banned = new Set<string | undefined>()
const checkoutKeys: string[] = []
const errors: string[] = []
const events: WebhookEvent[] = []

const handler = createBackend({ secret: SECRET }).handler({
  connect: ({ headers }) => ({ id: headers.get('authorization')?.replace('Bearer ', '') ?? '', claims: { org: 'a' } }),
  subscribe({ actor, params }) {
    if (params.id === 'broken') throw new Error('the database is down')
    if (banned.has(actor.id)) throw new Refusal('BANNED')
    return { allow: ['subscribe', 'publish', 'presence'], presenceData: { name: names.get(actor.id) } }
  },
  publish: ({ data }) => ({ data: { text: (data as { text: string }).text.trim() } }),
  state: ({ params }) => params,
  query: ({ name, input }) => name === 'notes' && (input as { id: number }).id === 1,
  mutate: ({ name }) => name === 'checkout',
  mutations: {
    checkout({ actor, input, key }) {
      if ((input as { cart: number }).cart === 0) throw new Refusal('EMPTY', 'The cart is empty.')
      if (checkoutKeys.push(key) === 1) throw new Error('a deadlock')
      return { buyer: actor.id, org: actor.claims.org }
    },
  },
  webhook(event) {
    if (!('channel' in event) || event.channel !== 'room.watched') return
    events.push(event)
    if (events.length === 1) throw new Error('the first delivery fails')
  },
  onError: (error) => errors.push(String(error)),
})

let application: Server
let database: RunningTestServer
let server: DemoServer
let tw: Backend

async function listen(listener: RequestListener): Promise<Server> {
  const http = createServer(listener)
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve))
  return http
}
const urlOf = (http: Server) => `http://127.0.0.1:${(http.address() as AddressInfo).port}`
function stop(http: Server): void {
  http.closeAllConnections()
  http.close()
}

beforeAll(async () => {
  // A test server creates the SQLite file, so that the program sqlite3 is not needed.
  const tables = 'CREATE TABLE notes (id INTEGER PRIMARY KEY); INSERT INTO notes VALUES (1), (2)'
  database = await servePrinted('channels: [{pattern: unused, guard: public}]', tables)
  application = await listen(toNodeHandler(handler))
  server = await DemoServer.start(`
database: ${database.databaseUrl}
backend_keys: [{name: app, key: ${KEY}}]
app: {url: "${urlOf(application)}/tidewire", secret: "${SECRET}", ask: connect, headers: Authorization, timeout: 25s}
timing: {presence_grace: 100ms}
channels:
  - {pattern: "room.{id}", guard: app, publish: app, state: app, presence: true, history: {size: 3},
     webhooks: [joined, left, occupied, vacated]}
queries: [{name: notes, from: notes, visible: "TRUE", where: id = $id, guard: app}]
mutations: [{name: checkout, call: /checkout, guard: app}]
`)
  tw = createBackend({ url: server.url, key: KEY, timeoutMs: 25_000 })
})
afterAll(async () => {
  await server?.stop()
  await database?.close()
  stop(application)
})

/** Connects a user and subscribes to a room. */
async function enter(user: string, id: string) {
  const client = clientOf(server.url, user)
  const channel = client.channel(room({ id }))
  const heard: string[] = []
  channel.on('message', ({ data }) => heard.push(data.text))
  await expect.poll(() => channel.state.getSnapshot().status).toBe('live')
  return { client, channel, heard }
}

it('publishes, and reads history', async () => {
  const { channel, heard } = await enter('ann', 'a|b')
  const ref = room({ id: 'a|b' })
  expect(channel.state.getSnapshot()).toMatchObject({ data: { id: 'a|b' } })
  const { epoch = '' } = await tw.publish(ref, { text: 'one' })
  await channel.publish({ text: ' two ' })
  await expect.poll(() => heard).toEqual(['one', 'two'])
  const second = { offset: 2, data: { text: 'two' }, from: { actor: 'ann' } }
  expect(await tw.history(ref, { after: { offset: 1, epoch } })).toMatchObject({ first: 1, messages: [second] })
  expect(await tw.history(ref, { after: { offset: 0, epoch }, limit: 1 })).toMatchObject({ messages: [{ offset: 1 }] })
  expect(await tw.history(ref, { last: 1 })).toMatchObject({ epoch, messages: [second] })
  expect(await tw.read(ref, { last: 1 })).toMatchObject({ offset: 2, messages: [second] })
  await expect(tw.history(ref, { after: { offset: 1, epoch: 'old' } })).rejects.toMatchObject({ code: 'HISTORY_GAP' })
  await expect(tw.publish('undeclared', 1)).rejects.toMatchObject({ code: 'TOPIC_FORBIDDEN' })
})

it('stores a message once when its response is lost', async () => {
  let attempts = 0
  const proxy = await listen(async (request, response) => {
    const body = Buffer.concat(await request.toArray())
    const headers = { authorization: `Bearer ${KEY}` }
    const text = await (await fetch(server.url + request.url, { method: 'POST', headers, body })).text()
    attempts++
    if (attempts === 1) response.destroy()
    else response.end(text)
  })
  onTestFinished(() => stop(proxy))
  const behindProxy = createBackend({ url: urlOf(proxy), key: KEY })
  expect(await behindProxy.publish('room.lost', 1)).toMatchObject({ offset: 1, duplicate: true })
  expect((await tw.history('room.lost')).messages).toHaveLength(1)
})

it("lists members with the backend's data, and revokes them", async () => {
  const user = 'team/bo'
  const ref = room({ id: 'members' })
  const listed = async () => (await tw.presence(ref)).members.map(({ id, data }) => `${id} ${data?.name}`)
  expect(await tw.presence(ref)).toEqual({ members: [], total: 0 })
  names.set(user, 'Bo')
  const { channel } = await enter(user, 'members')
  channel.presence({ name: 'The Administrator' })
  await expect.poll(listed).toEqual(['team/bo Bo'])

  names.set(user, 'Bo B.')
  await tw.reauthorize(user)
  await expect.poll(listed).toEqual(['team/bo Bo B.'])

  banned.add(user)
  await tw.reauthorize(user)
  await expect.poll(() => channel.state.getSnapshot()).toMatchObject({ error: { reason: 'BANNED' } })
  await expect.poll(listed).toEqual([])
})

it('unsubscribes and disconnects a user', async () => {
  const { client, channel } = await enter('cy', 'leaving')
  await tw.unsubscribe('cy', room({ id: 'leaving' }))
  await expect.poll(() => channel.state.getSnapshot()).toMatchObject({ error: { code: 'TOPIC_FORBIDDEN' } })
  const { client: staying } = await enter('cy', 'staying')
  const statuses: string[] = []
  staying.connection.subscribe(({ status }) => statuses.push(status))
  client.close()
  await tw.disconnect('cy')
  await expect.poll(() => statuses.some((status) => status !== 'connected')).toBe(true)
})

it('gets webhook events, and the one that failed again', async () => {
  names.set('flo', 'Flo')
  const { client, channel } = await enter('flo', 'watched')
  await expect.poll(() => events.length).toBe(2)
  channel.presence({ name: 'Somebody else' })
  await expect.poll(() => events.length).toBe(3)
  client.close()
  await expect.poll(() => events.length).toBe(5)
  const types = events.map(({ type }) => type)
  expect(types.slice(0, 3)).toEqual(['occupied', 'occupied', 'joined'])
  expect(types.slice(3).sort()).toEqual(['left', 'vacated'])
  expect(events[1]).toEqual(events[0])
  const position = { partition: expect.any(Number), epoch: expect.any(String), seq: expect.any(Number) }
  expect(events[2]).toMatchObject({ ...position, actor: 'flo', data: { name: 'Flo' } })
})

it('fails only the subscription whose callback throws', async () => {
  const { client } = await enter('di', 'working')
  await expect(client.channel('room.broken').publish(1)).rejects.toMatchObject({ code: 'GUARD_FAILED' })
  expect(errors).toContain('Error: the database is down')
  await client.channel(room({ id: 'working' })).publish({ text: 'still here' })
})

it('guards queries, and runs a mutation again under its key', async () => {
  const client = clientOf(server.url, 'ed')
  const notes = defineQuery<{ id: number }>('notes')
  expect(await client.read(notes({ id: 1 }))).toEqual([{ id: 1 }])
  await expect(client.read(notes({ id: 2 }))).rejects.toMatchObject({ reason: 'NOT_ALLOWED' })
  await expect(tw.read(notes({ id: 2 }))).rejects.toMatchObject({ reason: 'NOT_ALLOWED' })

  const checkout = defineMutation<{ cart: number }>('checkout')
  expect(await client.mutate(checkout({ cart: 1 })).accepted).toEqual({ buyer: 'ed', org: 'a' })
  expect(checkoutKeys).toEqual([checkoutKeys[0], checkoutKeys[0]])
  const refusal = { code: 'MUTATION_REFUSED', reason: 'EMPTY', cause: 'The cart is empty.' }
  await expect(client.mutate(checkout({ cart: 0 })).accepted).rejects.toMatchObject(refusal)
})
