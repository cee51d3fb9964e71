import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page as Tab } from 'playwright-core'
import { expect, inject, it, onTestFinished, vi } from 'vitest'
import * as desk from '../../internal/cli/testdata/desk/tidewire.gen.js'
import { createClient } from '../src/index.js'
import { local } from '../src/local/index.js'
import { LONG } from '../test/support/settings.js'
import { launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/desk.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

async function startDesk() {
  const read = (name: string) => readFileSync(new URL(`../../internal/cli/testdata/desk/${name}`, import.meta.url))
  const database = join(mkdtempSync(join(inject('folder'), 'desk-')), 'desk.db')
  const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', database, text]).toString().trim()
  sql(read('schema.sql').toString())
  const server = await DemoServer.start(
    `database: sqlite:${database}\nauth: {jwt: {secret: ${SECRET}}}\n${read('tidewire.yaml')}`,
  )
  onTestFinished(() => server.stop())
  return { server, sql }
}

it('50 clients that vote offline add exactly 50, also if the server is killed before they hear of it', async () => {
  const { server, sql } = await startDesk()
  sql("INSERT INTO tickets (title) VALUES ('by steps'), ('by increment')")
  let highest = 0
  const voters = Array.from({ length: 50 }, (_, i) => {
    const client = createClient({
      url: `${server.url}/v1/socket`,
      token: sign({ sub: `user${i}` }),
      backoff: { minMs: 50, maxMs: 300 },
      local: local({ storage: new Map<string, string>() }),
    })
    onTestFinished(() => client.close())
    const tickets = client.query(desk.tickets())
    const votes = () => tickets.getSnapshot().rows.map((row) => row.votes)
    tickets.subscribe(() => {
      highest = Math.max(highest, ...votes())
    })
    return { client, votes }
  })
  const allShow = (votes: number[]) =>
    expect.poll(() => voters.map((voter) => voter.votes())).toEqual(voters.map(() => votes))
  await allShow([0, 0])

  await server.stop()
  const writes = voters.flatMap(({ client }) => [
    client.mutate(desk.vote({ id: 1 })),
    client.mutate(desk.addVotes({ id: 2, by: 1 })),
  ])
  await allShow([1, 1])

  // Every write commits and its patch arrives, but no response does.
  const send = fetch
  const losing = vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
    const response = await send(url, init)
    if (String(init?.body).includes('"key"')) throw new TypeError('the response was lost')
    return response
  })
  onTestFinished(() => losing.mockRestore())
  await server.start()
  await allShow([50, 50])
  await server.stop('SIGKILL')
  losing.mockRestore()
  await server.start()

  await Promise.all(writes.map((write) => write.settled))
  await allShow([50, 50])
  expect([highest, sql('SELECT votes FROM tickets'), sql('SELECT count(*) FROM votes')]).toEqual([50, '50\n50', '50'])
})

// The first tab has the outbox's lock, so it sends what the second one writes.
it.runIf(LONG).each(['a previous', 'a current'])(
  'a parent with children, made offline, survives a reload and is sent by %s tab',
  async (sender) => {
    const { server, sql } = await startDesk()
    const site = await Fixture.serve(server.url, 'desk.ts', { globals: { token: sign({ sub: 'ann' }) } })
    onTestFinished(() => site.stop())
    const browser = await launch()
    onTestFinished(() => browser.close())
    const context = await browser.newContext()
    const [first, tab] = [await context.newPage(), await context.newPage()]
    const shows = (on: Tab, state: object) => expect.poll(() => on.evaluate(() => page.state())).toMatchObject(state)
    const isCurrent = sender === 'a current'
    await first.goto(`${site.url}/${isCurrent ? '' : '?previous'}`)
    await shows(first, { status: 'live', durable: true })
    await tab.goto(site.url)
    await tab.evaluate(() => page.open('Desk', []))

    await server.stop()
    await tab.evaluate(() => {
      void page.open('Printer', ['Toner', 'Paper'])
      page.vote()
      page.read(1)
    })
    await shows(first, { pending: 3 })
    await tab.reload()
    const rest = ['Desk has 0', 'Printer has 1']
    await shows(tab, { rows: [...rest, 'Paper in Printer', 'Printer read 1-1 x1', 'Toner in Printer'].sort() })
    await tab.evaluate(() => {
      page.edit('Paper', 'A4')
      page.read(2)
    })
    const rows = [...rest, 'A4 in Printer', 'Printer read 1-2 x2', 'Toner in Printer'].sort()
    const current = isCurrent ? [tab, first] : [tab]
    await shows(first, { pending: 5 })
    for (const one of current) {
      await shows(one, { rows })
      await one.evaluate(() => page.history())
    }

    await server.start()
    for (const one of [first, tab]) await shows(one, { status: 'live', rows, pending: 0, failed: [] })
    for (const one of current) expect(await one.evaluate(() => page.history())).toEqual([rows.join()])
    expect(sql('SELECT * FROM tickets; SELECT * FROM items; SELECT * FROM markers').split('\n')).toEqual([
      '1|Desk|0',
      '2|Printer|1',
      '1|2|Toner',
      '2|2|A4',
      '1|2|ann|1|2|2',
    ])
  },
)
