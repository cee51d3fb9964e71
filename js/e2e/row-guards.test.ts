import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, Page as Tab } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/row-guards.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

const KEY = 'admin-key-0123456789abcdef'
const database = join(inject('folder'), 'row-guards.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', database, text])
const status = (tab: Tab) => expect.poll(() => tab.evaluate(() => page.project.state.getSnapshot().status))
let browser: Browser
let server: DemoServer
let fixture: Fixture

beforeAll(async () => {
  sql(`CREATE TABLE projects (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO projects VALUES (7);
    CREATE TABLE members (project_id INTEGER, user_id TEXT, PRIMARY KEY (project_id, user_id))`)
  browser = await launch()
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: ops, key: ${KEY}, role: admin}]
entities: [{name: project, from: projects, visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id)}]
channels: [{pattern: 'project.{id}', guard: authenticated, row: {entity: project}}]
`)
  fixture = await Fixture.serve(server.url, 'row-guards.ts', { scripts: { '/relay.js': 'relay/worker.ts' } })
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
})

async function backend(path: string, body?: object): Promise<unknown> {
  const headers = { Authorization: `Bearer ${KEY}`, 'Content-Type': 'application/json' }
  const request = body ? { method: 'POST', headers, body: JSON.stringify(body) } : { headers }
  return (await fetch(`${server.url}/v1/${path}`, request)).json()
}

it.each([
  ['own', 2],
  ['shared', 1],
])('tabs with their %s connection lose a channel and get it back', async (mode, connections) => {
  const context = await browser.newContext()
  onTestFinished(() => context.close())
  const tabs = [await context.newPage(), await context.newPage()]
  for (const tab of tabs) {
    await tab.goto(`${fixture.url}/?${mode}&token=${sign({ sub: mode })}`)
    await status(tab).toBe('refused')
  }
  const isListedAsRejected = async () => JSON.stringify(await backend(`actors/${mode}`)).includes('"rejected":true')
  expect(await isListedAsRejected()).toBe(true)
  for (const round of [1, 2]) {
    sql(`INSERT INTO members VALUES (7, '${mode}')`)
    for (const tab of tabs) await status(tab).toBe('live')
    expect(await isListedAsRejected()).toBe(false)
    expect(await backend('channels/project.7')).toMatchObject({ subscribers: connections })
    await backend('channels/project.7/messages', { data: round })
    for (const tab of tabs) await expect.poll(() => tab.evaluate(() => page.received)).toContain(round)
    sql(`DELETE FROM members WHERE user_id = '${mode}'`)
    await backend('channels/project.7/messages', { data: 'secret' })
    for (const tab of tabs) await status(tab).toBe('refused')
    expect(await isListedAsRejected()).toBe(true)
  }
  for (const tab of tabs) expect(await tab.evaluate(() => page.received)).toEqual([1, 2])

  // The server keeps a rejected subscription only while a page wants it.
  const kept = async () => JSON.stringify(await backend(`actors/${mode}`)).includes('project.7')
  expect(await kept()).toBe(true)
  for (const tab of tabs) await tab.evaluate(() => page.stop())
  await expect.poll(kept).toBe(false)
})

it('the console says which condition rejects a user', async () => {
  const tab = await browser.newPage()
  onTestFinished(() => tab.close())
  await tab.goto(`${server.url}/console/#/channels/project.7`)
  await tab.getByLabel('API key').fill(KEY)
  await tab.keyboard.press('Enter')
  await tab.getByLabel('Actor id and claims').fill('{"id":"eve"}')
  await tab.getByRole('button', { name: 'Explain' }).click()
  await expect.poll(() => tab.innerText('main')).toMatch(/does not match.*no row in members.*eve/s)
  const images = process.env.TIDEWIRE_SCREENSHOTS
  for (const width of images ? [1280, 390] : []) {
    await tab.setViewportSize({ width, height: 700 })
    await tab.screenshot({ path: join(images as string, `row-guard-${width}.png`), fullPage: true })
  }
  await tab.getByLabel('Actor id and claims').fill('{"id":"ann"}')
  await expect.poll(() => tab.innerText('main')).not.toContain('does not match')

  const user = await browser.newPage()
  onTestFinished(() => user.close())
  await user.goto(`${fixture.url}/?token=${sign({ sub: 'eve' })}`)
  await status(user).toBe('refused')
  await tab.goto(`${server.url}/console/#/actors/eve`)
  await expect.poll(() => tab.innerText('main')).toMatch(/project\.7.*rejected, waiting for access/s)
  if (images) await tab.screenshot({ path: join(images, 'rejected-channel.png'), fullPage: true })
})
