import { spawn } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { expect, inject, it, onTestFinished } from 'vitest'
import { readStream } from '../src/server/index.js'
import { installLocked } from './locked.js'
import { DemoServer, freePort, until } from './server.js'

const key = 'backend-key-0123456789abcdef'

// The worker reports each path that has met a network error, and writes until it is told to finish.
const WORKER = `
import { createBackend, createStream } from '../src/server/index.js'

const failed = new Set()
let finished = false
const realFetch = fetch
globalThis.fetch = (url, options) => realFetch(url, options).catch((error) => {
  failed.add(new URL(url).pathname)
  throw error
})
async function* numbers() {
  for (let i = 0; !finished; i++) {
    yield i
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}
const actions = {
  failed: () => [...failed],
  finish: () => (finished = true),
  publish: () => createBackend(ENDPOINT).publish('news', 'hello'),
  pipe: async () => (await createStream('reply.1', ENDPOINT, { lease: true })).pipe(numbers()),
}
export default { fetch: async (request) => Response.json(await actions[new URL(request.url).pathname.slice(1)]()) }
`

/** Starts workerd, whose only way out leads to the server. The result calls an action. */
async function startWorker(folder: string, url: string): Promise<(action: string) => Promise<string>> {
  installLocked('workerd', folder)
  await build({
    stdin: { contents: WORKER, resolveDir: fileURLToPath(new URL('.', import.meta.url)) },
    define: { ENDPOINT: JSON.stringify({ url, key, retryMs: 90_000 }) },
    bundle: true,
    format: 'esm',
    outfile: join(folder, 'worker.js'),
  })
  const address = `127.0.0.1:${await freePort()}`
  writeFileSync(
    join(folder, 'config.capnp'),
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (
          modules = [(name = "worker.js", esModule = embed "worker.js")],
          compatibilityDate = "2025-01-01", globalOutbound = "tidewire")),
        (name = "tidewire", external = (address = "${new URL(url).host}", http = ()))],
      sockets = [(name = "http", address = "${address}", http = (), service = "main")]);`,
  )
  // The package's command is a wrapper, which would not pass the signal on.
  const program: string = createRequire(join(folder, 'package.json'))('workerd').default
  const worker = spawn(program, ['serve', 'config.capnp'], {
    cwd: folder,
    stdio: 'inherit',
  })
  onTestFinished(() => void worker.kill('SIGKILL'))
  const call = (action: string) => fetch(`http://${address}/${action}`).then((response) => response.text(), String)
  await until("workerd's start", async () => (await call('failed')) === '[]')
  return call
}

// It installs workerd.
it.runIf(process.env.TIDEWIRE_TEST_LONG === '1')(
  'publishes and pipes from workerd across a restart of the server',
  { timeout: 300_000 },
  async () => {
    const folder = mkdtempSync(join(inject('folder'), 'workerd-'))
    const server = await DemoServer.start(`
auth: {anonymous: true}
backend_keys: [{name: app, key: ${key}}]
streams: {objects: 'sqlite:${join(folder, 'streams.db')}'}
channels: [{pattern: news, guard: public, write: true}]
durable_streams: [{pattern: 'reply.*', guard: public, write: true, lease: 1h}]
`)
    onTestFinished(() => server.stop())
    const call = await startWorker(folder, server.url)
    const stored = async () => (await readStream('reply.1', { url: server.url, key }).catch(() => {}))?.values ?? []

    const piped = call('pipe')
    await until('the first value', async () => (await stored()).length > 0)
    await server.stop()
    const published = call('publish')
    await until('two network errors', async () => JSON.parse(await call('failed')).length >= 2)
    await server.start()
    await call('finish')

    expect(await published).toContain('"id"')
    expect(await piped).toBe('"writer"')
    const values = await stored()
    expect(values.length).toBeGreaterThan(1)
    expect(values).toEqual(values.map((_, i) => i))
  },
)
