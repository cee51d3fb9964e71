import { mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Browser, type BrowserContext, chromium, type LaunchOptions, type Locator, type Page, type PageScreenshotOptions } from 'playwright-core'
import { inject } from 'vitest'
import { LONG } from '../test/support/settings.js'
import { CHROMIUM_FLAGS, chromiumPath } from './chromium.js'

/** Starts a Chromium for a test that needs other options than the shared one has. */
export function launchOwn(options: LaunchOptions): Promise<Browser> {
  return chromium.launch({ executablePath: chromiumPath(), args: CHROMIUM_FLAGS, ...options })
}

/**
 * Connects to the Chromium that all files share. The result sees only its own contexts, and closing
 * it closes those and leaves the browser running.
 */
export async function launch(): Promise<Browser> {
  const browser = await chromium.connect(inject('browser'))
  // Playwright's own limit of 30 s for an action is too short for a busy machine.
  const newContext = browser.newContext.bind(browser)
  browser.newContext = async (options) => {
    const context = await newContext(options)
    context.setDefaultTimeout(120_000)
    return context
  }
  return browser
}

/** Takes a screenshot in a long run. No test reads one: they are for people to look at. */
export async function screenshot(page: Page, options: PageScreenshotOptions): Promise<void> {
  if (LONG) await page.screenshot(options)
}

/** Creates a folder that outlives the test. It is per user, since another's is not writable. */
export function screenshotFolder(name: string): string {
  const folder = join(tmpdir(), `tidewire-${name}-pictures-${process.getuid?.() ?? 0}`)
  mkdirSync(folder, { recursive: true })
  return folder
}

/**
 * Extends the second that a page waits for its shared worker before it connects directly, which a
 * busy machine can exceed. The client sets that timer right after it creates the worker.
 */
export async function allowSlowWorker(target: BrowserContext | Page): Promise<void> {
  await target.addInitScript(`window.SharedWorker = class extends SharedWorker {
    constructor(...args) {
      super(...args)
      const original = setTimeout
      window.setTimeout = (call, ms) => original(call, ms === 1000 ? 60000 : ms)
      queueMicrotask(() => (window.setTimeout = original))
    }
  }`)
}

/** Records each text that an element shows from now on. Polling can miss a short-lived one. */
export async function recordTexts(locator: Locator): Promise<() => Promise<string[]>> {
  const texts = await locator.evaluateHandle((element) => {
    const seen: string[] = []
    const observer = new MutationObserver(() => seen.push(element.textContent.trim()))
    observer.observe(element, { childList: true, characterData: true, subtree: true })
    return seen
  })
  return () => texts.jsonValue()
}

/** Everything that a page's sockets sent and got, as messages. */
export function record(page: Page): { readonly sent: Frame[]; readonly received: Frame[]; readonly sockets: { closed: boolean }[] } {
  const log = { sent: [] as Frame[], received: [] as Frame[], sockets: [] as { closed: boolean }[] }
  page.on('websocket', (socket) => {
    const entry = { closed: false }
    log.sockets.push(entry)
    socket.on('close', () => (entry.closed = true))
    socket.on('framesent', ({ payload }) => log.sent.push(JSON.parse(String(payload)) as Frame))
    socket.on('framereceived', ({ payload }) => log.received.push(JSON.parse(String(payload)) as Frame))
  })
  return log
}

export interface Frame {
  readonly type: string
  readonly [member: string]: unknown
}

/**
 * What went wrong in a page by itself: uncaught errors, and messages on the console that are none
 * of the network's.
 */
export function troubles(page: Page): string[] {
  const list: string[] = []
  page.on('pageerror', (error) => list.push(String(error)))
  page.on('console', (message) => {
    if (message.type() === 'error' && !/WebSocket|ERR_|Failed to load resource/.test(message.text())) list.push(message.text())
  })
  return list
}

/** Waits for the writes to IndexedDB that have begun: a read gets its turn after them. */
export async function storedOnDevice(page: Page): Promise<void> {
  await page.evaluate(async () => {
    for (const { name = '' } of await indexedDB.databases()) {
      const opening = indexedDB.open(name)
      await new Promise((resolve) => opening.addEventListener('success', resolve))
      const stores = [...opening.result.objectStoreNames]
      const counts = stores.map((store) => opening.result.transaction(store).objectStore(store).count())
      await Promise.all(counts.map((count) => new Promise((resolve) => count.addEventListener('success', resolve))))
      opening.result.close()
    }
  })
}
