import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { liveEndpoints } from '../../src/endpoints/index.js'

beforeEach(() => {
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  vi.spyOn(globalThis, 'fetch')
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
})

/** Starts a server in Tidewire's place, and returns its address. */
async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function ticketFrom(url: string, timeoutMs = 60_000) {
  const live = liveEndpoints({ url, key: 'key', timeoutMs })
  const handler = live(() => {
    live.record('select $1', ['é'])
    return new Response()
  })
  const response = await handler(new Request('http://app.test/tasks', { headers: { 'Tidewire-Live': '1' } }))
  return response.headers.get('tidewire-ticket')
}

it.each([
  ['Node.js/26', 0],
  ['Cloudflare-Workers', 2],
])('%s posts two requests with %i calls of fetch', async (userAgent, fetches) => {
  vi.stubGlobal('navigator', { userAgent })
  const posts: unknown[] = []
  const url = await serve(async (request, response) => {
    posts.push({ url: request.url, headers: request.headers, body: await json(request) })
    response.end('{"ticket":"ticket"}')
  })
  expect([await ticketFrom(`${url}/base/`), await ticketFrom(`${url}/base/`)]).toEqual(['ticket', 'ticket'])
  expect(posts[1]).toMatchObject({
    url: '/base/v1/tickets',
    headers: { authorization: 'Bearer key', 'content-type': 'application/json', 'tidewire-route': '%2Ftasks' },
    body: { statements: [{ sql: 'select $1', params: ['é'] }] },
  })
  expect(fetch).toHaveBeenCalledTimes(fetches)
})

it.each<[string, RequestListener, number, string]>([
  ['no answer', () => {}, 20, 'no answer in 20 ms; if this process is busy'],
  ['half an answer', (_, response) => response.write('{'), 50, 'no answer in 50 ms'],
  ['a closed connection', ({ socket }) => socket.destroy(), 60_000, 'CONNECTION_FAILED'],
  ['a cut answer', ({ socket }, response) => response.write('{', () => socket.destroy()), 60_000, 'CONNECTION_FAILED'],
  ['a wrong key', (_, response) => response.writeHead(401).end('{"code":"KEY_INVALID"}'), 60_000, 'KEY_INVALID'],
  ['another server', (_, response) => response.end('<html>'), 60_000, 'no Tidewire server'],
])('after %s, the page polls and the log says why', async (_, listener, timeoutMs, cause) => {
  expect(await ticketFrom(await serve(listener), timeoutMs)).toBe('none')
  expect(console.warn).toHaveBeenCalledWith(expect.stringContaining(cause))
})

it('speaks TLS to an address with https, and names a malformed address', async () => {
  const url = await serve((_, response) => response.end('{"ticket":"ticket"}'))
  expect(await ticketFrom(url.replace('http', 'https'))).toBe('none')
  expect(console.warn).toHaveBeenLastCalledWith(expect.stringContaining('SSL'))
  expect(await ticketFrom('no address')).toBe('none')
  expect(console.warn).toHaveBeenLastCalledWith(expect.stringContaining('Invalid URL'))
})
