// Follows the guide "Live endpoints" in e2e/locked/prisma-app.
import { execSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { launch, record, screenshot, screenshotFolder, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { installLocked, unpackTidewire } from './locked.js'
import { startPostgres } from './postgres.js'
import { freePort } from './server.js'
import { pack } from './starter.js'

const app = new GuideApp()
const { folder } = app

let browser: Browser
let postgres: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let url: string
let changedLines = 0

beforeAll(async () => {
  const [appPort, port] = [await freePort(), await freePort()]
  url = `http://localhost:${appPort}`
  const blocks = blocksOf('live-endpoints', appPort, port)

  installLocked('prisma-app', folder, '--ignore-scripts')
  unpackTidewire(folder, pack())
  postgres = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  postgres.sql(readFileSync(join(folder, 'schema.sql'), 'utf8'))
  postgres.sql(`INSERT INTO "Member" VALUES ('ann', 1), ('bob', 1); INSERT INTO "Task" VALUES (0, 1, 'old')`)
  appendFileSync(join(folder, '.env'), `DATABASE_URL=${postgres.url}`)

  writeFileSync(join(folder, 'tidewire.yaml'), blocks('yaml').join(''))
  const [addKey = '', dev = ''] = blocks('sh').join('').split('\n')
  execSync(addKey, { cwd: folder })
  await app.start(`${dev} --no-open --port ${port}`, `http://127.0.0.1:${port}/readyz`)
  // The diff without a file is for other databases, and live-endpoints-drivers.test.ts runs it.
  for (const diff of blocks('diff').filter((one) => one.startsWith('+++ '))) {
    const [header = '', ...lines] = diff.split('\n')
    if (existsSync(join(folder, header.slice(4)))) changedLines += lines.filter((line) => line.startsWith('+')).length
    app.apply(diff)
  }

  // Prisma's client needs no native engine, and any existing file keeps it from fetching one.
  const more = { NODE_ENV: 'production', CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
  execSync('npx prisma generate && npx next build >&2', { cwd: folder, env: { ...app.env, ...more }, stdio: 'pipe' })
  await app.start(`npx next start --hostname 127.0.0.1 --port ${appPort}`, url, more)
  browser = await launch()
}, 600_000)

afterAll(async () => {
  await browser?.close()
  await app.stopAll()
  await postgres?.stop()
})

async function signIn(user: string, path = '/') {
  const tab = await browser.newPage({ viewport: { width: 480, height: 240 } })
  await tab.request.get(`${url}/login/${user}`)
  const problems = troubles(tab)
  const frames = record(tab)
  await tab.goto(`${url}${path}`)
  return Object.assign(tab, { problems, frames })
}

const shows = (tab: Page, text: string) =>
  expect.poll(async () => (await tab.innerText('main')).replace(/\s+/g, ' ').trim()).toBe(text)

async function submit(tab: Page, title: string): Promise<void> {
  await tab.getByLabel('New task').fill(title)
  await tab.getByLabel('New task').press('Enter')
}

it('the guide changes ten lines', () => {
  expect(changedLines).toBe(10)
})

it("two users see each other's changes, and a removed member is refused", async () => {
  const [ann, bob] = [await signIn('ann'), await signIn('bob')]
  const counts = [await signIn('bob', '/count'), await signIn('bob', '/swr')]
  await shows(ann, '1 tasks old')
  await shows(bob, '1 tasks old')
  for (const tab of counts) await shows(tab, '1 tasks')

  await submit(ann, 'by-ann')
  await shows(bob, '2 tasks old by-ann')
  for (const tab of counts) await shows(tab, '2 tasks')
  await submit(bob, 'by-bob')
  await shows(ann, '3 tasks old by-ann by-bob')
  for (const tab of counts) await shows(tab, '3 tasks')
  // A page without tickets would poll, and show the same.
  for (const { frames, problems } of [ann, bob, ...counts]) {
    expect(frames.received.map(({ type }) => type)).toContain('changed')
    expect(problems).toEqual([])
  }

  postgres.sql(`DELETE FROM "Member" WHERE "userId" = 'bob'`)
  await shows(bob, 'You are not in this team.')
  await shows(counts[0] as Page, '0 tasks')
  await shows(ann, '3 tasks old by-ann by-bob')
  await screenshot(ann, { path: `${screenshotFolder('live-endpoints')}/ann.png` })
  await screenshot(bob, { path: `${screenshotFolder('live-endpoints')}/bob.png` })
})
