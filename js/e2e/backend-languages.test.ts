import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createBackend } from '../src/server/index.js'
import { DemoServer } from './server.js'

const PLAIN_SECRET = 'the-secret-that-the-backend-has'
const SECRET = `whsec_${btoa(PLAIN_SECRET)}`
const KEY = 'backend-key-0123456789'
const cwd = fileURLToPath(new URL('../../examples/backends/stdlib', import.meta.url))

// Each program reads calls such as ["verify", …] as JSON, and prints their results.
const python = `
import json, sys, realtime
def call(name, *args):
    return realtime.publish(*args) if name == "publish" else realtime.verify(*args[:4], args[4].encode())
print(json.dumps([call(*one) for one in json.load(sys.stdin.buffer)]))`
const php = `
require 'realtime.php';
$calls = json_decode(stream_get_contents(STDIN), true);
echo json_encode(array_map(fn ($one) => $one[0](...array_slice($one, 1)), $calls));`
const ruby = `
require "./realtime"
puts JSON.generate(JSON.parse(STDIN.binmode.read).map { |one| send(*one) })`

let server: DemoServer
beforeAll(async () => {
  server = await DemoServer.start(`
backend_keys: [{name: app, key: ${KEY}}]
channels: [{pattern: "room.{id}", guard: public, history: {size: 10}}]
`)
})
afterAll(() => server?.stop())

function signed(age: number, secret = SECRET, body = '{"ask":["Möwe 🐦"]}') {
  const time = Math.floor(Date.now() / 1000) - age
  return { time: `${time}`, signature: new Webhook(secret).sign('msg_1', new Date(time * 1000), body), body }
}

describe.for([
  ['python3', '-B', '-c', python],
  ['php', '-r', php],
  // Only `make long` installs Ruby.
  ...(process.env.TIDEWIRE_TEST_LONG === '1' ? [['ruby', '-e', ruby]] : []),
])('the documented functions in %s', ([program = '', ...args]) => {
  function run(...calls: unknown[][]) {
    const env = { ...process.env, TIDEWIRE_URL: server.url, TIDEWIRE_KEY: KEY }
    const { status, stdout, stderr } = spawnSync(program, args, { cwd, env, input: JSON.stringify(calls) })
    if (status !== 0) throw new Error(`${program} failed: ${stdout}${stderr}`)
    return JSON.parse(String(stdout))
  }

  it('publish once for each id, and raise on a rejection', async () => {
    const channel = `room.${program}`
    const call = ['publish', channel, { text: 'Möwe 🐦' }, 'm1']
    expect(run(call, call)).toMatchObject([{ offset: 1 }, { offset: 1, duplicate: true }])
    const { messages } = await createBackend({ url: server.url, key: KEY }).history(channel)
    expect(messages).toMatchObject([{ id: 'm1', data: { text: 'Möwe 🐦' } }])
    expect(() => run(['publish', 'undeclared', 1, 'm2'])).toThrow(/403/)
  })

  it('accept valid signatures only', () => {
    const good = { ...signed(0), secret: SECRET }
    const wrong = signed(0, btoa('another-secret-0123456789'))
    const cases = [
      { valid: true, ...good },
      { valid: true, ...good, secret: PLAIN_SECRET },
      { valid: true, ...good, signature: `${wrong.signature} ${good.signature}` },
      { valid: false, ...good, ...wrong },
      { valid: false, ...good, ...signed(360) },
      { valid: false, ...good, ...signed(-600) },
      { valid: false, ...good, body: `${good.body} ` },
      { valid: false, ...good, time: '', signature: '' },
      { valid: false, ...good, signature: 'v1,ö' },
      { valid: false, ...signed(0, btoa('short')), secret: 'short' },
    ]
    const calls = cases.map(({ secret, time, signature, body }) => ['verify', secret, 'msg_1', time, signature, body])
    expect(run(...calls)).toEqual(cases.map(({ valid }) => valid))
  })
})
