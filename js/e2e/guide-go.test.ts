// Follows the guide "Go pages" in e2e/locked/go-app.
import { execSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Page } from 'playwright-core'
import { expect, it, onTestFinished } from 'vitest'
import { launch, record, screenshot, screenshotFolder, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { startPostgres } from './postgres.js'
import { freePort } from './server.js'

const path = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))
const shows = (tab: Page, ...titles: string[]) => expect.poll(() => tab.locator('li').allInnerTexts()).toEqual(titles)

it("three changed lines show two users each other's tasks, and keep what one of them types", async () => {
  const app = new GuideApp()
  const [appPort, port] = [await freePort(), await freePort()]
  const blocks = blocksOf('go-pages', appPort, port)
  const database = await startPostgres()
  if (!database) throw new Error('PostgreSQL is not installed')
  onTestFinished(() => database.stop())
  onTestFinished(() => app.stopAll())
  database.sql('CREATE TABLE tasks (id serial PRIMARY KEY, team integer, title text)')
  const env = { DATABASE_URL: database.url, ADDR: `127.0.0.1:${appPort}`, TIDEWIRE_URL: `http://127.0.0.1:${port}` }
  const shell = (command: string) => execSync(command, { cwd: app.folder, env: { ...app.env, ...env }, stdio: 'pipe' })

  cpSync(path('locked/go-app'), app.folder, { recursive: true })
  const [replace = '', require, init, dev] = blocks('sh').join('').split('\n')
  shell(`${replace.replace('../tidewire/', path('../../'))} && ${require} && ${init}`)
  await app.start(`${dev} --no-open --port ${port}`, `${env.TIDEWIRE_URL}/readyz`, env)
  const [diff = ''] = blocks('diff')
  expect(diff.match(/^\+\t/gm)).toHaveLength(3)
  app.apply(diff)
  shell('go mod tidy && go build -o tasks .')
  const url = `http://${env.ADDR}/teams/1`
  await app.start(`sh -c 'export $(grep ^TIDEWIRE_KEY= .env | xargs); exec ./tasks'`, url, env)

  const browser = await launch()
  onTestFinished(() => browser.close())
  const [ann, bob] = [await browser.newPage(), await browser.newPage()]
  const [problems, frames] = [troubles(bob), record(bob)]
  for (const tab of [ann, bob]) await tab.goto(url)
  await bob.getByLabel('New task').fill('Mend')
  for (const title of ['Buy rope', 'Coil it']) {
    await ann.getByLabel('New task').fill(title)
    await ann.getByLabel('New task').press('Enter')
    await expect.poll(() => bob.locator('li').last().innerText()).toBe(title)
  }
  await screenshot(bob, { path: `${screenshotFolder('go')}/bob.png` })
  await bob.keyboard.type(' nets\n')
  for (const tab of [ann, bob]) await shows(tab, 'Buy rope', 'Coil it', 'Mend nets')
  expect(frames.received.map(({ type }) => type)).toContain('changed')
  expect(problems).toEqual([])
})
