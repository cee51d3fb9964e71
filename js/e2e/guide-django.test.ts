// Follows the guide "Django" in a new project with one model, whose admin two users have open.
import { execFileSync, execSync } from 'node:child_process'
import { appendFileSync, cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { launch, record, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { PICTURES, SHARP, saveWindows } from './pictures.js'
import { freePort } from './server.js'

const repository = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
const app = new GuideApp()
const { folder } = app
const LIST = '/admin/board/task/'
const TIMEOUT_MS = 60_000
// The locked Python has setuptools, so pip needs no registry. For pip, "0" turns isolation off.
const OFFLINE = { PIP_NO_INDEX: '1', PIP_NO_BUILD_ISOLATION: '0' }
const shell = (command: string) => execSync(command, { cwd: folder, env: { ...app.env, ...OFFLINE }, stdio: 'pipe' })

let browser: Browser
let ann: BrowserContext
let bob: BrowserContext
let url: string
/** Starts a server in a shell that has the guide's variables. */
let serve: (command: string, address: string) => Promise<unknown>

const SETTINGS = `
INSTALLED_APPS += ['board']
PASSWORD_HASHERS = ['django.contrib.auth.hashers.MD5PasswordHasher']
`
const USERS = `[User.objects.create_superuser(name, password='secret') for name in ('ann', 'bob')]`

beforeAll(async () => {
  const [appPort, port] = [await freePort(), await freePort()]
  url = `http://127.0.0.1:${appPort}`
  const blocks = blocksOf('django', appPort, port)
  const [init = '', install = '', dev, exportKey, runserver] = blocks('sh').join('').split('\n')

  const bin = execFileSync(repository('scripts/install-conda'), ['python'], { encoding: 'utf8' }).trim()
  shell(`${bin}/python -m venv --system-site-packages --without-pip .venv`)
  app.env.PATH = `${join(folder, '.venv/bin')}:${app.env.PATH}`
  cpSync(repository('js/e2e/fixtures/django'), folder, { recursive: true })
  shell('python -m django startproject mysite .')
  appendFileSync(join(folder, 'mysite/settings.py'), SETTINGS)
  shell(`python manage.py migrate --run-syncdb && python manage.py shell -c "${USERS}"`)

  shell(init)
  // Pip builds in the package's folder, so it gets a copy.
  cpSync(repository('python'), join(folder, 'package'), { recursive: true })
  shell(`python -m ${install.replace('../tidewire/python', './package')}`)
  for (const diff of blocks('diff')) app.apply(diff)

  const tidewireUrl = `http://127.0.0.1:${port}`
  await app.start(`${dev} --no-open --port ${port}`, `${tidewireUrl}/readyz`)
  serve = (command, address) => app.start(`sh -ec '${exportKey}; ${command}'`, address, { TIDEWIRE_URL: tidewireUrl })
  await serve(`${runserver} 127.0.0.1:${appPort}`, `${url}/admin/login/`)
  browser = await launch()
  ann = await signIn('ann')
  bob = await signIn('bob')
}, 600_000)

afterEach(async () => {
  for (const tab of [...ann.pages(), ...bob.pages()]) await tab.close()
  shell(`sqlite3 -cmd '.timeout ${TIMEOUT_MS}' db.sqlite3 'DELETE FROM board_task'`)
})

afterAll(async () => {
  await browser?.close()
  await app.stopAll()
})

async function signIn(name: string): Promise<BrowserContext> {
  const context = await browser.newContext({ baseURL: url, ...(PICTURES && SHARP) })
  const tab = await context.newPage()
  await tab.goto('/admin/')
  await tab.fill('#id_username', name)
  await tab.fill('#id_password', 'secret')
  await submit(tab, '[type=submit]')
  await tab.close()
  return context
}

/** Opens a page, and waits until it has subscribed. */
async function open(context: BrowserContext, path: string) {
  const tab = await context.newPage()
  const problems = troubles(tab)
  const frames = record(tab)
  await tab.goto(path)
  // On a busy machine, a page may get its first ticket only with a later fetch.
  await expect.poll(() => frames.sent.some(({ ticket }) => ticket && ticket !== 'none')).toBe(true)
  return Object.assign(tab, { problems, frames })
}

async function submit(tab: Page, button = '[name=_save]'): Promise<void> {
  await Promise.all([tab.waitForEvent('load', { timeout: TIMEOUT_MS }), tab.click(button)])
}

/** Saves a title in the admin as Ann. Returns the address of the task's form. */
async function save(title: string, path = `${LIST}add/`): Promise<string> {
  const tab = await ann.newPage()
  await tab.goto(path)
  await tab.fill('#id_title', title)
  await submit(tab, '[name=_continue]')
  const address = tab.url()
  await tab.close()
  return address
}

const shows = (tab: Page, ...titles: string[]) =>
  expect.poll(() => tab.locator('.field-title a').allInnerTexts()).toEqual(titles)

/** Waits until a page has fetched a change, and holds it back. */
const holdsAChange = (tab: Page) => expect.poll(() => tab.getAttribute('html', 'data-tidewire-state')).toBe('paused')

it("another user's change appears, and a typed search stays", async () => {
  const list = await open(bob, LIST)
  const rope = await save('Buy rope')
  await shows(list, 'Buy rope')
  await save('Buy sails', rope)
  await shows(list, 'Buy sails')
  // A page without tickets would poll, and show the same.
  expect(list.frames.received.map(({ type }) => type)).toContain('changed')

  await list.fill('#nav-filter', 'tas')
  await save('Mend nets')
  await shows(list, 'Mend nets', 'Buy sails')
  expect(await list.inputValue('#nav-filter')).toBe('tas')
  expect(list.problems).toEqual([])
})

it.runIf(PICTURES)('makes docs/live.png', async () => {
  await save('Paint the hull')
  await save('Buy rope')
  const [form, list] = [await open(ann, `${LIST}add/`), await open(bob, LIST)]
  await form.fill('#id_title', 'Mend the nets')
  await submit(form)
  for (const tab of [form, list]) {
    await shows(tab, 'Mend the nets', 'Buy rope', 'Paint the hull')
    await tab.setViewportSize({ width: 470, height: 470 })
  }
  await saveWindows(browser, 'live.png', { 'Ann adds a task': form, "Bob's list follows, without a reload": list })
})

it('a ticked row stays on its record', async () => {
  await save('Buy rope')
  const list = await open(bob, LIST)
  const row = list.locator('tr', { hasText: 'Buy rope' })
  await row.getByRole('checkbox').check()
  await save('Mend nets')
  await holdsAChange(list)
  expect(await list.locator('tr:has(.action-select:checked) a').allInnerTexts()).toEqual(['Buy rope'])

  await row.getByRole('checkbox').uncheck()
  await shows(list, 'Mend nets', 'Buy rope')
})

it('an edited form keeps its text and its hidden version, so that the conflict is shown', async () => {
  const address = await save('Buy rope')
  const form = await open(bob, address)
  await form.fill('#id_title', 'Buy more rope')
  await form.locator('#id_title').blur()
  await save('Buy sails', address)
  await expect.poll(() => form.innerText('#content > h2')).toBe('Buy sails')
  expect(await form.inputValue('#id_title')).toBe('Buy more rope')
  expect(await form.inputValue('#id_version')).toBe('1')

  await submit(form)
  expect(await form.innerText('.errorlist')).toBe('Someone else has changed this task.')
})

it('an untouched form follows its record, keeps its date widgets, and can be saved', async () => {
  const address = await save('Buy rope')
  const form = await open(bob, address)
  const widgets = form.locator('.datetimeshortcuts')
  await expect.poll(() => widgets.count()).toBe(2)
  await save('Buy sails', address)
  await expect.poll(() => form.inputValue('#id_title')).toBe('Buy sails')
  expect(await widgets.count()).toBe(2)

  await widgets.getByText('Today').click()
  await widgets.getByText('Now').click()
  expect(await form.inputValue('#id_due_0')).toMatch(/^\d{4}-\d\d-\d\d$/)
  await submit(form)
  await save('Mend nets')
  await shows(form, 'Mend nets', 'Buy sails')
  expect(form.problems).toEqual([])
})

it("a page of FastAPI shows the admin's change", async () => {
  const port = await freePort()
  await serve(`python -m uvicorn --host 127.0.0.1 --port ${port} main:app`, `http://127.0.0.1:${port}`)
  const list = await open(bob, `http://127.0.0.1:${port}`)
  await save('Buy rope')
  await expect.poll(() => list.locator('li').allInnerTexts()).toEqual(['Buy rope'])
})
