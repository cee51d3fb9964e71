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
const holds = (page: Page, label: string) =>
  expect.poll(() => page.getByLabel(label, { exact: true }).inputValue(), PATIENT)
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
const SAVED = ['Connected · nothing to save']
const TOP = '.issues a:first-child'

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text)
  await page.keyboard.press('Enter')
}

/** Saves a screen at both widths, and checks that it is accessible and fits. */
async function lookAt(page: Page, name: string): Promise<void> {
  await page.evaluate(readFileSync(new URL('node_modules/axe-core/axe.min.js', import.meta.url), 'utf8'))
  for (const width of [400, 1280]) {
    await page.setViewportSize({ width, height: 760 })
    await screenshot(page, { path: join(screenshotFolder('tracker'), `${name}-${width}.png`) })
    expect(await page.evaluate(async () => (await axe.run()).violations)).toEqual([])
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
  }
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
    const context = await browser.newContext({ viewport: { width: 1280, height: 760 } })
    onTestFinished(() => context.close())
    context.setDefaultTimeout(PATIENT.timeout)
    const page = await context.newPage()
    await page.goto(`${site.resolvedUrls?.local[0]}${query}`)
    await page.getByRole('button', { name }).click()
    await page.waitForSelector(TOP)
    return page
  }

  /** Opens the address of a page in another tab of the same browser. */
  async function secondTab(first: Page, name: string): Promise<Page> {
    const page = await first.context().newPage()
    await page.goto(first.url())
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
    await shows(lead, 'footer').toEqual(SAVED)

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
    for (const page of [lead, support]) await shows(page, 'footer').toEqual(SAVED)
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
    await shows(mine.page, '.rejected > p').toEqual([expect.stringContaining(`“${title}”`)])
    await shows(mine.page, '.rejected blockquote').toEqual(['Mine', 'Theirs'])
    await mine.stored().toBe('Theirs')

    // What would be replaced includes the user's own later edits.
    await mine.field.fill('Theirs, and later')
    await shows(mine.page, '.rejected blockquote').toEqual(['Mine', 'Theirs, and later'])
    await press(mine.page, 'Replace the current text with mine')
    await mine.stored().toBe('Mine')
    await shows(mine.page, 'footer').toEqual(SAVED)
  })

  it('keeps both paragraphs when two users append to a description', async () => {
    const [mine, theirs] = [await describing('lead', '99990'), await describing('developer', '99990')]
    await mine.field.fill('Seen in build 99990.\nMine')
    await theirs.field.fill('Seen in build 99990.\nTheirs')
    await theirs.field.blur()
    await theirs.stored().toContain('Theirs')
    await mine.field.blur()
    await shows(mine.page, '.rejected blockquote').toEqual([
      'Seen in build 99990.\nMine',
      'Seen in build 99990.\nTheirs',
    ])
    await lookAt(mine.page, 'conflict')
    await press(mine.page, 'Add mine to the current text')
    await mine.stored().toBe('Seen in build 99990.\nTheirs\n\nMine')
  })

  it('keeps a half-typed comment, issue and project, and counts them as unsaved', async () => {
    const { page } = await describing('lead', '99987')
    const fields = ['New comment', 'New issue', 'New project']
    for (const label of fields) await page.getByLabel(label).fill(`Half a ${label}`)
    await shows(page, 'footer summary').toEqual(['3 drafts'])
    await shows(page, 'footer').toEqual([expect.stringMatching(/^Connected · 3 unsaved/)])
    await page.click('.issues a[href$="/99984"]')
    await holds(page, 'New comment').toBe('')
    await page.reload()
    await page.click('footer summary')
    await lookAt(page, 'drafts')
    await page.getByRole('link', { name: 'New comment' }).click()
    for (const label of fields) await holds(page, label).toBe(`Half a ${label}`)
    await page.getByLabel('New comment').press('Enter')
    await shows(page, 'article p').toContain('Half a New comment')
    for (const _ of fields.slice(1)) await page.getByRole('button', { name: 'Discard' }).first().click()
    await shows(page, 'footer').toEqual(SAVED)
  })

  it('leaves a draft to the tab that is typing it, and keeps it when that tab closes', async () => {
    const { page, field, stored } = await describing('lead', '99981')
    await field.fill('The first half')
    const second = await secondTab(page, 'lead')
    await holds(second, 'Description').toBe('The first half')
    await second.getByLabel('Priority', { exact: true }).selectOption('Urgent')
    await shows(second, 'footer').toEqual([expect.stringMatching(/^Connected · 1 unsaved/)])
    await stored().toBe('Seen in build 99981.')
    await field.fill('The first half, and the rest')
    await field.blur()
    await stored().toBe('The first half, and the rest')
    for (const tab of [page, second]) await shows(tab, 'footer').toEqual(SAVED)

    await field.fill('Before closing')
    await holds(second, 'Description').toBe('Before closing')
    await page.close()
    await lookAt(second, 'unsaved')
    await press(second, 'Save')
    await stored().toBe('Before closing')
  })

  it("keeps a description's last line break, and a title on one line", async () => {
    const { page, field } = await describing('lead', '99978')
    await field.fill('A line\n')
    await field.blur()
    await shows(page, 'footer').toEqual(SAVED)
    expect.soft(await field.inputValue()).toBe('A line\n')
    await page.locator('aside').getByLabel('Title').fill('One\nline')
    await page.keyboard.press('Enter')
    await holds(page, 'Title').toBe('One line')
    await shows(page, 'footer').toEqual(SAVED)
  })

  it('reports no rejection of a change that a colleague has made too', async () => {
    const [mine, theirs] = [await describing('lead', '99969'), await describing('developer', '99969')]
    await shows(mine.page, 'aside .label.tint').toEqual(['design'])
    await mine.page.context().setOffline(true)
    for (const { page } of [mine, theirs]) for (const name of ['bug', 'design', 'Close issue']) await press(page, name)
    await shows(theirs.page, 'footer').toEqual(SAVED)
    await mine.page.context().setOffline(false)
    await shows(mine.page, 'footer').toEqual(SAVED)
  })

  it("shows the text of a removed member's rejected writes, and no id", async () => {
    const [lead, tester] = [await signIn('lead'), await signIn('tester')]
    await enter(lead, 'New project', 'Private')
    await shows(lead, 'h1').toEqual(['Private'])
    await lead.getByRole('checkbox', { name: 'QA tester' }).click()
    await enter(lead, 'New issue', 'A secret')
    await tester.getByRole('link', { name: 'Private' }).click()
    await tester.getByRole('link', { name: 'A secret' }).click()
    await tester.getByLabel('New comment').waitFor()
    await tester.context().setOffline(true)
    await enter(tester, 'New comment', 'Too late')
    await lead.getByRole('checkbox', { name: 'QA tester' }).click()
    await shows(lead, 'footer').toEqual(SAVED)
    await tester.context().setOffline(false)
    await shows(tester, 'footer p').toEqual([expect.stringContaining('an issue that is not available')])
    await shows(tester, '.rejected blockquote').toEqual(['Too late'])
    await lookAt(tester, 'rejected')
  })

  it('leaves room for a title beside three labels on a phone', async () => {
    const { page } = await describing('lead', '99972')
    for (const name of ['design', 'performance', 'customer']) await press(page, name)
    await page.click('aside a')
    await lookAt(page, 'labels')
    await page.setViewportSize({ width: 400, height: 760 })
    const title = await page.locator('.issues a[href$="/99972"] .title').boundingBox()
    expect(title?.width).toBeGreaterThan(200)
  })

  it('saves a draft whose field has the cursor when the user reloads or goes back', async () => {
    const { page, field, stored } = await describing('lead', '99993')
    await field.fill('Before a reload')
    await shows(page, 'footer').toEqual([expect.stringMatching(/^Connected · 1 unsaved/)])
    await page.reload()
    await stored().toBe('Before a reload')
    await expect.poll(() => field.inputValue(), PATIENT).toBe('Before a reload')
    await field.fill('Before going back')
    await page.goBack()
    await stored().toBe('Before going back')
    await shows(page, 'footer').toEqual(SAVED)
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
    await shows(page, 'footer').toEqual(SAVED)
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
