// Runs the built script of HTML pages in a browser, with pages that a test serves and no node. The
// test sends the signals, and moves the script's clock.
//
// TIDEWIRE_TEST_PAGE_SCRIPT names another build of the script, such as that of an earlier release.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import express, { type Request, type Response } from 'express'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, onTestFinished } from 'vitest'
import { LONG } from '../../test/support/settings.js'
import { launch } from '../browser.js'
import { launchFirefox } from '../firefox/firefox.js'
import { bundle } from '../fixture.js'
import type { PageStage } from '../fixtures/stage.js'

declare const stage: PageStage

const SCRIPT =
  process.env.TIDEWIRE_TEST_PAGE_SCRIPT ?? new URL('../../../internal/node/pagescript/dist/page.js', import.meta.url)
/** A page loads these as `/lib/NAME.js`. */
const LIBRARIES: Record<string, string> = {
  'htmx-2': 'htmx-2/dist/htmx.js',
  'htmx-4': 'htmx.org/dist/htmx.js',
  turbo: '@hotwired/turbo/dist/turbo.es2017-umd.js',
  alpine: 'alpinejs/dist/cdn.js',
  'tom-select': 'tom-select/dist/js/tom-select.base.js',
}
/** This covers the least time between two refreshes twice, and the wait for a moving pointer. */
const SETTLE_MS = 4000

/** What the pages of Playwright and of Puppeteer, which drives Firefox, have in common. */
export type Driver = Pick<Page, 'evaluate' | 'goto' | 'goBack' | 'reload' | 'click' | 'focus' | 'hover' | 'close'> & {
  readonly mouse: Pick<Page['mouse'], 'move' | 'down' | 'up'>
  readonly keyboard: Pick<Page['keyboard'], 'type' | 'press' | 'down' | 'up'>
}

/** The parts of a page beside its body. */
export interface Frame {
  readonly head?: string
  readonly lang?: string
  readonly ticket?: string
  readonly watch?: string
  /** The public URL of Tidewire. */
  readonly url?: string
}

let tickets = 0

/** Responds with a page, as an adapter does. */
export function sendPage(
  res: Response,
  body: string,
  { head = '', lang = 'en', ticket, watch, url = '/' }: Frame = {},
): void {
  const given = ticket ?? `t${++tickets}`
  const tag = `<meta name="tidewire" content="${given}" data-url="${url}"${watch ? ` data-watch="${watch}"` : ''}>`
  if (watch) res.set('Tidewire-Watch', watch)
  res.set('Tidewire-Ticket', given).send(`<!doctype html><html lang="${lang}"><head><script src="/_stage.js"></script>
    <title>Page</title>${head}</head><body>${body}</body></html>${tag}`)
}

/** One tab, and the application behind it. */
export class Tab {
  readonly page: Driver
  readonly url: string
  /** The application's routes. Forms are parsed into `req.body`. */
  app = express.Router()
  /** How many refreshes the application has got. */
  refreshes = 0

  constructor(page: Driver, url: string) {
    this.page = page
    this.url = url
  }

  /** Serves a body at a path. It is rendered for each request. */
  serve(path: string, body: (req: Request) => string, frame: () => Frame = () => ({})): void {
    this.app.get(path, (req, res) => sendPage(res, body(req), frame()))
  }

  /** Lets the application answer all requests for another host, which is never contacted. */
  async serveAs(host: string): Promise<void> {
    await (this.page as Page).route(`http://${host}/**`, async (route) => {
      const response = await route.fetch({ url: this.url + new URL(route.request().url()).pathname })
      await route.fulfill({ response })
    })
  }

  /** Loads a path, and lets the page grow older. By default, its first seconds are then over. */
  async goto(path = '/', ageMs = 5000): Promise<void> {
    await this.page.goto(this.url + path)
    await this.pass(ageMs)
  }

  /** Advances the script's clock. */
  pass(ms: number): Promise<void> {
    return this.page.evaluate((one) => stage.pass(one), ms)
  }

  /** Signals a change, and advances the clock. By default, the script has then dealt with it. */
  change(ms = SETTLE_MS): Promise<void> {
    return this.page.evaluate((one) => {
      stage.signal()
      return stage.pass(one)
    }, ms)
  }

  state(): Promise<string | undefined> {
    return this.page.evaluate(() => document.documentElement.dataset.tidewireState)
  }

  /** Returns the text of the notice, if the page shows one. */
  notice(): Promise<string | undefined> {
    return this.page.evaluate(
      () => document.querySelector('tidewire-notice')?.shadowRoot?.querySelector('[part=text]')?.textContent,
    )
  }

  /** Returns the `detail` of each event `tidewire:outdated` so far. */
  offers(): Promise<unknown[]> {
    return this.page.evaluate(() => stage.offers)
  }

  /** Returns the text of each element that matches a selector, with its spaces collapsed. */
  texts(selector: string): Promise<string[]> {
    return this.page.evaluate(
      (one) => [...document.querySelectorAll(one)].map(({ textContent }) => textContent.replace(/\s+/g, ' ').trim()),
      selector,
    )
  }

  /** Returns the value of each field that matches a selector. */
  values(selector: string): Promise<string[]> {
    return this.page.evaluate(
      (one) => [...document.querySelectorAll<HTMLInputElement>(one)].map(({ value }) => value),
      selector,
    )
  }
}

/** Returns the script with the test's clock and socket. */
async function stagedScript(): Promise<string> {
  return `'use strict'; (() => {${await bundle('stage.ts')}})();
    { const { WebSocket, performance, setTimeout, clearTimeout } = stage.globals; ${readFileSync(SCRIPT, 'utf8')} }`
}

async function openTab(newPage: () => Promise<unknown>, script: string): Promise<Tab> {
  const app = express()
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const tab = new Tab((await newPage()) as Driver, `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  onTestFinished(async () => {
    await tab.page.close()
    server.close().closeAllConnections()
  })
  const sendScript = (res: Response, text: string | Buffer) =>
    res.type('js').set('Cache-Control', 'max-age=600').send(text)
  app.get('/_stage.js', (_, res) => void sendScript(res, script))
  app.get('/lib/:name.js', ({ params }, res) => {
    sendScript(res, readFileSync(new URL(`../node_modules/${LIBRARIES[params.name]}`, import.meta.url)))
  })
  app.use(express.urlencoded(), (req, res, next) => {
    if (req.get('Tidewire-Live')) tab.refreshes++
    tab.app(req, res, next)
  })
  return tab
}

/** Defines tests for Chromium, and in a long run for Firefox too. `open` returns a new tab. */
export function inBrowsers(define: (open: () => Promise<Tab>, name: 'Chromium' | 'Firefox') => void): void {
  describe.each(LONG ? (['Chromium', 'Firefox'] as const) : (['Chromium'] as const))('%s', (name) => {
    let browser: { newPage(): Promise<unknown>; close(): Promise<void> }
    let script: string
    beforeAll(async () => {
      browser = await (name === 'Firefox' ? launchFirefox() : launch())
      script = await stagedScript()
    })
    afterAll(() => browser?.close())
    define(() => openTab(() => browser.newPage(), script), name)
  })
}
