// Follows the guide "Declare your first list" in e2e/locked/existing-app.
import { type ChildProcess, execSync, spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { launch, recordTexts, screenshot, screenshotFolder, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { installLocked, unpackTidewire } from './locked.js'
import { startPostgres } from './postgres.js'
import { freePort, until } from './server.js'
import { pack } from './starter.js'

const app = new GuideApp()
const { folder, env } = app

let browser: Browser
let postgres: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let url: string
let startTidewire: () => Promise<ChildProcess>
let tidewire: ChildProcess

beforeAll(async () => {
  const [appPort, port] = [await freePort(), await freePort()]
  url = `http://localhost:${appPort}`
  const blocks = blocksOf('first-list', appPort, port)

  installLocked('existing-app', folder)
  unpackTidewire(folder, pack())
  postgres = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  postgres.sql(readFileSync(join(folder, 'schema.sql'), 'utf8'))
  postgres.sql(`INSERT INTO members VALUES ('ann', 1), ('bob', 1), ('eve', 2);
    INSERT INTO tasks (team_id, title, created_at) VALUES (1, 'old', '2026-01-02 03:04:05.678'), (2, 'secret', now())`)
  appendFileSync(join(folder, '.env'), `DATABASE_URL=${postgres.url}`)

  writeFileSync(join(folder, 'tidewire.yaml'), blocks('yaml').join(''))
  const [addSecret = '', dev = ''] = blocks('sh').join('').split('\n')
  execSync(addSecret, { cwd: folder })
  startTidewire = () => app.start(`${dev} --no-open --port ${port}`, `http://127.0.0.1:${port}/readyz`)
  tidewire = await startTidewire()
  await until('the types', () => existsSync(join(folder, 'app/tidewire.gen.ts')))
  for (const diff of blocks('diff')) app.apply(diff)

  // The build checks the types, so `TaskRow` must take a live row for the ORM's model.
  const production = { NODE_ENV: 'production' }
  execSync('npx next build >&2', { cwd: folder, env: { ...env, ...production }, stdio: 'pipe' })
  await app.start(`npx next start --hostname 127.0.0.1 --port ${appPort}`, url, production)
  browser = await launch()
}, 600_000)

afterAll(async () => {
  await browser?.close()
  await app.stopAll()
  await postgres?.stop()
})

async function signIn(user: string) {
  const tab = await browser.newPage()
  const problems = troubles(tab)
  await tab.goto(`${url}/login/${user}`)
  return Object.assign(tab, { problems })
}

/** Waits until a page has these titles. That of a task which is done ends with `!`. */
async function shows(tab: Page, titles: string): Promise<void> {
  const read = (labels: Element[]) =>
    labels.map((label) => label.textContent.split(' ')[0] + (label.querySelector(':checked') ? '!' : '')).join(' ')
  await expect.poll(() => tab.locator('label').evaluateAll(read)).toBe(titles)
}

async function submit(tab: Page, title: string): Promise<void> {
  await tab.getByLabel('New task').fill(title)
  await tab.getByLabel('New task').press('Enter')
}

it('the list is live and optimistic for two users, and empty for a stranger', async () => {
  const [ann, bob, eve] = [await signIn('ann'), await signIn('bob'), await signIn('eve')]
  await shows(ann, 'old')
  await shows(bob, 'old')
  expect(await ann.locator('time').innerText()).toBe('2026-01-02T03:04:05.678Z')

  // Ann sees her task, and ticks it, before her request has reached the backend.
  const texts = await recordTexts(ann.locator('form'))
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  await ann.route('**/api/trpc/**', (route) => released.then(() => route.continue()))
  await submit(ann, 'new')
  await ann.getByLabel('new 2').click()
  await shows(ann, 'old new!')
  await shows(bob, 'old')
  release()
  await shows(bob, 'old new!')
  await expect.poll(() => ann.locator('time').allInnerTexts()).toEqual(await bob.locator('time').allInnerTexts())
  expect((await texts()).filter((text) => text.split('new').length !== 2)).toEqual([])
  await screenshot(ann, { path: `${screenshotFolder('existing-app')}/ann.png` })

  await submit(bob, 'x'.repeat(41))
  await expect.poll(() => bob.locator('output').innerText()).toBe('The title is too long.')
  await shows(bob, 'old new!')

  await app.stop(tidewire)
  await submit(bob, 'alone')
  await shows(bob, 'old new! alone')
  await startTidewire()
  await shows(ann, 'old new! alone')

  postgres.sql("DELETE FROM members WHERE user_id = 'bob'")
  await shows(bob, '')
  await shows(eve, '')
  expect([...ann.problems, ...bob.problems, ...eve.problems]).toEqual([])
})

it.each(['check', 'doctor --strict'])('the configuration passes %s', (command) => {
  const { status, stdout, stderr } = spawnSync('tidewire', command.split(' '), { cwd: folder, env })
  expect(status, `${stdout}${stderr}`).toBe(0)
})
