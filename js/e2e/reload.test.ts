import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { expect, inject, it, onTestFinished } from 'vitest'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

const KEY = 'admin-key-0123456789'
const database = join(inject('folder'), 'reload.db')
const config = (visible: string, guard: string) => `
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: ops, key: ${KEY}, role: admin}]
entities: [{name: card, from: cards, visible: ${visible}}]
queries: [{name: board, entity: card, order: id, guard: "${guard}"}]
`
const shows = (tab: Page, text: string) => expect.poll(() => tab.textContent('body')).toBe(text)

// Shows F14.
it('a reload applies the new rules to open pages', async () => {
  execFileSync('sqlite3', [
    database,
    `CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT); INSERT INTO cards VALUES (1, 'open'), (2, 'secret')`,
  ])
  const server = await DemoServer.start(config('id > 0', 'public'))
  onTestFinished(() => server.stop())
  const fixture = await Fixture.serve(server.url, 'reload.ts', {
    scripts: { '/relay.js': 'relay/worker.ts' },
    globals: { token: sign({ sub: 'ann' }) },
  })
  onTestFinished(() => fixture.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const context = await browser.newContext()
  await allowSlowWorker(context)

  const tabs: Page[] = []
  async function open(search: string, text: string): Promise<void> {
    const tab = await context.newPage()
    tabs.push(tab)
    await tab.goto(`${fixture.url}/${search}`)
    await shows(tab, text)
  }
  async function reload(visible: string, guard: string, text: string): Promise<void> {
    writeFileSync(server.file('tidewire.yaml'), config(visible, guard))
    const headers = { Authorization: `Bearer ${KEY}` }
    expect((await fetch(`${server.url}/v1/config/reload`, { method: 'POST', headers })).status).toBe(200)
    for (const tab of tabs) await shows(tab, text)
  }

  for (const search of ['', '?share', '?share']) await open(search, 'live open secret')
  await reload('id = 1', 'public', 'live open')
  await open('?share', 'live open')
  await reload('id = 1', 'false', 'refused')
})
