// Follows the guide "Live endpoints" in e2e/locked/prisma-app.
import { type ChildProcess, execFileSync, execSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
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
let tidewire: ChildProcess
let tidewirePort: number

/**
 * Each of these notes has a page whose setup is wrong in that way, and the state in which it ends.
 */
const BROKEN = {
  'wrong-port': 'polled',
  post: 'polled',
  unwrapped: 'polled',
  'hidden-header': 'polled',
  'only-pool': 'polled',
  'second-pool': 'live',
  'other-database': 'live',
  time: 'live',
  prefetched: 'live',
}
const NOTES = [...Object.keys(BROKEN), 'heading', 'access', 'outage', 'merged', 'stream', 'form']

beforeAll(async () => {
  const [appPort, port] = [await freePort(), await freePort()]
  url = `http://localhost:${appPort}`
  tidewirePort = port
  const blocks = blocksOf('live-endpoints', appPort, port)

  installLocked('prisma-app', folder, '--ignore-scripts')
  unpackTidewire(folder, pack())
  postgres = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  postgres.sql(readFileSync(join(folder, 'schema.sql'), 'utf8'))
  postgres.sql(`INSERT INTO "Member" VALUES ('ann', 1), ('bob', 1); INSERT INTO "Task" VALUES (0, 1, 'old')`)
  postgres.sql(`INSERT INTO "Note" SELECT unnest('{${NOTES}}'::text[]), 'old', '', now() + interval '1 day'`)
  postgres.sql('CREATE DATABASE copy TEMPLATE postgres')
  const urls = `PUBLIC_URL=http://localhost:${port}\nWRONG_URL=http://127.0.0.1:${await freePort()}`
  appendFileSync(join(folder, '.env'), `${urls}\nDATABASE_URL=${postgres.url}`)

  writeFileSync(join(folder, 'tidewire.yaml'), blocks('yaml')[0] ?? '')
  const [addKey = '', dev = ''] = blocks('sh').join('').split('\n')
  execSync(addKey, { cwd: folder })
  tidewire = await app.start(`${dev} --no-open --port ${port}`, `http://127.0.0.1:${port}/readyz`)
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

const rename = (id: string, title: string) => postgres.sql(`UPDATE "Note" SET title = '${title}' WHERE id = '${id}'`)
const titleOf = (tab: Page) => expect.poll(() => tab.innerText('form p'), { message: tab.url() })
const stateOf = (tab: Page) => expect.poll(() => tab.innerText('small'), { message: tab.url() })
const signalsOf = ({ frames }: Awaited<ReturnType<typeof signIn>>) =>
  frames.received.filter(({ type }) => type === 'changed').length

/** Opens a note's page, and waits until it has its data. */
async function openNote(user: string, id: string) {
  const tab = await signIn(user, `/notes/${id}`)
  await titleOf(tab).toBe('old')
  return tab
}

async function expectEqualToReload(tab: Page): Promise<void> {
  const read = async () => [await tab.innerText('h1'), await tab.innerText('form p'), await tab.inputValue('textarea')]
  const shown = await read()
  await tab.reload()
  await expect.poll(read, { message: tab.url() }).toEqual(shown)
  await tab.close()
}

describe('with notes', () => {
  beforeAll(async () => {
    for (const context of browser.contexts()) await context.close()
    postgres.sql(`INSERT INTO "Member" VALUES ('bob', 1) ON CONFLICT DO NOTHING`)
  })

  it('every page with a wrong setup becomes current', async () => {
    const tabs = new Map<Page, string>()
    for (const [index, [id, state]] of Object.entries(BROKEN).entries()) {
      tabs.set(await openNote(index % 2 ? 'ann' : 'bob', id), state)
    }
    postgres.sql(`UPDATE "Note" SET ends = now() + interval '40 seconds' WHERE id = 'time'`)
    for (const id of Object.keys(BROKEN).filter((one) => one !== 'other-database')) rename(id, 'new')
    const copy = postgres.url.replace('/postgres?', '/copy?')
    execFileSync('psql', ['-X', copy, '-c', `UPDATE "Note" SET title = 'new'`])
    for (const [tab, state] of tabs) {
      const expected = tab.url().endsWith('/time') ? 'ended' : 'new'
      await expect.poll(() => tab.innerText('form p'), { message: tab.url(), timeout: 150_000 }).toBe(expected)
      // One miss does not yet end the trust in a ticket.
      await stateOf(tab).toBe(state)
    }
    for (const tab of tabs.keys()) await expectEqualToReload(tab)
  })

  it('a page returns with its access', async () => {
    const bob = await openNote('bob', 'access')
    postgres.sql(`DELETE FROM "Member" WHERE "userId" = 'bob'`)
    await titleOf(bob).toBe('You are not in this team.')
    await stateOf(bob).toBe('polled')
    postgres.sql(`INSERT INTO "Member" VALUES ('bob', 1)`)
    await titleOf(bob).toBe('old')
    await stateOf(bob).toBe('live')
    await expect.poll(() => bob.innerText('h1')).toBe('old')
    await expectEqualToReload(bob)
  })

  it("a server component follows the read that React's cache has run for its layout", async () => {
    const ann = await openNote('ann', 'form')
    // Without a signal, the next check would come after minutes.
    for (const title of ['first', 'second', 'third']) {
      rename('heading', title)
      await expect.poll(() => ann.innerText('h1')).toBe(title)
    }
    expect(signalsOf(ann)).toBeGreaterThan(0)
    const pagesRouter = await ann.request.get(`${url}/api/title`, { headers: { 'Tidewire-Live': '1' } })
    expect(pagesRouter.headers()).toHaveProperty('tidewire-ticket')
    await expectEqualToReload(ann)
  })

  it('each of the requests whose findUnique Prisma would merge gets a ticket for that row', async () => {
    const tabs = []
    for (const user of ['ann', 'bob', 'ann', 'bob']) tabs.push(await openNote(user, 'merged'))
    // From now on, the pages refetch together.
    rename('merged', 'first')
    for (const tab of tabs) await titleOf(tab).toBe('first')
    for (const title of ['second', 'third']) {
      for (const tab of tabs) await stateOf(tab).toBe('live')
      const before = tabs.map(signalsOf)
      rename('merged', title)
      for (const [index, tab] of tabs.entries()) {
        await titleOf(tab).toBe(title)
        expect(signalsOf(tab)).toBeGreaterThan(Number(before[index]))
      }
    }
    for (const tab of tabs) await expectEqualToReload(tab)
  })

  it("tRPC's stream shows a fast query before a slow one, and then becomes live", async () => {
    const ann = await signIn('ann', '/notes/stream')
    const slowAtFirst = await ann.waitForFunction(`document.querySelector('form p').textContent === 'old' &&
      [document.querySelector('output').textContent]`)
    expect(await slowAtFirst.jsonValue()).toEqual([''])
    await stateOf(ann).toBe('live')
    rename('stream', 'new')
    await titleOf(ann).toBe('new')
    await expectEqualToReload(ann)
  })

  it("a paragraph outlives another user's change, and is saved", async () => {
    const [ann, bob] = [await openNote('ann', 'form'), await openNote('bob', 'form')]
    await ann.getByLabel('Body').pressSequentially('A whole')
    rename('form', 'renamed')
    await titleOf(bob).toBe('renamed')
    await stateOf(ann).toBe('paused')
    await ann.getByLabel('Body').pressSequentially(' paragraph')
    await screenshot(ann, { path: `${screenshotFolder('live-endpoints')}/paused.png` })
    await ann.getByRole('button').click()
    await titleOf(ann).toBe('renamed')
    for (const tab of [ann, bob]) {
      await expect.poll(() => tab.inputValue('textarea')).toBe('A whole paragraph')
      await expectEqualToReload(tab)
    }
  })

  it('a page polls while Tidewire is down, and is live under serve without auth or origins', async () => {
    const ann = await openNote('ann', 'outage')
    await stateOf(ann).toBe('live')
    await app.stop(tidewire)
    rename('outage', 'while down')
    await stateOf(ann).toBe('polled')
    await titleOf(ann).toBe('while down')
    await app.start(`tidewire serve --addr 127.0.0.1:${tidewirePort}`, `http://127.0.0.1:${tidewirePort}/readyz`)
    await stateOf(ann).toBe('live')
    const before = signalsOf(ann)
    rename('outage', 'after')
    await titleOf(ann).toBe('after')
    expect(signalsOf(ann)).toBeGreaterThan(before)
    await expectEqualToReload(ann)
  })
})
