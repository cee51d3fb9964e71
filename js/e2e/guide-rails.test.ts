// Follows the guide "Rails" in e2e/locked/rails, which has Turbo and a Content-Security-Policy that
// runs only scripts with its nonce.
import { execFileSync, execSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest'
import { launch, record, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { installLocked } from './locked.js'
import { freePort } from './server.js'

const GEM = fileURLToPath(new URL('../../ruby', import.meta.url))
const app = new GuideApp()
const { folder } = app
const shell = (command: string) => String(execSync(command, { cwd: folder, env: app.env, stdio: 'pipe' }))
const sql = (text: string) =>
  String(execFileSync('sqlite3', ['-cmd', '.timeout 60000', 'storage/development.sqlite3', text], { cwd: folder }))

let browser: Browser
let url: string
let ann: Tab
let bob: Tab
type Tab = Awaited<ReturnType<typeof open>>

beforeAll(async () => {
  const [appPort, port] = [await freePort(), await freePort()]
  url = `http://127.0.0.1:${appPort}`
  const blocks = blocksOf('rails', appPort, port)
  const [init = '', install = '', dev, exportKey, server] = blocks('sh').join('').split('\n')

  installLocked('rails', folder)
  shell('mkdir storage public && cp node_modules/@hotwired/turbo/dist/turbo.es2017-esm.js public/turbo.js')
  shell('cp node_modules/trix/dist/trix.esm.min.js public/trix.js')
  sql('.read db/structure.sql')
  shell(init)
  for (const diff of blocks('diff')) app.apply(diff.replace('../tidewire/ruby', GEM))
  // The Gemfile names no source, so Bundler takes the gems of the system.
  shell(install)

  const tidewireUrl = `http://127.0.0.1:${port}`
  await app.start(`${dev} --no-open --port ${port}`, `${tidewireUrl}/readyz`)
  const command = `sh -ec '${exportKey}; ${server} -b 127.0.0.1 -p ${appPort}'`
  await app.start(command, `${url}/tasks`, { TIDEWIRE_URL: tidewireUrl })
  browser = await launch()
}, 600_000)

beforeEach(async () => {
  sql(`DELETE FROM tasks; INSERT INTO tasks (title) VALUES ('Buy rope')`)
  ann = await open()
  bob = await open()
})

afterEach(async () => {
  for (const context of browser.contexts()) await context.close()
  // A violation of the policy would be among these.
  expect([...ann.problems, ...bob.problems]).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await app.stopAll()
})

/** Opens the list as a new user, and waits until it has subscribed. */
async function open() {
  const tab = await (await browser.newContext({ baseURL: url })).newPage()
  const problems = troubles(tab)
  const frames = record(tab)
  await tab.goto('/tasks')
  // On a busy machine, a page may get its first ticket only with a later fetch.
  await expect.poll(() => frames.sent.some(({ ticket }) => ticket && ticket !== 'none')).toBe(true)
  // A full load would lose this mark.
  await tab.evaluate('window.isFirstLoad = true')
  return Object.assign(tab, { problems, frames })
}

const heads = (tab: Page, text: string) => expect.poll(() => tab.innerText('h1')).toBe(text)
const lists = (tab: Page, ...titles: string[]) => expect.poll(() => tab.locator('li').allInnerTexts()).toEqual(titles)

async function submit(tab: Page, title: string): Promise<void> {
  await tab.fill('#task_title', title)
  await tab.click('[type=submit]')
}

async function edit(tab: Page, title: string): Promise<void> {
  await tab.getByRole('link', { name: title }).click()
  await heads(tab, title)
  // Turbo first shows a copy of a page that it has visited before.
  await tab.waitForSelector('html:not([data-turbo-preview],[aria-busy])')
}

async function rename(tab: Page, from: string, to: string): Promise<void> {
  await edit(tab, from)
  await submit(tab, to)
  await tab.waitForSelector('ul')
}

it("a Turbo Stream's row appears once for its author, and reaches the other user", async () => {
  await submit(ann, 'Mend nets')
  // Only a refresh changes the heading.
  for (const tab of [ann, bob]) await heads(tab, '2 tasks')
  for (const tab of [ann, bob]) await lists(tab, 'Buy rope', 'Mend nets')
  // A page without tickets would poll, and show the same.
  expect(bob.frames.received.map(({ type }) => type)).toContain('changed')

  await submit(ann, 'Tar the hull')
  await heads(ann, '3 tasks')
  await lists(ann, 'Buy rope', 'Mend nets', 'Tar the hull')
  expect(await ann.locator('form').count()).toBe(1)
  sql(`DELETE FROM tasks WHERE title = 'Mend nets'`)
  for (const tab of [ann, bob]) await lists(tab, 'Buy rope', 'Tar the hull')
})

it('a page is live after a visit, and after the back button', async () => {
  await edit(ann, 'Buy rope')
  await rename(bob, 'Buy rope', 'Buy twine')
  await heads(ann, 'Buy twine')
  expect(await ann.inputValue('#task_title')).toBe('Buy twine')

  // Turbo restores its old copy of the list without a request.
  await ann.goBack()
  await lists(ann, 'Buy twine')
  await submit(bob, 'Mend nets')
  await lists(ann, 'Buy twine', 'Mend nets')
  expect(await ann.evaluate('window.isFirstLoad')).toBe(true)
})

it('a flash message outlasts the refreshes of its page', async () => {
  await rename(ann, 'Buy rope', 'Buy twine')
  await submit(bob, 'Mend nets')
  await lists(ann, 'Buy twine', 'Mend nets')
  expect(await ann.innerText('p')).toBe('Task was updated.')
  expect(await bob.innerText('p')).toBe('')
})

it('typed text stays while the list changes, and can then be submitted', async () => {
  await ann.locator('#task_title').pressSequentially('Half a tho')
  await submit(bob, 'Mend nets')
  await lists(ann, 'Buy rope', 'Mend nets')
  await ann.keyboard.type('ught\n')
  await lists(bob, 'Buy rope', 'Mend nets', 'Half a thought')
})

it('an edited form keeps its lock_version, so Rails reports the conflict', async () => {
  await edit(ann, 'Buy rope')
  await ann.fill('#task_title', 'Buy chain')
  await rename(bob, 'Buy rope', 'Buy twine')
  await heads(ann, 'Buy twine')
  expect(await ann.inputValue('#task_title')).toBe('Buy chain')
  await ann.getByText('A field has a new value').waitFor()
  await ann.click('[type=submit]')
  await ann.getByText('Not saved').waitFor()
  await ann.click('[type=submit]')
  await expect.poll(() => ann.innerText('p')).toBe('Someone else has changed this task.')
  expect(sql('SELECT title FROM tasks')).toBe('Buy twine\n')
})

it('a form that a Turbo Frame has opened stays open, and alone', async () => {
  await ann.goto('/tasks/cards')
  await ann.getByRole('link', { name: 'Buy rope' }).click()
  await ann.waitForSelector('#task_title')
  // Each refresh has another CSRF token inside the frame.
  await submit(bob, 'Mend nets')
  await heads(ann, '2 tasks')
  expect(await ann.locator('#task_title').count()).toBe(1)

  await ann.fill('#task_title', 'Buy chain')
  await submit(bob, 'Tar the hull')
  await heads(ann, '3 tasks')
  expect(await ann.inputValue('#task_title')).toBe('Buy chain')
  expect(await ann.getByRole('button', { name: 'Copy' }).count()).toBe(2)
})

it('a new row that a Turbo Stream shows as a form stays, and its list is offered', async () => {
  await ann.goto('/tasks/cards')
  await ann.getByRole('button', { name: 'Draft' }).click()
  await heads(ann, '2 tasks')
  expect(await ann.locator('#task_title').count()).toBe(1)

  await ann.fill('#task_title', 'Mend nets')
  sql(`UPDATE tasks SET title = title || '!'; INSERT INTO tasks (title) VALUES ('Tar the hull')`)
  await heads(ann, '3 tasks')
  expect(await ann.inputValue('#task_title')).toBe('Mend nets')
  const cards = await ann.locator('turbo-frame').allTextContents()
  expect(cards.map((text) => text.trim())).toEqual(['Buy rope!', ''])
  await ann.getByText('This page has changed').waitFor()
})

it("Action Text's editor shows the text that belongs to its lock_version", async () => {
  await ann.goto(`/tasks/${sql('SELECT id FROM tasks').trim()}/rich`)
  await expect.poll(() => ann.innerText('trix-editor')).toBe('Buy rope')
  await rename(bob, 'Buy rope', 'Buy twine')
  await heads(ann, 'Buy twine')
  await ann.getByText('This page has changed').waitFor()
  expect(await ann.innerText('trix-editor')).toBe('Buy rope')

  await ann.click('trix-editor')
  await ann.keyboard.press('End')
  await ann.keyboard.type(' today')
  await rename(bob, 'Buy twine', 'Buy chain')
  await heads(ann, 'Buy chain')
  expect(await ann.innerText('trix-editor')).toBe('Buy rope today')
  await ann.click('[type=submit]')
  await expect.poll(() => ann.innerText('p')).toBe('Someone else has changed this task.')
})

it('the script has the nonce, and a skipped path has no script', async () => {
  const response = await ann.request.get('/tasks')
  const nonce = /'nonce-(.+?)'/.exec(response.headers()['content-security-policy'] ?? '')?.[1]
  expect(await response.text()).toContain(`<script src="/_tidewire/script" nonce="${nonce}">`)
  const skipped = await (await ann.request.get('/reports')).text()
  expect(skipped).toContain('Buy rope')
  expect(skipped).not.toContain('tidewire')
})

it('the gem installs from a git URL', () => {
  const repository = join(folder, 'repository')
  cpSync(GEM, join(repository, 'ruby'), { recursive: true })
  shell('cd repository && git init -q && git add . && git -c user.name=a -c user.email=a@localhost commit -qm a')
  const source = `git: 'file://${repository}', glob: 'ruby/*.gemspec'`
  writeFileSync(join(folder, 'git.gemfile'), readFileSync(join(folder, 'Gemfile'), 'utf8').replace(/path: .*/, source))
  // Bundler puts a checkout into GEM_HOME, and still finds the gems of the system.
  const env = `GEM_HOME=${folder}/gems BUNDLE_GEMFILE=git.gemfile`
  shell(`${env} bundle install`)
  expect(shell(`${env} bin/rails runner 'puts Tidewire.method(:now).source_location'`)).toContain('gems/bundler/gems')
})
