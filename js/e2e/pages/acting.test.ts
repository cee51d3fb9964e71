// A page whose request has acted is never fetched again, and still learns that it is out of date.
import { describe, expect, it } from 'vitest'
import type { PageStage } from '../fixtures/stage.js'
import { expectNoNotice, expectNotice, library, untilShown } from './cases.js'
import { type Frame, inBrowsers, sendPage, type Tab } from './stage.js'

declare const stage: PageStage

const HOUR = 3_600_000
const WRITTEN: Frame = { ticket: 'paused', watch: 'w1' }

const tellNews = (tab: Tab) => tab.page.evaluate(() => stage.signal(true))

/** Each way opens a page that has acted. */
const ways: Record<string, (tab: Tab) => Promise<void>> = {
  async 'in its load'(tab) {
    tab.app.get('/', (_, res) => sendPage(res, '<p>a</p>', WRITTEN))
    await tab.goto()
  },
  async 'in a refresh'(tab) {
    tab.app.get('/', (req, res) => sendPage(res, '<p>a</p>', req.get('Tidewire-Live') ? WRITTEN : {}))
    await tab.goto()
    await tab.change()
    tab.refreshes = 0
  },
  async 'after its response'(tab) {
    tab.app.get('/', (_, res) => sendPage(res, '<p>a</p>'))
    await tab.goto()
    await tab.page.evaluate(() => stage.queue('paused'))
  },
}

inBrowsers((open) => {
  describe.each(Object.entries(ways))('a page that has written %s', (_, way) => {
    it("offers another request's change", async () => {
      const tab = await open()
      await way(tab)
      await tab.pass(HOUR / 2)
      await expectNoNotice(tab)
      await tellNews(tab)
      await expectNotice(tab, 'changed')
      await tab.pass(HOUR)
      expect([tab.refreshes, await tab.state()]).toEqual([0, 'paused'])
    })

    it('stays as it is after a signal that is no news, as any of an older node is', async () => {
      const tab = await open()
      await way(tab)
      await tab.change(HOUR)
      await expectNoNotice(tab)
      expect([tab.refreshes, await tab.state()]).toEqual([0, 'paused'])
    })
  })

  it('a refresh that has issued a secret is neither merged nor offered', async () => {
    const tab = await open()
    tab.app.get('/', (req, res) => {
      if (req.get('Tidewire-Live')) sendPage(res.set('Tidewire-Acted', 'secret'), '<p>second</p>', { ticket: 'paused' })
      else sendPage(res, '<p>first</p>')
    })
    await tab.goto()
    await tab.change(HOUR)
    await expectNoNotice(tab)
    expect([tab.refreshes, await tab.texts('p'), await tab.state()]).toEqual([1, ['first'], 'paused'])
  })

  it.each(['turbo', 'htmx-2'])('a page that %s restores stays paused', async (name) => {
    const tab = await open()
    const head = library(name)
    const body = '<p>inbox</p><nav hx-boost="true"><a href="/other">Other</a></nav>'
    tab.app.get('/', (req, res) => sendPage(res, body, req.get('Tidewire-Live') ? { ...WRITTEN, head } : { head }))
    tab.app.get('/other', (_, res) => sendPage(res, '<p>other</p>', { head }))
    await tab.goto()
    await tab.change()
    await tab.page.click('a')
    await untilShown(tab, 'p', ['other'])
    await tab.page.evaluate(() => history.back())
    await untilShown(tab, 'p', ['inbox'])
    await tab.change(HOUR)
    expect([tab.refreshes, await tab.state()]).toEqual([1, 'paused'])
  })
})
