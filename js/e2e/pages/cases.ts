// What the named cases share: the parts of their pages, their user's actions and their assertions.
import type { Request } from 'express'
import { expect } from 'vitest'
import type { PageStage } from '../fixtures/stage.js'
import type { Tab } from './stage.js'

declare const stage: PageStage

/** The `detail` of the event `tidewire:outdated`, as far as the cases read it. */
export interface Offer {
  readonly reason: string
  readonly fields: readonly { name: string; label: string; value: string }[]
}

/** Returns the element that loads one of the stage's libraries. */
export const library = (name: string): string => `<script src="/lib/${name}.js" defer></script>`

/** Returns a script that runs once, when the body is complete. */
export const onLoad = (code: string): string =>
  `<script>addEventListener('DOMContentLoaded', () => { ${code} })</script>`

/** Returns a script with one listener for all elements that match a selector, as `target`. */
export const delegate = (type: string, selector: string, code: string): string =>
  `<script>document.addEventListener('${type}', async (event) => {
    const target = event.target.closest('${selector}')
    if (target) { ${code} }
  })</script>`

/** Returns a script that binds each element that matches a selector, as `target`, at load. */
export const bindOnce = (selector: string, code: string): string =>
  onLoad(`for (const target of document.querySelectorAll('${selector}')) { ${code} }`)

/** Returns a script like that of `bindOnce`, which also binds what a merge has added. */
export const bindAlways = (selector: string, code: string): string =>
  `${bindOnce(selector, code)}<script>document.addEventListener('tidewire:morph', ({ detail }) => {
    const added = detail.added.flatMap((one) => [one, ...one.querySelectorAll('*')])
    for (const target of added.filter((one) => one.matches('${selector}'))) { ${code} }
  })</script>`

export const each = <T>(items: readonly T[], render: (item: T, index: number) => string): string =>
  items.map(render).join('')

export const hidden = (name: string, value: unknown): string => `<input type="hidden" name="${name}" value="${value}">`

export const options = (all: readonly string[], ...chosen: string[]): string =>
  each(all, (one) => `<option value="${one}"${chosen.includes(one) ? ' selected' : ''}>${one}</option>`)

/** Serves a body at `/` and loads it. The heading is a place to click that does nothing. */
export async function visit(tab: Tab, body: (req: Request) => string, head = ''): Promise<void> {
  tab.serve(
    '/',
    (req) => `<h1>Shop</h1>${body(req)}`,
    () => ({ head }),
  )
  await tab.goto()
}

/**
 * Returns the list to which each write is added as it arrives, as `/tasks/5 title=Pears`. A write
 * goes on to the routes that are added later, and gets status 204 if none of them responds.
 */
export function recordWrites(tab: Tab): string[] {
  const writes: string[] = []
  tab.app.use((req, _, next) => {
    const fields = Object.entries(req.body ?? {}).map(([name, value]) => `${name}=${value}`)
    if (req.method !== 'GET') writes.push([req.path, ...fields].join(' '))
    next()
  })
  tab.app.use((req, res, next) => {
    const isRouted = tab.app.stack.some(({ route }) => route?.path === req.path && route.stack[0]?.method === 'post')
    if (req.method === 'GET' || isRouted) next()
    else res.sendStatus(204)
  })
  return writes
}

/** Moves the pointer to the middle of an element. */
export async function aim(tab: Tab, selector: string, index = 0): Promise<void> {
  const [x, y] = await tab.page.evaluate(
    ([one, at]) => {
      const box = document.querySelectorAll(one)[at]?.getBoundingClientRect()
      if (!box?.width) throw new Error(`the page does not show ${one} number ${at}: ${document.body.innerHTML}`)
      return [Math.round(box.x + box.width / 2), Math.round(box.y + box.height / 2)] as const
    },
    [selector, index] as const,
  )
  await tab.page.mouse.move(x, y)
}

/** Clicks whatever lies under the pointer. */
export async function press(tab: Tab): Promise<void> {
  await tab.page.mouse.down()
  await tab.page.mouse.up()
}

/** Clicks an element. The pointer comes from elsewhere, so that this is never a double click. */
export async function click(tab: Tab, selector: string, index = 0): Promise<void> {
  await tab.page.mouse.move(0, 0)
  await aim(tab, selector, index)
  await press(tab)
}

/** Types at the end of a field's text. */
export async function type(tab: Tab, selector: string, text: string): Promise<void> {
  await tab.page.focus(selector)
  await tab.page.keyboard.press('End')
  await tab.page.keyboard.type(text)
}

/** Takes the focus out of any field. */
export const leave = (tab: Tab): Promise<void> => click(tab, 'h1')

export const offers = (tab: Tab): Promise<Offer[]> => tab.offers() as Promise<Offer[]>

/** Clicks a form's button, and clicks again if the submission was held. */
export async function insist(tab: Tab, selector = '.save', index = 0): Promise<void> {
  await click(tab, selector, index)
  if ((await offers(tab)).at(-1)?.reason !== 'held') return
  await tab.pass(1000)
  await click(tab, selector, index)
}

/** Signals a change, and stops the clock within 10 ms of the merge. */
export function changeUntilMerged(tab: Tab): Promise<void> {
  return tab.page.evaluate(async () => {
    let isMerged = false
    document.addEventListener('tidewire:morph', () => (isMerged = true), { once: true })
    stage.signal()
    for (let ms = 0; ms < 6000 && !isMerged; ms += 10) await stage.pass(10)
    if (!isMerged) throw new Error(`nothing was merged; the state is ${document.documentElement.dataset.tidewireState}`)
  })
}

/** Makes a request from the page, so that the page's earlier requests have time to arrive. */
export function roundTrip(tab: Tab): Promise<void> {
  return tab.page.evaluate(async () => {
    await stage.pass(0)
    await (await fetch('/_stage.js', { cache: 'no-store' })).text()
  })
}

/** Waits until the elements that match a selector have some texts, and the script has begun. */
export async function untilShown(tab: Tab, selector: string, texts: readonly string[]): Promise<void> {
  await expect.poll(() => tab.texts(selector), { interval: 10 }).toEqual(texts)
  await expect.poll(() => tab.state(), { interval: 10 }).toBeDefined()
}

/** Waits for a number of writes, and compares all that have arrived. */
export async function expectWrites(writes: readonly string[], expected: readonly string[]): Promise<void> {
  await expect.poll(() => writes.length, { interval: 10 }).toBeGreaterThanOrEqual(expected.length)
  expect(writes).toEqual(expected)
}

export async function expectNoWrite(tab: Tab, writes: readonly string[]): Promise<void> {
  await roundTrip(tab)
  expect(writes).toEqual([])
}

/** Asserts that the notice shows, and the reason of the last offer if one is given. */
export async function expectNotice(tab: Tab, reason?: string): Promise<void> {
  await tab.pass(100)
  expect(await tab.notice(), 'the notice').toBeTruthy()
  if (reason) expect((await offers(tab)).at(-1)?.reason).toBe(reason)
}

/** Asserts that the page says that it lacks a change. */
export async function expectOffered(tab: Tab, reason?: string): Promise<void> {
  await expectNotice(tab, reason)
  expect(await tab.state()).toBe('outdated')
}

/** Asserts that the page has some texts, or else says that it lacks a change. */
export async function expectMergedOrOffered(tab: Tab, selector: string, texts: readonly string[]): Promise<void> {
  if ((await tab.state()) === 'outdated') await expectOffered(tab)
  else expect(await tab.texts(selector)).toEqual(texts)
}

/** Asserts that the page has never shown a notice. */
export async function expectNoNotice(tab: Tab): Promise<void> {
  expect(await offers(tab)).toEqual([])
  expect(await tab.notice()).toBeUndefined()
}
