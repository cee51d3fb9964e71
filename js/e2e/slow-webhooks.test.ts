import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { transformSync } from 'esbuild'
import { expect, it, onTestFinished } from 'vitest'
import * as library from '../src/server/index.js'
import { LONG } from '../test/support/settings.js'
import { clientOf } from './backend-client.js'
import { sign, SECRET as TOKEN_SECRET } from './jwt.js'
import { DemoServer } from './server.js'
import { documented } from './site.js'

const SECRET = 'the-secret-that-the-backend-has'
const CALLBACK_MS = 80
// In both sizes, the events of the users take more than twice as long as the server waits.
const { users, timeout } = LONG ? { users: 150, timeout: '5s' } : { users: 14, timeout: '500ms' }
const everybody = Array.from({ length: users }, (_, i) => `user${i}`).sort()

/** Lets all users enter a channel. The backend is down meanwhile, so that their events pile up. */
async function enterAll(listener: RequestListener): Promise<void> {
  let up = false
  const backend = createServer((request, response) =>
    up ? listener(request, response) : response.writeHead(503).end(),
  )
  await new Promise<void>((resolve) => backend.listen(0, '127.0.0.1', resolve))
  const server = await DemoServer.start(`
auth: {jwt: {secret: ${TOKEN_SECRET}}}
app: {url: "http://127.0.0.1:${(backend.address() as AddressInfo).port}", secret: ${SECRET}, timeout: ${timeout}}
channels: [{pattern: "room.{id}", guard: authenticated, presence: true, webhooks: [joined]}]
`)
  onTestFinished(async () => {
    await server.stop()
    backend.closeAllConnections()
    backend.close()
  })
  const channels = everybody.map((user) => clientOf(server.url, sign({ sub: user })).channel('room.7'))
  for (const channel of channels) channel.presence({})
  await expect.poll(() => channels.every((channel) => channel.state.getSnapshot().status === 'live')).toBe(true)
  up = true
}

/** Runs the guide's example, with a body for the function that it only declares. */
function handlerOfTheGuide(recordVisit: (actor: string) => Promise<void>): library.Handler {
  const { code } = transformSync(documented('guides/webhooks.md', 'export const POST'), { loader: 'ts', format: 'cjs' })
  const module = { exports: {} as { POST: library.Handler } }
  const run = new Function('module', 'require', 'process', 'recordVisit', code)
  run(module, () => library, { env: { APP_SECRET: SECRET } }, recordVisit)
  return module.exports.POST
}

// Shows D12.
it("the guide's handler gets each event once although its callback is slow", async () => {
  const visits: string[] = []
  let running = 0
  let mostAtOnce = 0
  const handler = handlerOfTheGuide(async (actor) => {
    running++
    mostAtOnce = Math.max(mostAtOnce, running)
    await sleep(CALLBACK_MS)
    running--
    visits.push(actor)
  })
  await enterAll(library.toNodeHandler(handler))
  await expect.poll(() => [...visits].sort(), { timeout: 60_000 }).toEqual(everybody)
  expect(mostAtOnce).toBe(1)
})

// Shows D12.
it('a slow handler that knows nothing of acknowledgements gets all events', async () => {
  const acknowledged = new Set<string>()
  const bodies = new Map<unknown, Set<string>>()
  await enterAll(async (request, response) => {
    const body = (await json(request)) as { events: { actor?: string }[] }
    const id = request.headers['webhook-id']
    bodies.set(id, (bodies.get(id) ?? new Set<string>()).add(JSON.stringify(body)))
    await sleep(CALLBACK_MS * body.events.length)
    if (response.destroyed) return
    for (const { actor } of body.events) if (actor) acknowledged.add(actor)
    response.writeHead(204).end()
  })
  await expect.poll(() => [...acknowledged].sort(), { timeout: 60_000 }).toEqual(everybody)
  expect([...bodies.values()].filter((same) => same.size > 1)).toEqual([])
})
