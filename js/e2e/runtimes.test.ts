import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeAll, describe, expect, inject, it } from 'vitest'
import { runtimes } from './runtimes.js'
import { DemoServer } from './server.js'

const js = fileURLToPath(new URL('..', import.meta.url))
// What a program uses: all but tabs, and what needs a document.
const SUITES = ['channel/', 'client/vectors', 'connection/connection', 'connection/token', 'match/match', 'protocol/frames', 'query/query', 'server/']
const NAMES = ['Node', 'Bun', 'Deno'] as const
const CONFIG = `
auth: {anonymous: true}
channels: [{pattern: "chat.{room}", guard: public, write: true, history: {size: 100, ttl: 1h}}]
`

// It installs the runtimes.
describe.runIf(process.env['TIDEWIRE_TEST_LONG'] === '1')('the package in other runtimes', { timeout: 300_000 }, () => {
  let found: ReturnType<typeof runtimes>
  beforeAll(() => {
    found = runtimes(mkdtempSync(join(inject('folder'), 'runtimes-')))
  }, 300_000)

  // Shows K28.
  it.for(NAMES)('%s passes the suite without tabs, and runs a program with its own WebSocket to the end', async (name) => {
    const [program, ...args] = found[name]
    const run = (...more: string[]) => execFileSync(program, [...args, ...more], { cwd: js, encoding: 'utf8', stdio: 'pipe', timeout: 240_000 })
    const report = join(inject('folder'), `${name}-report.json`)
    run('node_modules/vitest/vitest.mjs', 'run', '--reporter=json', `--outputFile=${report}`, ...SUITES.map((suite) => `test/${suite}`))
    const { numTotalTests, numFailedTests, success } = JSON.parse(readFileSync(report, 'utf8')) as Record<string, unknown>
    expect([numFailedTests, success]).toEqual([0, true])
    expect(numTotalTests).toBeGreaterThan(300)

    const server = await DemoServer.start(CONFIG)
    try {
      expect(run('e2e/fixtures/program.mjs', join(js, 'dist/index.js'), `${server.url}/v1/socket`)).toBe('["hello"]\n')
    } finally {
      await server.stop()
    }
  })
})
