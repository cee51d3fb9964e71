// The protocol's own test suite, without its optional forks and subscriptions.
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { runConformanceTests } from '@durable-streams/server-conformance-tests'
import { afterAll, beforeAll, beforeEach, describe, inject } from 'vitest'
import { ENGINES, type Engine } from './engines.js'
import { DemoServer } from './server.js'

const KEY = 'backend-key-0123456789abcdef'
const THEIRS = '/v1/stream/'
const OURS = '/v1/durable-streams/'
const LONG = process.env.TIDEWIRE_TEST_LONG === '1'

/** These tests run only in `make long`. Each is a part of a test's full name. */
const LONG_ONLY = [
  // This one waits 5 s for a long poll that takes 20, and then asserts nothing.
  'on 204 timeout',
  // These race with lifetimes of a few seconds. Package durable checks them with a fake clock.
  'TTL Expiration Behavior',
  // These compute for seconds, and repeat other tests with more data.
  'Byte-Exactness Property',
  'Operation Sequence Properties',
  'Immutability Properties',
  'State Hash Verification',
  'chunk-size pagination',
]
/** Each of these waits 20 s for the end of a long poll, so `make long` runs it on one store. */
const WAITING = ['offset=now with long-poll mode (waits', 'offset=now with long-poll on empty stream']

/** The suite has a fixed prefix and sends no key. Requests go to the nodes in turn. */
async function startProxy(nodes: readonly DemoServer[]): Promise<Server> {
  let turn = 0
  const proxy = createServer((incoming, outgoing) => {
    const node = nodes[turn++ % nodes.length] as DemoServer
    const headers = { ...incoming.headers, authorization: `Bearer ${KEY}` }
    const url = node.url + incoming.url?.replace(THEIRS, OURS)
    const upstream = request(url, { method: incoming.method, headers }, (response) => {
      const { location } = response.headers
      outgoing.writeHead(response.statusCode ?? 502, {
        ...response.headers,
        ...(location && { location: location.replace(OURS, THEIRS) }),
      })
      response.pipe(outgoing)
    })
    upstream.on('error', () => outgoing.destroy())
    outgoing.on('close', () => outgoing.writableFinished || upstream.destroy())
    incoming.pipe(upstream)
  })
  // One test computes for seconds, in this very process. An idle timeout would then close the
  // connection just when the next test uses it again.
  proxy.keepAliveTimeout = 0
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return proxy
}

describe.each(LONG ? ['memory', 'SQLite', ...Object.keys(ENGINES)] : ['SQLite'])('on %s', (store) => {
  const options = { baseUrl: '' }
  const nodes: DemoServer[] = []
  let engine: Engine | undefined
  let proxy: Server

  beforeAll(async () => {
    engine = await ENGINES[store]?.()
    const objects = store === 'memory' ? store : `sqlite:${join(inject('folder'), 'conformance.db')}`
    const config = `
${engine ? `cluster: {engine: "${engine.url}"}` : `streams: {objects: "${objects}"}`}
backend_keys: [{name: suite, key: ${KEY}}]
allowed_origins: ['https://example.com']
durable_streams: [{pattern: '**', guard: 'false'}]
`
    for (let i = 0; i < (engine ? 2 : 1); i++) nodes.push(await DemoServer.start(config))
    proxy = await startProxy(nodes)
    options.baseUrl = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  })
  afterAll(async () => {
    proxy?.closeAllConnections()
    proxy?.close()
    for (const node of nodes) await node.stop()
    await engine?.stop()
  })
  const skipped = ['Fork - ', ...(LONG ? [] : LONG_ONLY), ...(LONG && store === 'SQLite' ? [] : WAITING)]
  beforeEach(({ task, skip }) => skip(skipped.some((part) => task.fullTestName.includes(part))))

  runConformanceTests(options)
})
