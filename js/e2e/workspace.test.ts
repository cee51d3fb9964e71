import { type ChildProcessWithoutNullStreams, execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, chmodSync, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFailed, onTestFinished, vi } from 'vitest'
import { expectFast } from '../test/support/settings.js'
import { launch, recordTexts, screenshotFolder, storedOnDevice } from './browser.js'
import { type Habits, PROXIES, startCorporateProxy } from './corporate-proxy.js'
import { installApplication } from './locked.js'
import { proxyTo, runNginx } from './nginx.js'
import { freePort } from './server.js'
import { pack } from './starter.js'

declare const axe: { run(): Promise<{ violations: { id: string; nodes: { html: string }[] }[] }> }

const root = join(inject('folder'), 'workspace')
const pictures = screenshotFolder('workspace')
const SLOW = 600_000
const DESKTOP = { width: 1280, height: 760 }
const PHONE = { width: 390, height: 760 }
const cleanups: (() => unknown)[] = []
let browser: Browser
let application: ChildProcessWithoutNullStreams
let databaseUrl: string
let site: string
let output = ''
let accounts = 0
let env: NodeJS.ProcessEnv

beforeAll(async () => {
  const filter = (file: string) => !/\/(node_modules|\.data|\.next)$/.test(file)
  cpSync(fileURLToPath(new URL('../../examples/workspace', import.meta.url)), root, { recursive: true, filter })
  chmodSync(inject('folder'), 0o755) // PostgreSQL may run as another user.
  appendFileSync(join(root, 'tidewire.yaml'), 'reload: watch\n')
  installApplication(root, pack())

  const [next, tidewire, database] = [await freePort(), await freePort(), await freePort()]
  const nginx = await runNginx(
    `${proxyTo(`http://127.0.0.1:${tidewire}`)}
    error_log stderr crit;
    location = /ready { return 204; }
    location / { proxy_pass http://localhost:${next}; proxy_set_header Host $http_host; }`,
    '/ready',
  )
  cleanups.push(nginx.stop)
  site = nginx.url
  databaseUrl = `postgres://postgres@127.0.0.1:${database}/postgres`
  env = {
    ...process.env,
    NODE_ENV: 'production',
    NEXT_TELEMETRY_DISABLED: '1',
    PATH: [dirname(inject('binary')), join(root, 'node_modules/.bin'), process.env.PATH].join(delimiter),
    SITE_URL: site,
    PORT: String(next),
    DATABASE_PORT: String(database),
    TIDEWIRE_ADDR: `127.0.0.1:${tidewire}`,
    TIDEWIRE_TIMING_PRESENCE_GRACE: '1s',
    TIDEWIRE_TIMING_DRAIN_WINDOW: '0s',
  }
  application = spawn(process.execPath, ['dev/start.mjs', '--production'], { cwd: root, env, detached: true })
  const ended = once(application, 'exit')
  cleanups.push(() => application.kill() && ended)
  for (const stream of [application.stdout, application.stderr]) stream.on('data', (data: Buffer) => (output += data))
  const answers = (url: string) =>
    fetch(url).then(
      ({ ok }) => ok,
      () => false,
    )
  const isReady = async () => (await answers(`http://127.0.0.1:${tidewire}/readyz`)) && answers(`${site}/sign-in`)
  await vi.waitUntil(async () => application.exitCode !== null || (await isReady()), { timeout: SLOW, interval: 1000 })
  expect(application.exitCode, output).toBeNull()

  execFileSync('tidewire', ['types', '--local', '--orm', '--check', 'tidewire.gen.ts'], {
    cwd: root,
    env: {
      ...env,
      DATABASE_URL: databaseUrl,
      TIDEWIRE_KEY: 'k'.repeat(32),
      APP_SECRET: 's'.repeat(32),
      GUEST_SECRET: 'g'.repeat(32),
    },
  })
  browser = await launch()
  cleanups.push(() => browser.close())
}, SLOW)

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup()
})

const shows = (page: Page, selector: string) => expect.poll(() => page.locator(selector).allInnerTexts())
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
const holds = (page: Page, label: string) => expect.poll(() => page.getByLabel(label, { exact: true }).inputValue())
const sql = (statement: string) => execFileSync('psql', [databaseUrl, '-XAtc', statement], { encoding: 'utf8' }).trim()

/** Saves a screen at both widths, and checks that it is accessible and fits. */
async function lookAt(page: Page, name: string, sizes = [PHONE, DESKTOP]): Promise<void> {
  await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'))
  for (const size of sizes) {
    await page.setViewportSize(size)
    await page.screenshot({ path: join(pictures, `${name}-${size.width}.png`) })
    expect.soft(await page.evaluate(() => document.documentElement.scrollWidth), name).toBe(size.width)
    const { violations } = await page.evaluate(() => axe.run())
    expect
      .soft(
        violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`),
        name,
      )
      .toEqual([])
  }
}

async function signUp(name: string, errors: string[]): Promise<Page> {
  // Better Auth limits the sign-ups of one address, so each user has their own.
  accounts++
  const extraHTTPHeaders = { 'X-Forwarded-For': `192.0.2.${accounts}` }
  const context = await browser.newContext({ viewport: DESKTOP, extraHTTPHeaders })
  const page = await context.newPage()
  page.on('pageerror', (error) => errors.push(error.message))
  await page.goto(site, { waitUntil: 'networkidle' })
  await lookAt(page, 'sign-in')
  await page.getByLabel('Name').fill(name)
  await page.getByLabel('Email').fill(`${name.toLowerCase()}@example.com`)
  await page.getByLabel('Password').fill('a long password')
  await press(page, 'Create account')
  await shows(page, 'h1').toEqual([`Welcome, ${name}`])
  await page.waitForLoadState('networkidle')
  return page
}

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label, { exact: true }).fill(text)
  await page.keyboard.press('Enter')
}

async function ask(page: Page, question: string): Promise<void> {
  await page.getByLabel('Message').fill(question)
  await press(page, 'Ask assistant')
}

const REPLY = '.assistant:first-child p'

it("passes the example's own tests of its rules", { timeout: SLOW }, async () => {
  await promisify(execFile)('npm', ['test'], { cwd: root, env: { ...env, NODE_ENV: 'test' } })
})

/** Presses Stop from inside the page. On a busy machine, a reply can end before a real click. */
async function stopAt(page: Page, text: string): Promise<void> {
  await page.waitForFunction((text) => {
    const reply = document.querySelector('.assistant:first-child')
    const stop = reply?.textContent.includes(text) ? reply.querySelector('button') : null
    stop?.click()
    return !!stop
  }, text)
}

/** Both see a picture and why its reply has failed. Only the one who has asked can retry. */
async function attachAndRetry(ann: Page, bob: Page): Promise<void> {
  await ann.locator('[type=file]').setInputFiles(fileURLToPath(new URL('../../docs/workspace.png', import.meta.url)))
  await ask(ann, 'Fail once')
  for (const page of [ann, bob])
    await shows(page, '.failure').toEqual(['The assistant is busy. Try again in a moment.'])
  const picture = bob.locator('.attachment img')
  await expect.poll(() => picture.evaluate((image: HTMLImageElement) => image.naturalWidth)).toBeGreaterThan(0)
  expect((await fetch(site + (await picture.getAttribute('src')))).status).toBe(403)
  await shows(bob, '.actions').toEqual([])
  await lookAt(ann, 'failed')
  await ann.getByRole('button', { name: 'Retry' }).first().click()
  await shows(bob, REPLY).toEqual(['This time it has worked.'])
  await shows(bob, '.failure').toEqual([])
}

/** The assistant changes the note only with the approval of who has asked. A restore undoes it. */
async function approveAndRestore(ann: Page, bob: Page): Promise<void> {
  await press(ann, 'Versions')
  await press(ann, 'Save this version')
  await ann.getByText('Saved by Ann').waitFor()
  await ann.keyboard.press('Escape')

  await ask(ann, 'Add Order a cake to the note')
  await press(ann, 'Decline')
  await shows(bob, '.tool small').toEqual(['Declined'])
  await shows(ann, REPLY).toEqual([expect.anything(), 'I have left the note as it is.'])
  await ask(ann, 'Add Book a room to the note')
  await bob.getByText('Waiting for Ann').waitFor()
  await shows(bob, '.tool button').toEqual([])
  await bob.locator('.tiptap li').first().click()
  await shows(ann, '.collaboration-carets__label').toEqual(['Bob'])
  await lookAt(ann, 'approval')
  await shows(bob, '.tiptap').toEqual([expect.not.stringMatching(/cake|Book a room/)])
  await press(ann, 'Approve')
  await shows(bob, '.tiptap li').toContain('Book a room')
  await shows(ann, REPLY).toEqual([expect.anything(), 'Done. It is in the note.'])

  await press(bob, 'Versions')
  await press(bob, 'Restore')
  await shows(ann, '.tiptap').toEqual([expect.stringMatching(/mobile too.*announcement\s*$/s)])
  await bob.getByText('Before Bob’s restore').waitFor()
  await lookAt(bob, 'versions', [DESKTOP])
  await bob.keyboard.press('Escape')
  await bob.setViewportSize(PHONE)
  await press(bob, 'Note')
  await press(bob, 'Versions')
  await lookAt(bob, 'versions', [PHONE])
  await bob.keyboard.press('Escape')
  await bob.setViewportSize(DESKTOP)
}

/**
 * Bob writes a message offline. Then he edits the note offline and leaves the page. He returns to
 * his edit and to an unread mark.
 */
async function leaveAndReturn(ann: Page, bob: Page): Promise<void> {
  await bob.context().setOffline(true)
  await bob.getByRole('link', { name: 'People' }).click() // The page stays until he is online.
  await enter(bob, 'Message', 'Written on the train')
  await shows(bob, 'article[data-pending=true] p').toEqual(['Written on the train'])
  await lookAt(bob, 'offline')
  await bob.context().setOffline(false)
  await shows(ann, 'article:first-child p').toEqual(['Written on the train'])
  await bob.locator('.people').waitFor()
  await bob.getByRole('link', { name: 'Launch plan' }).click()
  await shows(bob, '.note > header small').toContain('Saved')

  await bob.context().setOffline(true)
  await bob.locator('.tiptap > p').first().click()
  await bob.keyboard.press('End')
  await bob.keyboard.type(' A date.')
  await bob.getByText('Some edits are only on this device.').waitFor()
  await lookAt(bob, 'unsaved', [DESKTOP])
  await storedOnDevice(bob)
  await bob.goto('about:blank')
  expect(await ann.locator('.tiptap').innerText()).not.toContain('A date.')
  await bob.context().setOffline(false)
  await enter(ann, 'Message', 'Are we ready for Friday?')
  await bob.goto(site)
  await shows(bob, 'nav .unread').toEqual(['1'])
  await lookAt(bob, 'unread')
  await bob.getByRole('link', { name: 'Launch plan' }).click()
  await shows(ann, '.tiptap').toEqual([expect.stringContaining('A date.')])

  const home = await bob.context().newPage()
  await home.goto(site)
  await shows(home, 'nav a:has(span)').toEqual(['Launch plan'])
  await home.close()
}

/** The note asks for a reload for as long as it needs a newer editor. */
async function outdate(ann: Page): Promise<void> {
  const file = join(root, 'tidewire.yaml')
  const config = readFileSync(file, 'utf8')
  writeFileSync(file, config.replace('min_editor_version: 1', 'min_editor_version: 2'))
  await shows(ann, '.note > header small').toContain('Out of date')
  await ann.locator('.tiptap[contenteditable=false]').waitFor()
  await ann.setViewportSize(PHONE)
  await press(ann, 'Note')
  await lookAt(ann, 'outdated')
  await Promise.all([ann.waitForEvent('load'), press(ann, 'Reload')])
  writeFileSync(file, config)
  await shows(ann, '.note > header small').toContain('Saved')
}

/** A guest reads along until the link is revoked. */
async function shareAndRevoke(ann: Page, errors: string[]): Promise<void> {
  await press(ann, 'Share')
  await press(ann, 'Create link')
  const link = await ann.getByLabel('Link').inputValue()
  await lookAt(ann, 'share')
  await ann.keyboard.press('Escape')
  const guest = await (await browser.newContext({ viewport: DESKTOP })).newPage()
  guest.on('pageerror', (error) => errors.push(error.message))
  await guest.goto(link)
  await shows(guest, '.note > header small').toEqual(['Read-only'])
  await shows(guest, '.tiptap').toEqual([expect.stringContaining('(mobile too)')])
  await ask(ann, 'Can a guest read this?')
  await shows(guest, REPLY).toEqual([expect.stringMatching(/guest read this.*instead\.$/s)])
  await shows(guest, 'main input, article button').toEqual([])
  await lookAt(guest, 'guest')
  await press(ann, 'Share')
  await press(ann, 'Revoke')
  await guest.getByText('Nothing to see here').waitFor()
  await lookAt(guest, 'revoked')
  expect(await (await guest.request.get(link)).text()).not.toContain('landing page')
  await ann.keyboard.press('Escape')
  await guest.context().close()
}

it('offline, keeps a question and says that it cannot sign out', { timeout: SLOW }, async () => {
  const errors: string[] = []
  const page = await signUp('Cy', errors)
  await enter(page, 'Workspace name', 'Solo')
  await page.locator('.people').waitFor()
  await enter(page, 'New conversation', 'Ideas')
  await page.waitForURL('**/c/*')
  await page.getByLabel('Message').waitFor()
  const conversation = page.url()
  await page.context().setOffline(true)
  await press(page, 'Sign out')
  await shows(page, '.sidebar [role=alert]').toEqual([expect.stringContaining('still signed in')])
  await ask(page, 'What is next?')
  await page.goto('about:blank')
  await page.context().setOffline(false)
  await page.goto(conversation)
  await expect.poll(() => page.getByLabel('Message').inputValue()).toBe('What is next?')

  await press(page, 'Ask assistant')
  await shows(page, REPLY).toHaveLength(1)
  await expect.poll(() => page.evaluate(() => JSON.stringify(localStorage))).not.toContain('is next')
  await press(page, 'Sign out')
  await page.waitForURL('**/sign-in')
  expect(errors).toEqual([])
  await page.context().close()
})

it('one membership governs rows, typing, replies and the note', { timeout: SLOW }, async () => {
  onTestFailed(() => console.error(output))
  const errors: string[] = []
  const ann = await signUp('Ann', errors)
  const bob = await signUp('Bob', errors)
  await enter(ann, 'Workspace name', 'Design team')
  await enter(ann, 'Email', 'bob@example.com')
  await shows(bob, '.card strong').toEqual(['Design team'])
  await lookAt(bob, 'home')
  await bob.setViewportSize(PHONE)
  await press(bob, 'Join')
  await bob.getByRole('heading', { name: 'Design team' }).waitFor()
  await lookAt(bob, 'joined')
  await shows(ann, '.people [data-online]').toEqual(['Online', 'Online'])
  await lookAt(ann, 'people')
  const people = await ann.context().newPage()
  await people.goto(ann.url())

  await enter(ann, 'New conversation', 'Launch plan')
  await bob.getByRole('link', { name: 'Launch plan' }).click()
  await expect.poll(() => ann.locator('.here .avatar').count()).toBe(2)
  await lookAt(ann, 'empty')
  await enter(bob, 'Message', 'The new landing page is ready for review.')
  await shows(ann, 'article p').toEqual(['The new landing page is ready for review.'])
  await shows(ann, 'article time').toEqual([expect.stringMatching(/\d:\d\d/)])

  // Both have opened the note at once, and it has the template once.
  for (const page of [ann, bob]) await shows(page, '.tiptap h2').toEqual(['Goal', 'Next steps'])
  await ann.locator('.tiptap li').click()
  await ann.keyboard.press('End')
  await ann.keyboard.type('\nReview the landing page\nWrite the announcement')
  await shows(bob, '.tiptap').toEqual([expect.stringContaining('Write the announcement')])
  await bob.locator('.tiptap li').nth(1).click()
  await bob.keyboard.press('End')
  await bob.keyboard.type(' (mobile too)')
  await shows(ann, '.tiptap').toEqual([expect.stringContaining('(mobile too)')])

  // A reply survives a reload, and is then saved as a row.
  await ask(ann, 'How does a reply reach all of us?')
  await shows(bob, REPLY).toEqual([expect.stringContaining('stand-in')])
  await bob.reload()
  const whole = expect.stringMatching(/^You asked.*instead\.$/s)
  for (const page of [ann, bob]) await shows(page, REPLY).toEqual([whole])
  await expect.poll(async () => (await bob.request.get(bob.url())).text()).toContain('use a real model instead')
  await lookAt(ann, 'conversation')
  await ann.setViewportSize(PHONE)
  await press(ann, 'Note')
  await lookAt(ann, 'note', [PHONE])
  await press(ann, 'Menu')
  await lookAt(ann, 'menu', [PHONE])
  await press(ann, 'Menu')
  await press(ann, 'Chat')
  await ann.setViewportSize(DESKTOP)

  // Another member can stop a reply.
  await Promise.all([stopAt(bob, 'Say less'), ask(ann, 'Say less')])
  await shows(ann, 'article .badge').toEqual(['Stopped'])
  expect(await ann.locator(REPLY).innerText()).not.toContain('instead.')
  await lookAt(ann, 'stopped')

  await attachAndRetry(ann, bob)
  await approveAndRestore(ann, bob)
  await leaveAndReturn(ann, bob)
  await shareAndRevoke(ann, errors)

  await bob.locator('.tiptap li').first().click()
  await shows(ann, '.collaboration-carets__label').toEqual(['Bob'])
  await bob.getByLabel('Message').fill('One more')
  await shows(ann, '.typing').toEqual(['Bob is typing…'])
  await ask(ann, 'Is this private?')
  await shows(bob, REPLY).toEqual([expect.stringContaining('Is this private?')])
  // The rows that the server renders name the stream of the reply that is being written.
  const rendered = await (await bob.request.get(bob.url())).text()
  const stream = `/v1/durable-streams/${/reply\.[\w-]+\.[\da-f-]{36}/.exec(rendered)?.[0]}`
  expect((await bob.request.get(site + stream)).status()).toBe(200)
  const removal = people.waitForResponse(/remove-member/)
  await press(people, 'Remove')
  await removal
  const removed = performance.now()
  await Promise.all([
    bob.getByText('Nothing to see here').waitFor(),
    bob.getByRole('heading', { name: 'Design team' }).waitFor({ state: 'detached' }),
    ann.getByText('Bob is typing').waitFor({ state: 'detached' }),
    ann.locator('.collaboration-carets__label').waitFor({ state: 'detached' }),
  ])
  const took = Math.round(performance.now() - removed)
  console.log(`Everything was gone ${took} ms after the removal.`)
  if (process.env.TIDEWIRE_TEST_SPEED === '1') expect(took).toBeLessThan(1000)
  await shows(bob, 'article, .tiptap').toEqual([])
  expect((await bob.request.get(site + stream)).status()).toBe(403)
  expect(await (await bob.request.get(bob.url())).text()).not.toContain('landing page')
  await shows(ann, REPLY).toEqual([whole])
  await lookAt(bob, 'removed')

  // The open page comes back with the membership.
  await enter(people, 'Email', 'bob@example.com')
  const home = await bob.context().newPage()
  await home.goto(site)
  await press(home, 'Join')
  await shows(bob, '.tiptap').toEqual([expect.stringContaining('(mobile too)')])
  await expect.poll(() => ann.locator('.here .avatar').count()).toBe(2)
  await bob.context().close()
  await shows(people, '.people [data-online]').toEqual(['Online', expect.stringMatching(/^Last seen /)])
  await outdate(ann)
  expect(output).not.toMatch(/status 500|lacks a claim|Yjs/)
  expect(errors).toEqual([])
})

/** Signs up in a browser whose requests all pass a proxy of its own, and waits until it is live. */
async function signUpBehind(habits: Habits, name: string, errors: string[]) {
  const proxy = await startCorporateProxy([site], habits)
  onTestFinished(proxy.stop)
  const context = await browser.newContext({ viewport: DESKTOP, proxy: { server: proxy.url } })
  onTestFinished(() => context.close())
  const page = await context.newPage()
  page.on('pageerror', (error) => errors.push(error.message))
  await page.goto(site, { waitUntil: 'networkidle' })
  const email = `${crypto.randomUUID()}@example.com`
  await page.getByLabel('Name').fill(name)
  await page.getByLabel('Email').fill(email)
  await page.getByLabel('Password').fill('a long password')
  await press(page, 'Create account')
  await shows(page, 'h1').toEqual([`Welcome, ${name}`])
  const shown = performance.now()
  // A client subscribes only after the server's welcome.
  await expect.poll(() => proxy.counts.subscribes, { timeout: 60_000 }).toBeGreaterThan(0)
  expectFast(performance.now() - shown, 8000)
  return { page, email, counts: proxy.counts }
}

it.each(Object.entries<Habits>(PROXIES))(
  'all but the note works behind a proxy that %s',
  { timeout: SLOW },
  async (_, habits) => {
    onTestFailed(() => console.error(output))
    const errors: string[] = []
    const [{ page: ann }, { page: bob, email, counts }] = await Promise.all([
      signUpBehind(habits, 'Ann', errors),
      signUpBehind(habits, 'Bob', errors),
    ])
    await enter(ann, 'Workspace name', 'Design team')
    await enter(ann, 'Email', email)
    await shows(bob, '.card strong').toEqual(['Design team'])
    await press(bob, 'Join')
    await shows(ann, '.people [data-online]').toEqual(['Online', 'Online'])

    await enter(ann, 'New conversation', 'Launch plan')
    await bob.getByRole('link', { name: 'Launch plan' }).click()
    await expect.poll(() => ann.locator('.here .avatar').count()).toBe(2)
    await bob.getByLabel('Message').fill('Hello')
    await shows(ann, '.typing').toEqual(['Bob is typing…'])
    await bob.keyboard.press('Enter')
    await shows(ann, 'article p').toEqual(['Hello'])

    // The reply is seen while it is written, and not only once it is a row.
    const cutBefore = counts.cutReceives
    await ask(ann, 'Does this pass the proxy?')
    await shows(bob, REPLY).toEqual([expect.stringMatching(/^You asked(?!.*instead\.$)/s)])
    for (const page of [ann, bob]) await shows(page, REPLY).toEqual([expect.stringMatching(/^You asked.*instead\.$/s)])
    if (habits.cutsAfterMs) await expect.poll(() => counts.cutReceives).toBeGreaterThan(cutBefore)
    await shows(bob, '.note').toEqual([expect.stringContaining('WebSocket is blocked')])
    await lookAt(bob, 'blocked', [DESKTOP])

    await ann.goBack()
    await press(ann, 'Remove')
    await bob.getByText('Nothing to see here').waitFor()
    await shows(bob, 'article').toEqual([])
    expect(errors).toEqual([])
  },
)

it('reaches every conversation from the sidebar', { timeout: SLOW }, async () => {
  const page = await signUp('Di', [])
  onTestFinished(() => page.context().close())
  await enter(page, 'Workspace name', 'Archive')
  await page.getByLabel('New conversation').waitFor()
  const insert = `INSERT INTO conversations (id, organization_id, title)
    SELECT gen_random_uuid(), id, 'Topic ' || n FROM organizations, generate_series(1, 101) n WHERE name = 'Archive'`
  sql(insert)
  for (const count of [50, 100]) {
    await shows(page, 'nav a:has(span)').toHaveLength(count)
    await press(page, 'Show older')
  }
  await shows(page, 'nav a:has(span)').toHaveLength(101)
  await shows(page, 'nav button').toEqual([])
})

/** Signs up a user, who then has a workspace of their name with these conversations. */
async function withWorkspace(name: string, ...titles: string[]): Promise<Page> {
  const errors: string[] = []
  const page = await signUp(name, errors)
  onTestFinished(async () => {
    await page.context().close()
    expect(errors).toEqual([])
  })
  await enter(page, 'Workspace name', name)
  await page.locator('.people').waitFor()
  for (const title of titles) {
    await enter(page, 'New conversation', title)
    await shows(page, 'h1').toEqual([title])
    await shows(page, '.note > header small').toEqual(['Saved'])
  }
  return page
}

const removeMember = (name: string) =>
  sql(`DELETE FROM members USING users u WHERE u.id = user_id AND u.name = '${name}'`)

/** Returns the names of the notes that a browser has in IndexedDB. */
const storedNotes = (page: Page) =>
  page.evaluate(async () => (await indexedDB.databases()).flatMap(({ name }) => name?.match(/note\..*/) ?? []))

it('shows a removed member nothing when they go back, and deletes their notes', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Ed', 'First')
  await enter(page, 'Message', 'A secret')
  await shows(page, 'article[data-pending=false] p').toEqual(['A secret'])
  await page.reload() // The router then also has the message, in the page that the server has rendered.
  await page.getByRole('link', { name: 'People' }).click()
  await page.locator('.people').waitFor()
  await enter(page, 'New conversation', 'Second')
  await expect.poll(() => storedNotes(page)).toHaveLength(2)
  removeMember('Ed')
  await shows(page, 'h1, nav h2').toEqual(['Nothing to see here'])
  await page.context().setOffline(true)
  const texts = await recordTexts(page.locator('.shell'))
  for (const path of ['**/w/*', '**/c/*']) {
    await page.goBack()
    await page.waitForURL(path)
    await shows(page, 'h1').toEqual(['Nothing to see here'])
  }
  expect((await texts()).join()).not.toMatch(/secret|First|example\.com/)
  await expect.poll(() => storedNotes(page)).toEqual([])
})

it("ends a removed member's share link", { timeout: SLOW }, async () => {
  const page = await withWorkspace('Fay', 'Plans')
  await press(page, 'Share')
  await press(page, 'Create link')
  const link = await page.getByLabel('Link').inputValue()
  const guest = await browser.newPage()
  onTestFinished(() => guest.close())
  // Every member knows a link's id, so that must open nothing.
  const id = sql(`SELECT id FROM links WHERE secret = '${link.split('/').at(-1)}'`)
  expect(await (await guest.request.get(`${site}/s/${id}`)).text()).toContain('Nothing to see here')
  await guest.goto(link)
  await shows(guest, 'h1, .note > header small').toEqual(['Plans', 'Read-only'])
  removeMember('Fay')
  await shows(guest, 'h1').toEqual(['Nothing to see here'])
})

it('deletes the notes of a workspace that was lost while no page was open', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Flo', 'First')
  await expect.poll(() => storedNotes(page)).toHaveLength(1)
  await page.goto('about:blank')
  removeMember('Flo')
  await page.goto(site)
  await expect.poll(() => storedNotes(page)).toEqual([])
})

it('shows a rejected message with its text and conversation, and no read marker', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Gil', 'Plans')
  await enter(page, 'Message', 'Hello')
  await shows(page, 'article[data-pending=false] p').toEqual(['Hello'])
  sql(`ALTER TABLE messages ADD CONSTRAINT closed CHECK (body <> 'Not this one');
    ALTER TABLE markers ADD CONSTRAINT closed CHECK (FALSE) NOT VALID`)
  onTestFinished(() => void sql('ALTER TABLE markers DROP CONSTRAINT closed'))
  await enter(page, 'Message', 'Again')
  await shows(page, 'article[data-pending=false] p').toEqual(['Again', 'Hello']) // The page marks it as read.
  await enter(page, 'Message', 'Not this one')
  await enter(page, 'New conversation', 'Other')
  await shows(page, 'h1').toEqual(['Other'])
  await page.reload()
  await shows(page, '.shell [role=alert]').toEqual([
    expect.stringMatching(/^Your message to “Plans” was not sent[^_]*$/),
  ])
  await shows(page, '.unsent blockquote').toEqual(['Not this one'])
  await lookAt(page, 'unsent')
  sql('ALTER TABLE messages DROP CONSTRAINT closed')
  await press(page, 'Retry')
  await page.getByRole('link', { name: 'Plans' }).click()
  await shows(page, 'article[data-pending=false] p').toEqual(['Not this one', 'Again', 'Hello'])
})

it('asks for a sign-in when the session has expired, and then returns to the draft', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Hal', 'Plans')
  sql(`UPDATE sessions SET expires_at = now() FROM users u WHERE u.id = user_id AND u.name = 'Hal'`)
  await ask(page, 'Am I still here?')
  await shows(page, '.sign-in p').toEqual(['You are signed out. Sign in to continue.'])
  await lookAt(page, 'expired')
  await page.getByLabel('Email').fill('hal@example.com')
  await enter(page, 'Password', 'a long password')
  await shows(page, 'h1').toEqual(['Plans'])
  await holds(page, 'Message').toBe('Am I still here?')
})

it('drops an invitation when it expires', { timeout: SLOW }, async () => {
  const [owner, invited] = [await withWorkspace('Ida'), await withWorkspace('Jo')]
  await invited.goto(site)
  await enter(owner, 'Email', 'jo@example.com')
  await shows(invited, '.card strong').toEqual(['Ida'])
  sql(`UPDATE invitations SET expires_at = now() + '1 second' WHERE email = 'jo@example.com'`)
  await shows(invited, '.card strong').toEqual([])
  await enter(owner, 'Email', 'jo@example.com')
  await press(invited, 'Join')
  await shows(owner, '.people strong, .people .badge').toEqual(['Ida', 'Owner', 'Jo'])
})

it('does not return a question to the field if the server has it', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Kim', 'Plans')
  // The server gets the question, and the page never gets the response.
  await page.route('**/api/chat', (route) => void route.fetch().catch(() => {}))
  await ask(page, 'Did this arrive?')
  await shows(page, REPLY).toHaveLength(1)
  await page.reload()
  await shows(page, '.note > header small').toEqual(['Saved'])
  expect(await page.getByLabel('Message').inputValue()).toBe('')
})

it('has one draft of a conversation in all tabs', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Lu', 'Plans')
  const second = await page.context().newPage()
  await second.goto(page.url())
  await shows(second, '.note > header small').toEqual(['Saved'])
  await page.getByLabel('Message').fill('Half')
  await holds(second, 'Message').toBe('Half')
  await second.getByLabel('Message').press('Enter')
  await holds(page, 'Message').toBe('')
})

it('explains that a file is too large, until the next message', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Max', 'Plans')
  await page
    .locator('[type=file]')
    .setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.alloc(7 << 20) })
  await ask(page, 'Read this')
  await shows(page, '.composer [role=alert]').toEqual([expect.stringMatching(/too large/)])
  await lookAt(page, 'too-large')
  await press(page, 'Detach')
  await press(page, 'Send')
  await shows(page, 'article p, .composer [role=alert]').toEqual(['Read this'])
})

it('creates no nameless conversation, and does not open one that was made offline', { timeout: SLOW }, async () => {
  const page = await withWorkspace('Ned', 'Plans')
  const address = page.url()
  await enter(page, 'New conversation', '   ')
  await page.context().setOffline(true)
  await enter(page, 'New conversation', ' Later ')
  await page.context().setOffline(false)
  // Writes keep their order, so the conversation has been accepted once the message has.
  await enter(page, 'Message', 'Still here')
  await shows(page, 'article[data-pending=false] p').toEqual(['Still here'])
  await page.waitForLoadState('networkidle')
  expect.soft(page.url()).toBe(address)
  expect(await page.locator('nav a > span:first-child').allTextContents()).toEqual(['Later', 'Plans'])
})

// This test is the last, because it ends the application.
it('prints its address with localhost, and stops at Ctrl-C without errors', async () => {
  expect(output).toContain(`http://localhost:${env.PORT}`)
  output = ''
  process.kill(-(application.pid as number), 'SIGINT')
  await once(application, 'close')
  expect(output).not.toMatch(/FATAL|^\s+at /m)
})
