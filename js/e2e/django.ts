// Follows the guide "Django" in a new project, whose admin two users have open.
import { execFileSync, execSync } from 'node:child_process'
import { appendFileSync, cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import { type Frame, launch, record, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { PICTURES, SHARP } from './pictures.js'
import { freePort } from './server.js'

const repository = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
const TIMEOUT_MS = 60_000
const SAVE = '[name=_save]'
// The locked Python has setuptools, so pip needs no registry. For pip, "0" turns isolation off.
const OFFLINE = { PIP_NO_INDEX: '1', PIP_NO_BUILD_ISOLATION: '0' }
const SETTINGS = `
MIDDLEWARE += ['django.middleware.locale.LocaleMiddleware']
PASSWORD_HASHERS = ['django.contrib.auth.hashers.MD5PasswordHasher']
`
const USERS = `[User.objects.create_superuser(name, password='secret') for name in ('ann', 'bob')]`

/** The `detail` of an event `tidewire:outdated`. */
export interface Offer {
  readonly reason: string
  readonly fields: readonly { readonly name: string; readonly label: string; readonly value: string }[]
}

/** A page, with what has happened in it. */
export interface Tab extends Page {
  readonly problems: readonly string[]
  readonly received: readonly Frame[]
}

declare const offers: Offer[]

/** The project, its servers, and the browsers of the users Ann and Bob. */
export class Project {
  browser!: Browser
  ann!: BrowserContext
  bob!: BrowserContext

  readonly #app = new GuideApp()
  #exportKey = ''
  #tidewireUrl = ''

  /** Creates and starts the project, with one of the applications in fixtures/django. */
  async start(application: string): Promise<void> {
    const app = this.#app
    const [appPort, port] = [await freePort(), await freePort()]
    const url = `http://127.0.0.1:${appPort}`
    const blocks = blocksOf('django', appPort, port)
    const [init = '', install = '', dev, exportKey = '', runserver] = blocks('sh').join('').split('\n')
    this.#exportKey = exportKey
    this.#tidewireUrl = `http://127.0.0.1:${port}`

    this.#create(application)
    this.#shell(init)
    // Pip builds in the package's folder, so it gets a copy.
    cpSync(repository('python'), join(app.folder, 'package'), { recursive: true })
    this.#shell(`python -m ${install.replace('../tidewire/python', './package')}`)
    for (const diff of blocks('diff')) app.apply(diff)

    await app.start(`${dev} --no-open --port ${port}`, `${this.#tidewireUrl}/readyz`)
    await this.serve(`${runserver} 127.0.0.1:${appPort}`, `${url}/admin/login/`)
    this.browser = await launch()
    this.ann = await this.#signIn(url, 'ann')
    this.bob = await this.#signIn(url, 'bob')
  }

  async stop(): Promise<void> {
    await this.browser?.close()
    await this.#app.stopAll()
  }

  /** Starts a server in a shell that has the guide's variables. */
  async serve(command: string, address: string): Promise<void> {
    await this.#app.start(`sh -ec '${this.#exportKey}; ${command}'`, address, { TIDEWIRE_URL: this.#tidewireUrl })
  }

  /** Runs statements in one transaction, and returns the rows with spaces between their columns. */
  sql(statements: string): string[] {
    const options = ['-bail', '-separator', ' ', '-cmd', `.timeout ${TIMEOUT_MS}`]
    const input = `BEGIN IMMEDIATE; ${statements}; COMMIT`
    const output = execFileSync('sqlite3', [...options, 'db.sqlite3', input], { cwd: this.#app.folder })
    return String(output).split('\n').slice(0, -1)
  }

  #create(application: string): void {
    const { folder, env } = this.#app
    const bin = execFileSync(repository('scripts/install-conda'), ['python'], { encoding: 'utf8' }).trim()
    this.#shell(`${bin}/python -m venv --system-site-packages --without-pip .venv`)
    env.PATH = `${join(folder, '.venv/bin')}:${env.PATH}`
    cpSync(repository('js/e2e/fixtures/django'), folder, { recursive: true })
    this.#shell('python -m django startproject mysite .')
    appendFileSync(join(folder, 'mysite/settings.py'), `${SETTINGS}INSTALLED_APPS += ['${application}']\n`)
    this.#shell(`python manage.py migrate --run-syncdb && python manage.py shell -c "${USERS}"`)
  }

  #shell(command: string): void {
    execSync(command, { cwd: this.#app.folder, env: { ...this.#app.env, ...OFFLINE }, stdio: 'pipe' })
  }

  async #signIn(baseURL: string, name: string): Promise<BrowserContext> {
    const context = await this.browser.newContext({ baseURL, ...(PICTURES && SHARP) })
    await context.addInitScript(`window.offers = []
      document.addEventListener('tidewire:outdated', ({ detail }) => offers.push(detail))`)
    const tab = await context.newPage()
    await tab.goto('/admin/')
    await tab.fill('#id_username', name)
    await tab.fill('#id_password', 'secret')
    await submit(tab, '[type=submit]')
    await tab.close()
    return context
  }
}

/** Returns a project that runs during the tests of a file. Each test begins without tabs. */
export function projectWith(application: string): Project {
  const project = new Project()
  beforeAll(() => project.start(application), 600_000)
  afterEach(async () => {
    for (const tab of [...project.ann.pages(), ...project.bob.pages()]) await tab.close()
  })
  afterAll(() => project.stop())
  return project
}

/** Opens a page, and waits until it has subscribed. */
export async function open(context: BrowserContext, path: string): Promise<Tab> {
  const tab = await context.newPage()
  const problems = troubles(tab)
  const { sent, received } = record(tab)
  await tab.goto(path)
  // On a busy machine, a page may get its first ticket only with a later fetch.
  await expect.poll(() => sent.some(({ ticket }) => ticket && ticket !== 'none')).toBe(true)
  return Object.assign(tab, { problems, received })
}

export const stateOf = (tab: Page) => tab.getAttribute('html', 'data-tidewire-state')

/** Returns what the page has offered since its load. */
export const offersOf = (tab: Page) => tab.evaluate(() => offers)

/** Waits until the page shows the notice, and has offered something for a reason. */
export async function offered(tab: Page, reason: string): Promise<void> {
  await expect.poll(() => offersOf(tab)).toContainEqual(expect.objectContaining({ reason }))
  await tab.locator('tidewire-notice [part=notice]').waitFor()
}

/** Clicks a button, and waits for the next page. */
export async function submit(tab: Page, button = SAVE): Promise<void> {
  await Promise.all([tab.waitForEvent('load', { timeout: TIMEOUT_MS }), tab.click(button)])
}

/** Clicks "Save", and expects that the submission is held. */
export async function submitHeld(tab: Page): Promise<void> {
  await tab.click(SAVE)
  await offered(tab, 'held')
}
