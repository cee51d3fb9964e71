// The script and its adapter: the ticket's tag, and the headers of a refresh.
import type { Request } from 'express'
import { describe, expect, it } from 'vitest'
import type { PageStage } from '../fixtures/stage.js'
import { expectNoNotice, library, untilShown } from './cases.js'
import { type Frame, inBrowsers, sendPage, type Tab } from './stage.js'

declare const stage: PageStage

/** Returns the `Referer` that an adapter shows to the application. */
function referrerOf(req: Request): string {
  const referrer = req.get('Tidewire-Referer') ?? req.get('Referer') ?? 'none'
  return referrer.replace(/^http:\/\/[^/]+/, '')
}

/** Serves two pages that link to each other, and show a version and their referrer. */
function serveSite(tab: Tab, head: string) {
  const site = { version: 1 }
  for (const name of ['list', 'task']) {
    const body = (req: Request) => `<nav hx-boost="true" hx-boost:inherited="true"><a class="task" href="/task">Task</a>
      <a class="moved" href="/moved">Moved</a></nav><h1>${name} ${site.version}</h1><p>${referrerOf(req)}</p>`
    tab.serve(`/${name}`, body, () => ({ head }))
  }
  tab.app.get('/moved', (_, res) => res.redirect('/task'))
  return site
}

const lastInBody = (tab: Tab) => tab.page.evaluate(() => document.body.lastElementChild?.localName)

inBrowsers((open, browser) => {
  describe.each([
    ['links', ''],
    ['Turbo', library('turbo')],
    ['htmx 2', library('htmx-2')],
    ['htmx 4', library('htmx-4')],
  ])('with %s', (_, head) => {
    it.each(['.task', '.moved'])(
      'a page behind %s is live, and keeps its referrer and its last child',
      async (link) => {
        const tab = await open()
        const site = serveSite(tab, head)
        await tab.goto('/list')
        site.version++
        await tab.change()
        expect([await tab.texts('h1,p'), await lastInBody(tab)]).toEqual([['list 2', 'none'], 'p'])

        await tab.page.click(link)
        await expect.poll(() => tab.texts('h1').catch(() => [])).toEqual(['task 2'])
        await untilShown(tab, 'h1', ['task 2'])
        await tab.pass(5000)
        site.version++
        await tab.change()
        expect([await tab.texts('h1,p'), await lastInBody(tab)]).toEqual([['task 3', '/list'], 'p'])
        await expectNoNotice(tab)
      },
    )
  })

  it('a page that Turbo restores is live, and keeps its referrer', async () => {
    const tab = await open()
    const site = serveSite(tab, library('turbo'))
    await tab.goto('/list')
    await tab.page.click('.task')
    await untilShown(tab, 'h1', ['task 1'])
    await tab.page.evaluate(() => history.back())
    await untilShown(tab, 'h1', ['list 1'])
    await tab.pass(5000)
    site.version++
    await tab.change()
    expect(await tab.texts('h1,p')).toEqual(['list 2', 'none'])
  })

  it('a page becomes live when Turbo brings it to one that had no script', async () => {
    const tab = await open()
    const site = serveSite(tab, library('turbo'))
    tab.app.get('/', (_, res) => void res.send(`<!doctype html>${library('turbo')}<a href="/task">Task</a>`))
    await tab.page.goto(tab.url)
    await tab.page.click('a')
    await untilShown(tab, 'h1', ['task 1'])
    await tab.pass(5000)
    site.version++
    await tab.change()
    expect([await tab.texts('h1'), await lastInBody(tab)]).toEqual([['task 2'], 'p'])
  })

  it('a minified page is live', async () => {
    const tab = await open()
    let version = 1
    tab.app.get('/', (_, res) => {
      const tag = `<meta name="tidewire" content="t${version}" data-url="/">`
      res.set('Tidewire-Ticket', `t${version}`)
      res.send(`<!doctype html><script src="/_stage.js"></script><title>A</title><ul><li>a<li>v${version}${tag}`)
    })
    await tab.goto()
    version++
    await tab.change()
    expect([await tab.texts('li'), await tab.texts('body meta'), await tab.state()]).toEqual([['a', 'v2'], [], 'live'])
  })

  it('a refresh has a condition that no response meets', async () => {
    const tab = await open()
    const conditions: unknown[] = []
    tab.app.get('/', (req, res) => {
      if (req.get('Tidewire-Live')) conditions.push([req.get('If-None-Match'), req.get('If-Modified-Since')])
      sendPage(res.set({ ETag: '"v1"', 'Last-Modified': 'Fri, 01 Jan 2027 00:00:00 GMT' }), '<p>a</p>')
    })
    await tab.goto()
    await tab.change()
    expect([conditions, await tab.state()]).toEqual([[['"tidewire"', undefined]], 'live'])
  })

  it('a page that loads in an outage costs two requests in 30 s, and is live afterwards', async () => {
    const tab = await open()
    let frame: Frame = { ticket: 'none' }
    let version = 1
    tab.serve(
      '/',
      () => `<p>v${version}</p>`,
      () => frame,
    )
    await tab.goto('/', 30_000)
    expect([tab.refreshes, await tab.state()]).toEqual([2, 'polled'])
    frame = {}
    version++
    await tab.pass(10_000)
    expect([await tab.texts('p'), await tab.state()]).toEqual([['v2'], 'live'])
  })

  // Only Playwright can serve another host's page from here.
  it.runIf(browser === 'Chromium').each([
    ['shop.example', 'http://127.0.0.1:8080', []],
    ['shop.example', 'http://localhost:8080/', []],
    ['shop.example', 'ws://[::1]:8080', []],
    ['shop.example', '/', ['ws://shop.example/v1/socket']],
    ['shop.example', 'http://localhost.example', ['ws://localhost.example/v1/socket']],
    ['shop.test', 'http://127.0.0.1:8080', ['ws://127.0.0.1:8080/v1/socket']],
    ['localhost', 'http://127.0.0.1:8080', ['ws://127.0.0.1:8080/v1/socket']],
  ])('a page on %s with the public URL %s dials %j, and stays current', async (host, url, dials) => {
    const tab = await open()
    let version = 1
    tab.serve(
      '/',
      () => `<p>v${version}</p>`,
      () => ({ url }),
    )
    await tab.serveAs(host)
    await tab.page.goto(`http://${host}/`)
    await tab.pass(5000)
    version++
    await tab.change(30_000)
    expect([await tab.page.evaluate(() => stage.dials), await tab.texts('p')]).toEqual([dials, ['v2']])
  })
})
