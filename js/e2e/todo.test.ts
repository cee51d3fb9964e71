import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Browser, BrowserContext, BrowserContextOptions, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { launch, screenshotFolder, troubles } from './browser.js'
import { TodoExample } from './todo.js'
import { matrix } from '../test/support/settings.js'

// Kept after the tests, for people to look at.
const pictures = screenshotFolder('todo')

let browser: Browser
let example: TodoExample

beforeAll(async () => {
  ;[browser, example] = await Promise.all([launch(), TodoExample.start()])
})
afterAll(async () => {
  await browser?.close()
  await example?.stop()
})

const poll = <T>(read: () => T) => expect.poll(read, { timeout: 60_000 })

/** One browser of a person. */
async function person(options?: BrowserContextOptions): Promise<BrowserContext> {
  const context = await browser.newContext(options)
  onTestFinished(() => context.close())
  return context
}

async function open(context: BrowserContext): Promise<Page> {
  const page = await context.newPage()
  const found = troubles(page)
  onTestFinished(() => expect(found).toEqual([]))
  await page.goto(example.url)
  await page.getByText('Double-click to edit').waitFor()
  return page
}

/** What the page shows, a line each, `[x]` before what is done. */
const list = (page: Page) => page.locator('li').evaluateAll((all) => all.map((item) => `${item.querySelector('input')?.checked ? '[x]' : '[ ]'} ${item.querySelector('.title')?.textContent}`))

async function add(page: Page, ...titles: string[]): Promise<void> {
  for (const title of titles) {
    await page.getByPlaceholder('What needs to be done?').fill(title)
    await page.keyboard.press('Enter')
  }
}

const check = (page: Page, title: string) => page.getByLabel(`Complete ${title}`, { exact: true }).click()

async function edit(page: Page, title: string, to: string): Promise<void> {
  await page.locator('.title', { hasText: title }).dblclick()
  await page.locator('.edit').fill(to)
  await page.keyboard.press('Enter')
}

describe('TodoMVC, written with generated definitions', () => {
  // Shows L36 and L20.
  it('two tabs write without a connection and are closed; one that is opened again has all of it done', async () => {
    const context = await person()
    const [first, second] = [await open(context), await open(context)]
    await add(first, 'Buy rope', 'Mend the nets')
    await poll(() => example.table()).toBe('Buy rope|0\nMend the nets|0')
    await poll(() => list(second)).toEqual(['[ ] Buy rope', '[ ] Mend the nets'])

    await context.setOffline(true)
    await check(first, 'Buy rope')
    await add(first, 'Chart the shoal', 'Paint the bow', 'Feed the cat')
    // Records that the server has not numbered yet.
    await edit(first, 'Paint the bow', 'Paint the stern')
    await check(first, 'Chart the shoal')
    await first.locator('li', { hasText: 'Feed the cat' }).hover()
    await first.getByLabel('Delete Feed the cat').click()
    const expected = ['[x] Buy rope', '[ ] Mend the nets', '[x] Chart the shoal', '[ ] Paint the stern']
    await expect.poll(() => list(first)).toEqual(expected)
    await poll(() => list(second)).toEqual(expected)
    // The other tab goes on with them.
    await second.getByText('Clear completed').click()
    await add(second, 'Sail')
    await edit(second, 'Mend the nets', 'Mend all nets')
    const last = ['[ ] Mend all nets', '[ ] Paint the stern', '[ ] Sail']
    await expect.poll(() => list(second)).toEqual(last)
    await poll(() => list(first)).toEqual(last)
    await first.getByText('changes are on this device only').waitFor()
    expect(example.table()).toBe('Buy rope|0\nMend the nets|0')

    await first.close()
    await second.close()
    await context.setOffline(false)
    const again = await open(context)
    await poll(() => example.table()).toBe('Mend all nets|0\nPaint the stern|0\nSail|0')
    await poll(() => list(again)).toEqual(last)
    await poll(() => again.getByText('on this device only').count()).toBe(0)
    const other = await open(await person())
    await poll(() => list(other)).toEqual(last)
  })
  it('does what people know of TodoMVC, and says what was refused', async () => {
    example.write("DELETE FROM todos; INSERT INTO todos (title, done) VALUES ('a', 0), ('b', 1), ('c', 0)")
    const context = await person()
    const page = await open(context)
    await poll(() => list(page)).toEqual(['[ ] a', '[x] b', '[ ] c'])
    await add(page, '   ')
    await page.locator('.title', { hasText: 'a' }).dblclick()
    await page.locator('.edit').fill('x')
    await page.keyboard.press('Escape')
    await expect.poll(() => list(page)).toEqual(['[ ] a', '[x] b', '[ ] c'])
    await page.getByRole('link', { name: 'Active' }).click()
    await expect.poll(() => list(page)).toEqual(['[ ] a', '[ ] c'])
    await edit(page, 'c', '')
    await page.getByRole('link', { name: 'All' }).click()
    await expect.poll(() => list(page)).toEqual(['[ ] a', '[x] b'])
    await page.getByLabel('Complete all').click()
    await expect.poll(() => list(page)).toEqual(['[x] a', '[x] b'])
    await page.getByLabel('Complete all').click()
    await poll(() => example.table()).toBe('a|0\nb|0')

    // Somebody else deletes what is edited without a connection.
    await context.setOffline(true)
    await edit(page, 'b', 'B')
    example.write("DELETE FROM todos WHERE title = 'b'")
    await context.setOffline(false)
    const refused = page.getByRole('status').locator('p', { hasText: 'Try again' })
    await refused.waitFor()
    expect(await refused.innerText()).toMatch(/^“B” was not saved: there is no such record/)
    await page.screenshot({ path: join(pictures, 'refused.png') })
    await poll(() => list(page)).toEqual(['[ ] a'])
    await refused.getByText('Discard').click()
    await poll(() => refused.count()).toBe(0)
  })

  it.each(matrix([
    ['light', 1280],
    ['dark', 390],
    ['light', 390],
    ['dark', 1280],
  ] as const, 2))('looks as it should: %s, %i pixels', async (colorScheme, width) => {
    example.write("DELETE FROM todos; INSERT INTO todos (title, done) VALUES ('Buy rope', 1), ('Mend the nets, all of them, before the next tide comes in', 0), ('Averyveryveryverylongwordthathasnoplacetobreak', 0)")
    const context = await person({ colorScheme, viewport: { width, height: 760 }, hasTouch: width < 500 })
    const page = await open(context)
    await poll(async () => (await list(page)).length).toBe(3)
    await context.setOffline(true)
    await add(page, 'Paint the bow')
    await page.getByText('on this device only').waitFor()
    await page.screenshot({ path: join(pictures, `${colorScheme}-${width}.png`) })
    const item = page.locator('li').nth(1)
    const before = await item.boundingBox()
    await item.locator('.title').dblclick()
    // Nothing jumps.
    expect(await item.boundingBox()).toEqual(before)
    await page.screenshot({ path: join(pictures, `${colorScheme}-${width}-edit.png`) })
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
    await page.keyboard.press('Escape')
    await page.addScriptTag({ path: createRequire(import.meta.url).resolve('axe-core') })
    const violations = await page.evaluate(async () => (await (window as unknown as { axe: { run(): Promise<{ violations: { id: string; nodes: { html: string }[] }[] }> } }).axe.run()).violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join()}`))
    expect(violations).toEqual([])
  })
})
