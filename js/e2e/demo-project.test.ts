// The first page of the demo. A long run takes a screenshot of each state.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser, BrowserContextOptions, Locator } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { launch, recordTexts, screenshot, screenshotFolder, storedOnDevice, troubles } from './browser.js'
import { PICTURES, SHARP } from './pictures.js'
import { DemoServer } from './server.js'

let server: DemoServer
let browser: Browser
beforeAll(async () => {
  server = await DemoServer.start()
  browser = await launch()
})
afterAll(async () => {
  await browser?.close()
  await server?.stop()
})

const part = (pane: Locator, name: string) => pane.getByRole('region', { name })
const shows = (locator: Locator) => expect.poll(() => locator.textContent())
const counts = (pane: Locator) => expect.poll(() => pane.locator('h4 span').allTextContents())
const note = (pane: Locator) => pane.getByLabel('Shared note')
const stored = (title: string) => {
  const query = `SELECT count(*) FROM tasks WHERE title = '${title}'`
  return Number(execFileSync('sqlite3', ['-cmd', '.timeout 60000', server.file('board.db'), query]))
}

async function hasEverything(pane: Locator): Promise<void> {
  await counts(pane).toEqual(['1', '2', '1'])
  await shows(part(pane, 'Board')).toContain('Set the price')
  await shows(part(pane, 'Chat')).toMatch(/Here: Ann, Bob.*Ann added Bob/)
  await shows(part(pane, 'AI reply')).toMatch(/scripted.*The launch/)
  await expect.poll(() => note(pane).inputValue()).toContain('Thursday')
  await expect.poll(() => pane.locator('.denied').count()).toBe(0)
}

/** Opens the page as a new visitor. */
async function visit(options: BrowserContextOptions = {}) {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options })
  const page = await context.newPage()
  const errors = troubles(page)
  page.on('request', (request) => request.url().startsWith(server.url) || errors.push(request.url()))
  onTestFinished(async () => {
    await context.close()
    expect(errors).toEqual([])
  })
  await page.goto(server.url)
  const ann = page.getByRole('article', { name: 'Ann' })
  const bob = page.getByRole('article', { name: 'Bob' })
  for (const pane of [ann, bob]) await hasEverything(pane)
  return {
    page,
    ann,
    bob,
    report: page.locator('.controls p'),
    press: (name: string) => page.getByRole('button', { name, disabled: false }).press('Enter'),
    picture: (name: string, fullPage = false) =>
      screenshot(page, { path: join(screenshotFolder('demo'), `project-${name}.png`), fullPage }),
  }
}

async function submit(field: Locator, text: string): Promise<void> {
  await field.fill(text)
  await field.press('Enter')
}

it('one DELETE takes everything from Bob, and one INSERT brings it back', async () => {
  const { page, ann, bob, report, press, picture } = await visit()
  await picture('start', true)
  await press('Remove Bob')
  await shows(report).toMatch(/DELETE FROM members WHERE project_id = \d+ AND user_id = 'bob-\d+'/)
  await shows(page.getByRole('table')).not.toContain('bob')
  await counts(bob).toEqual(['0', '0', '0'])
  await expect.poll(() => bob.locator('.denied').count()).toBe(4)
  await submit(ann.getByLabel('Message'), 'Bob cannot read this.')
  await shows(part(ann, 'Chat')).toMatch(/Here: Ann[^,].*Bob cannot read this/)
  await shows(part(ann, 'AI reply')).toContain('name is picked')
  expect(await bob.textContent()).not.toMatch(/Set the price|cannot read|The launch/)
  await picture('removed') // This is docs/demo.png.

  await press('Add Bob')
  for (const pane of [ann, bob]) await hasEverything(pane)
  await shows(part(bob, 'AI reply')).toContain('name is picked')
})

it('a reload and a second tab continue the reply, and a button asks again', async () => {
  const { page, ann, bob } = await visit()
  const query = 'SELECT reply FROM projects ORDER BY id DESC LIMIT 1'
  const stream = () => String(execFileSync('sqlite3', ['-cmd', '.timeout 60000', server.file('board.db'), query]))
  const first = stream()
  await page.reload()
  await hasEverything(ann)
  const second = await page.context().newPage()
  await second.goto(server.url)
  await shows(part(second.getByRole('article', { name: 'Ann' }), 'AI reply')).toContain('The launch')
  expect(stream()).toBe(first)
  await second.close()

  await ann.getByRole('button', { name: 'Ask again' }).click()
  await expect.poll(stream).not.toBe(first)
  await shows(part(bob, 'AI reply')).toContain('The launch')

  // A restart of the demo leaves the name of a stream that was kept in memory.
  const forget = "UPDATE projects SET reply = 'reply.' || id || '.gone' WHERE id = (SELECT max(id) FROM projects)"
  execFileSync('sqlite3', ['-cmd', '.timeout 60000', server.file('board.db'), forget])
  await page.reload()
  await expect.poll(stream).not.toContain('gone')
})

// These are the files in site/pictures.
for (const colorScheme of PICTURES ? (['light', 'dark'] as const) : []) {
  it(`makes the ${colorScheme} pictures of the home page`, async () => {
    // At this width, Bob's screen has a row to itself, and is as wide as the home page shows it.
    const { ann, bob, press } = await visit({ ...SHARP, colorScheme, viewport: { width: 448, height: 1200 } })
    const save = (name: string) => bob.screenshot({ path: `${PICTURES}/${name}-${colorScheme}.png` })
    await submit(ann.getByLabel('Message'), 'Welcome, Bob!')
    await shows(part(bob, 'Chat')).toMatch(/Here: Ann, Bob.*Welcome/)
    await shows(part(bob, 'AI reply')).toContain('name is picked')
    await bob.page().evaluate(() => scrollTo(0, 0))
    await save('before')
    await press('Remove Bob')
    await counts(bob).toEqual(['0', '0', '0'])
    await expect.poll(() => bob.locator('.denied').count()).toBe(4)
    await save('after')
  })
}

it('offline edits show at once, survive a reload, and arrive once', async () => {
  const { page, ann, bob, press, picture } = await visit({ colorScheme: 'dark' })
  await press('Go offline')
  await note(bob).press('Control+End')
  await note(bob).pressSequentially(' Yes.')
  await shows(bob.getByRole('status')).toBe('Offline, 1 waiting')
  await shows(part(bob, 'Note')).toContain('waiting')
  await storedOnDevice(page)
  await page.reload()
  await shows(bob.locator('.pending')).toBe('Added offline')
  await counts(bob).toEqual(['2', '2', '1'])
  await expect.poll(() => note(bob).inputValue()).toMatch(/then\. Yes\.$/)
  await counts(ann).toEqual(['1', '2', '1'])
  expect(stored('Added offline')).toBe(0)
  await picture('offline')

  await press('Go online')
  await shows(bob.getByRole('status')).toBe('Online')
  for (const pane of [ann, bob]) await counts(pane).toEqual(['2', '2', '1'])
  await expect.poll(() => note(ann).inputValue()).toMatch(/then\. Yes\.$/)
  expect(stored('Added offline')).toBe(1)
})

it('both boards follow a write from outside, and a forbidden one is rolled back', async () => {
  const { ann, bob, report, press, picture } = await visit()
  await press('Write from outside')
  await shows(report).toContain('INSERT INTO tasks')
  for (const pane of [ann, bob]) await shows(part(pane, 'Board')).toMatch(/To do 2.*Added by SQL/)

  const seenByAnn = await recordTexts(part(ann, 'Board'))
  const seenByBob = await recordTexts(bob.locator('.lanes'))
  await press('Try a forbidden write')
  await picture('optimistic')
  await shows(bob.getByRole('alert')).toMatch(/Rolled back “Not allowed”: .*rules do not allow/)
  await shows(report).toContain('rules do not allow')
  await shows(bob.locator('.lanes')).not.toContain('Not allowed')
  expect((await seenByBob()).join()).toContain('Not allowed')
  expect((await seenByAnn()).join()).not.toContain('Not allowed')
  expect(stored('Not allowed')).toBe(0)
  await picture('forbidden')
})

it('what users type stays text, and the page fits 400 pixels', async () => {
  const { page, ann, bob, picture } = await visit({ viewport: { width: 400, height: 800 } })
  const markup = `<img src=x onerror=alert(1)>${'w'.repeat(40)}`
  await ann.getByLabel('Message').fill('H')
  await shows(part(bob, 'Chat')).toContain('Ann (typing…)')
  await submit(ann.getByLabel('Message'), markup)
  await submit(ann.getByLabel('New task'), markup)
  for (const name of ['Chat', 'Board']) await shows(part(bob, name)).toContain(markup)
  for (const emoji of ['😀', '😁']) await note(ann).fill(markup + emoji)
  await expect.poll(() => note(bob).inputValue()).toBe(`${markup}😁`)
  await bob.getByRole('button', { name: 'Write the post' }).press('Enter')
  await counts(ann).toEqual(['1', '3', '1'])
  await shows(bob.locator(':focus')).toBe('Write the post')
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(400)
  await page.evaluate(() => scrollTo(0, 0))
  await picture('narrow', true)
})
