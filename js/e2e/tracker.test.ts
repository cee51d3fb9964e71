import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { build, type PreviewServer, preview } from 'vite'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import { launch, screenshot, screenshotFolder } from './browser.js'
import { startPostgres } from './postgres.js'
import { freePort } from './server.js'

declare const axe: { run(): Promise<{ violations: { id: string }[] }> }

const modules = fileURLToPath(new URL('../node_modules', import.meta.url))
const root = join(inject('folder'), 'tracker/examples/tracker')
const PATIENT = { timeout: 60_000 }
const SLOW = 300_000
let browser: Browser

beforeAll(async () => {
  const filter = (file: string) => !/node_modules|tracker\.db/.test(file)
  cpSync(fileURLToPath(new URL('../../examples/tracker', import.meta.url)), root, { recursive: true, filter })
  symlinkSync(dirname(modules), join(root, '../../js'))
  execFileSync('npm', ['ci', '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: root })
  execFileSync(join(modules, '.bin/tsc'), ['-p', root], { stdio: 'inherit' })
  await build({ root, logLevel: 'error' })
  vi.stubEnv('PATH', dirname(inject('binary')) + delimiter + process.env.PATH)
  vi.stubEnv('TIDEWIRE_LOG_LEVEL', 'error')
  browser = await launch()
}, SLOW)
afterAll(async () => {
  vi.unstubAllEnvs()
  await browser?.close()
})

const shows = (page: Page, selector: string) => expect.poll(() => page.locator(selector).allTextContents(), PATIENT)
const TOP = '.issues a:first-child'

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text)
  await page.keyboard.press('Enter')
}

/** Everything that a page has in IndexedDB, as one text. */
const storedText = async (page: Page) => JSON.stringify(await page.context().storageState({ indexedDB: true }))

describe.each(['SQLite', 'PostgreSQL'])('the tracker on %s', { timeout: SLOW }, (engine) => {
  let site: PreviewServer
  let postgres: Awaited<ReturnType<typeof startPostgres>>

  beforeAll(async () => {
    if (engine === 'PostgreSQL') {
      postgres = await startPostgres()
      if (!postgres) throw new Error('PostgreSQL is not installed')
    }
    vi.stubEnv('TRACKER_DATABASE', postgres?.url)
    vi.stubEnv('TRACKER_ADDR', `127.0.0.1:${await freePort()}`)
    site = await preview({ root, logLevel: 'silent', preview: { host: '127.0.0.1', port: 0 } })
    await vi.waitFor(
      async () => expect((await fetch(`http://${process.env.TRACKER_ADDR}/readyz`)).ok).toBe(true),
      PATIENT,
    )
  }, SLOW)
  afterAll(async () => {
    await site?.close()
    await postgres?.stop()
  })

  async function signIn(name: string, query = ''): Promise<Page> {
    const page = await browser.newPage({ viewport: { width: 1280, height: 760 } })
    onTestFinished(() => page.close())
    page.setDefaultTimeout(PATIENT.timeout)
    await page.goto(`${site.resolvedUrls?.local[0]}${query}`)
    await page.getByRole('button', { name }).click()
    await page.waitForSelector(TOP)
    return page
  }

  it('has current types', () => {
    const env = { ...process.env, JWT_SECRET: 'x'.repeat(32) }
    const types = execFileSync('tidewire', ['types', '--local'], { cwd: root, env, encoding: 'utf8' })
    // Shapes name the database.
    const comparable = (text: string) => (postgres ? text.replace(/, (shape|template): .*/g, '') : text)
    expect(comparable(types)).toBe(comparable(readFileSync(join(root, 'src/tidewire.gen.ts'), 'utf8')))
  })

  it('scrolls both ways, searches and sorts', async () => {
    const page = await signIn('lead')
    const scroll = (to: number) =>
      expect.poll(
        () =>
          page.locator('.issues').evaluate((list, to) => {
            list.scrollTop = to
            return Number(list.querySelector('a')?.hash.split('/')[2])
          }, to),
        PATIENT,
      )
    await scroll(1e6).toBeLessThan(99_000)
    expect(await page.locator('.issues a').count()).toBe(320)
    await scroll(0).toBe(99_999)
    await page.getByLabel('Sort').selectOption('title')
    await shows(page, `${TOP} .title`).toEqual(['Billing crashes after an update'])
    await page.getByLabel('Search').fill('INBOX flick')
    await shows(page, `${TOP} .title`).toEqual(['The inbox flickers after an update'])
    await page.getByLabel('Sort').selectOption('match')
    await shows(page, `${TOP} .title`).toEqual([expect.stringMatching(/^The inbox flickers /)])
    await page.getByLabel('Search').fill('box')
    await shows(page, '.issues').toEqual(['No issues'])
  })

  /** Waits until the list begins with the newest issues of the first project that pass some SQL. */
  async function lists(page: Page, condition: string): Promise<void> {
    const sql = `SELECT id FROM issues WHERE project_id = '0' AND ${condition} ORDER BY created DESC LIMIT 20`
    const [program, ...args] = postgres ? ['psql', '-XAt', postgres.url, '-c'] : ['sqlite3', 'tracker.db']
    const expected = execFileSync(program, [...args, sql], { cwd: root, encoding: 'utf8' })
      .trim()
      .split('\n')
    const shown = () =>
      page.locator('.issues a').evaluateAll((links) => links.map((link) => link.getAttribute('href')?.split('/')[2]))
    await expect.poll(async () => (await shown()).slice(0, 20), PATIENT).toEqual(expected)
  }

  it('filters, and keeps the filter in the URL', async () => {
    const page = await signIn('lead')
    const design = "id IN (SELECT issue_id FROM issue_labels WHERE label_id = '1')"
    const all = `state = 'open' AND priority = 3 AND assignee_id IS NULL AND ${design}`
    const any = `state = 'open' AND (priority = 3 OR assignee_id IS NULL OR ${design})`
    await page.getByLabel('Filter by priority').selectOption('Urgent')
    await page.getByLabel('Filter by assignee').selectOption('Unassigned')
    await page.getByLabel('Filter by label').selectOption('design')
    await lists(page, all)
    await page.getByLabel('Combine').selectOption('any')
    await lists(page, any)
    await page.goBack()
    await lists(page, all)
    await page.goForward()
    await page.click(TOP)
    expect(new URL(page.url()).search).toBe('?priority=3&assignee=-&label=1&match=any')
    await page.reload()
    await lists(page, any)
    expect(await page.getByLabel('Filter by label').inputValue()).toBe('1')
    await page.getByRole('button', { name: 'Reset' }).click()
    await lists(page, "state = 'open'")
  })

  it('opens a shared link, and ignores its malformed parts', async () => {
    const page = await signIn('tester', '?state=all&label=-&sort=__proto__&priority=9&assignee=%00&search=%00%E0&match')
    await lists(page, 'id NOT IN (SELECT issue_id FROM issue_labels)')
    await page.goto(new URL('?assignee=gone', page.url()).href)
    await shows(page, '.issues, [data-changed] :checked').toEqual(['Unknown', 'No issues'])
  })

  it('shares a new project, its offline edits and unread marks, until access is revoked', async () => {
    const [lead, support] = [await signIn('lead'), await signIn('support')]
    await shows(support, 'nav a').toEqual(['Website'])
    await shows(lead, 'label:has-text("Support") .online').toHaveLength(1)
    await enter(lead, 'New project', 'Launch')
    await shows(lead, '.issues').toEqual(['No issues'])
    await lead.getByRole('checkbox', { name: 'Support' }).click()
    await support.getByRole('link', { name: 'Launch' }).click()
    await shows(lead, 'footer').toEqual(['Connected · nothing to save'])

    await lead.context().setOffline(true)
    await enter(lead, 'New issue', 'Write the notes')
    await lead.getByLabel('Assignee', { exact: true }).selectOption('support')
    await lead.getByRole('button', { name: 'design' }).click()
    await enter(lead, 'New comment', '<b>Today?</b>')
    await shows(lead, `${TOP} > *`).toEqual(['Normal', 'Write the notes', 'design', '1', 'S'])
    await shows(lead, 'article b, article p').toEqual(['Team lead', '<b>Today?</b>'])
    await shows(support, '.issues').toEqual(['No issues'])
    await lead.context().setOffline(false)

    await shows(support, `${TOP} > *`).toEqual(['Normal', 'Write the notes', 'design', '1', 'S'])
    await support.getByLabel('unread').click()
    await shows(support, 'article p').toEqual(['<b>Today?</b>'])
    await shows(support, '.issues .dot').toEqual([])
    for (const page of [lead, support]) await shows(page, 'footer').toEqual(['Connected · nothing to save'])
    await lead.getByRole('checkbox', { name: 'Support' }).click()
    await shows(support, 'nav a, .issues a, article').toEqual(['Website'])
  })

  /** Opens an issue, and returns its description's field and a reader of the stored text. */
  async function describing(name: string, id: string) {
    const page = await signIn(name)
    await page.click(`.issues a[href$="/${id}"]`)
    const sql = `SELECT body FROM issues WHERE id = '${id}'`
    const [program, ...args] = postgres
      ? ['psql', '-XAt', postgres.url, '-c']
      : ['sqlite3', '-cmd', '.timeout 9000', 'tracker.db']
    const read = () => execFileSync(program, [...args, sql], { cwd: root, encoding: 'utf8' }).trim()
    return { page, field: page.getByLabel('Description'), stored: () => expect.poll(read, PATIENT) }
  }

  it("keeps a colleague's text that arrives while the user types", async () => {
    const [mine, theirs] = [await describing('lead', '99993'), await describing('developer', '99993')]
    await mine.field.fill('Mine')
    await theirs.field.fill('Theirs')
    await theirs.field.blur()
    await theirs.stored().toBe('Theirs')
    // The priority arrives after the text, and shows that the first page has both.
    for (const priority of ['Low', 'Urgent']) {
      await theirs.page.getByLabel('Priority', { exact: true }).selectOption(priority)
      await shows(mine.page, 'aside [aria-label=Priority] :checked').toEqual([priority])
    }
    await mine.field.blur()
    const title = await mine.page.locator('aside').getByLabel('Title').inputValue()
    await shows(mine.page, 'footer p').toEqual([expect.stringContaining(`A change to “${title}” was rejected`)])
    await mine.stored().toBe('Theirs')
    await mine.page.getByRole('button', { name: 'Try again' }).click()
    await mine.stored().toBe('Mine')
  })

  it('saves a draft whose field has the cursor when the user reloads or goes back', async () => {
    const { page, field, stored } = await describing('lead', '99993')
    await field.fill('Before a reload')
    await shows(page, 'footer').toEqual(['Connected · 1 unsaved'])
    await page.reload()
    await stored().toBe('Before a reload')
    await expect.poll(() => field.inputValue(), PATIENT).toBe('Before a reload')
    await field.fill('Before going back')
    await page.goBack()
    await stored().toBe('Before going back')
    await shows(page, 'footer').toEqual(['Connected · nothing to save'])
  })

  it('adds and removes labels offline, on an issue that was not opened before', async () => {
    const [page, other] = [await signIn('lead'), await signIn('lead')]
    const issue = '.issues a[href$="/99993"]'
    await shows(page, `${issue} .label`).toEqual(['design'])
    await page.click(TOP)
    await shows(page, 'aside .label').toHaveLength(4)
    await page.context().setOffline(true)
    await page.click(issue)
    await shows(page, 'aside .label.tint').toEqual(['design'])
    for (const name of ['customer', 'design', 'bug']) await page.getByRole('button', { name }).click()
    const labels = ['bug', 'customer']
    await shows(page, 'aside .label.tint').toEqual(labels)
    await shows(page, `${issue} .label`).toEqual(labels)
    await shows(other, `${issue} .label`).toEqual(['design'])
    await page.context().setOffline(false)
    await shows(page, 'footer').toEqual(['Connected · nothing to save'])
    for (const tab of [page, other]) await shows(tab, `${issue} .label`).toEqual(labels)
  })

  it('reloads offline, and then filters, searches and opens an issue', async () => {
    const page = await signIn('tester')
    await page.waitForFunction(() => navigator.serviceWorker.controller)
    await page.getByLabel('Show').selectOption('closed')
    await page.waitForSelector('.issues a[href$="/99996"]')
    await expect.poll(() => storedText(page), PATIENT).toMatch(/^(?=.*build 99996)(?=.*build 99300)/)
    await page.context().setOffline(true)
    await page.route('**', (route) => route.abort())
    await page.routeWebSocket(/v1/, (socket) => socket.close())
    await page.reload()
    await page.waitForSelector(`${TOP}[href$="/99996"]`)
    await page.getByLabel('Show').selectOption('open')
    await page.waitForSelector(`${TOP}[href$="/99999"]`)
    await page.getByLabel('Filter by priority').selectOption('High')
    await lists(page, "state = 'open' AND priority = 2")
    await page.getByRole('button', { name: 'Reset' }).click()
    await page.getByLabel('Search').fill('nothing')
    await shows(page, '.issues').toEqual(['No matches on this device'])
    await page.getByLabel('Search').fill('inbox')
    await page.click(TOP)
    await shows(page, '.notice').toEqual([
      'From this device. The server may have more.',
      'Comments have not been loaded yet.',
    ])
    await screenshot(page, { path: join(screenshotFolder('tracker'), 'offline.png') })
  })

  it.runIf(engine === 'SQLite')('fits a desktop and a phone, and passes axe', async () => {
    const page = await signIn('developer', '?priority=2&label=0&match=any')
    await page.evaluate(readFileSync(new URL('node_modules/axe-core/axe.min.js', import.meta.url), 'utf8'))
    for (const [width, colorScheme, link] of [
      [1280, 'light', '.issues a:has(.dot)'],
      [390, 'dark', 'aside a'],
    ] as const) {
      await page.setViewportSize({ width, height: 760 })
      await page.emulateMedia({ colorScheme })
      await page.click(link)
      await shows(page, 'article').toHaveLength(width > 390 ? 1 : 0)
      expect(await page.evaluate(async () => (await axe.run()).violations)).toEqual([])
      expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
      await screenshot(page, { path: join(screenshotFolder('tracker'), `${width}.png`) })
    }
  })
})
