import { afterAll, beforeAll, expect, it } from 'vitest'
import { defineMutation } from '../src/index.js'
import { createBackend } from '../src/server/index.js'
import { clientOf } from './backend-client.js'
import { DemoServer } from './server.js'
import { documented } from './site.js'
import { pack, Starter } from './starter.js'

const SECRET = 'the-secret-that-the-backend-has'
const KEY = 'backend-key-0123456789'

const guide = documented('guides/backends.md', 'export const POST')
// The guide's route, with bodies for the functions that it only declares. GET returns its log.
const route = `${guide.replace(/^declare .*$/gm, '').replace('console.log', 'log.push')}
const log: string[] = []
export const GET = () => Response.json(log)
async function session(headers: Headers) {
  return headers.get('authorization') === 'Bearer ann' ? { user: 'ann', name: 'Ann' } : null
}
async function isMember(user?: string, room?: string) {
  return user === 'ann' && room === '7'
}
async function placeOrder(user: string | undefined, cart: unknown, key: string) {
  return user && key && (cart as { cart: number }).cart === 1 ? 42 : null
}
`

let starter: Starter
let server: DemoServer

beforeAll(async () => {
  process.env.APP_SECRET = SECRET
  starter = await Starter.start('next', pack(), { 'app/tidewire/[[...path]]/route.ts': route })
  server = await DemoServer.start(`
streams: {objects: memory}
backend_keys: [{name: app, key: ${KEY}}]
app: {url: "${starter.url}/tidewire", secret: ${SECRET}, ask: connect, headers: Authorization, timeout: 25s}
channels: [{pattern: "room.{id}", guard: app, presence: true, webhooks: [vacated]}]
timing: {presence_grace: 100ms}
mutations: [{name: checkout, call: /checkout, guard: authenticated}]
`)
}, 600_000)

afterAll(async () => {
  await server?.stop()
  await starter?.stop()
})

it('a Next.js route authorizes clients, sets their presence data and gets webhooks', async () => {
  const client = clientOf(server.url, 'ann')
  client.channel('room.7').presence({ name: 'Somebody else' })
  const tw = createBackend({ url: server.url, key: KEY })
  await expect.poll(() => tw.presence('room.7')).toMatchObject({ members: [{ id: 'ann', data: { name: 'Ann' } }] })
  await expect(client.channel('room.8').publish(1)).rejects.toMatchObject({ reason: 'NOT_ALLOWED' })
  client.close()
  await expect.poll(async () => (await fetch(`${starter.url}/tidewire`)).json()).toEqual(['room.7 is empty'])
})

it('a Next.js route runs mutations', async () => {
  const client = clientOf(server.url, 'ann')
  const checkout = defineMutation<{ cart: number }>('checkout')
  expect(await client.mutate(checkout({ cart: 1 })).accepted).toEqual({ order: 42 })
  await expect(client.mutate(checkout({ cart: 2 })).accepted).rejects.toMatchObject({ reason: 'SOLD_OUT' })
})

it('a Next.js route rejects a wrong signature', async () => {
  const time = `${Math.floor(Date.now() / 1000)}`
  const headers = { 'webhook-id': '1', 'webhook-timestamp': time, 'webhook-signature': 'v1,AAAA' }
  const response = await fetch(`${starter.url}/tidewire`, { method: 'POST', headers, body: '{"ask":[]}' })
  expect([response.status, await response.json()]).toEqual([401, { detail: 'the signature is wrong' }])
})
