// The notice, and the ways in which a page falls behind or ends.
import { readFileSync } from 'node:fs'
import type { Response } from 'express'
import { describe, expect, it } from 'vitest'
import type { PageStage } from '../fixtures/stage.js'
import { type Frame, inBrowsers, sendPage, type Tab } from './stage.js'

declare const stage: PageStage

const MINUTE = 60_000
const STRICT = "default-src 'self'; style-src 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

const form = (status: string) =>
  `<form method=post><label>Title <input name=title></label>
  <label>Status: <select name=status><option>${status}</select></label></form>`
const reasons = async (tab: Tab) => (await tab.offers()).map((offer) => Object(offer).reason)

/** Returns the place of a part of the notice, its text, and its style. */
function partOf(tab: Tab, name: string) {
  return tab.page.evaluate((one) => {
    const part = document.querySelector('tidewire-notice')?.shadowRoot?.querySelector(`[part=${one}]`) as HTMLElement
    const { left, top, right, bottom } = part.getBoundingClientRect()
    // A canvas turns any notation of a colour into its channels.
    const canvas = document.createElement('canvas').getContext('2d') as CanvasRenderingContext2D
    canvas.fillStyle = getComputedStyle(part).backgroundColor
    canvas.fillRect(0, 0, 1, 1)
    const [red = 0] = canvas.getImageData(0, 0, 1, 1).data
    return { left, top, right, bottom, text: part.textContent, role: part.role, isDark: red < 128 }
  }, name)
}

async function press(tab: Tab, name: string): Promise<void> {
  const { left, top } = await partOf(tab, name)
  await tab.page.mouse.move(left + 10, top + 10)
  await tab.page.mouse.down()
  await tab.page.mouse.up()
}

inBrowsers((open, browser) => {
  /** Opens a form in which the user has typed, and whose status somebody else has then changed. */
  async function openConflict(frame: Frame = {}, before = '', value = 'Paid') {
    const tab = await open()
    const server = { status: 'New' }
    tab.serve(
      '/',
      () => before + form(server.status),
      () => frame,
    )
    await tab.goto()
    await tab.page.focus('[name=title]')
    await tab.page.keyboard.type('Mine')
    server.status = value
    await tab.change()
    return Object.assign(tab, { server })
  }

  describe('the notice', () => {
    it('names the field, takes no focus, and is announced once', async () => {
      const tab = await openConflict()
      expect([await tab.state(), await tab.notice()]).toEqual(['outdated', 'A field has a new value:\nStatus: Paid'])
      expect((await partOf(tab, 'text')).role).toBe('status')
      await tab.page.evaluate(() => document.querySelector('tidewire-notice')?.setAttribute('id', 'first'))
      await tab.page.keyboard.type(', all mine')
      await tab.change()
      expect(await tab.values('[name=title]')).toEqual(['Mine, all mine'])
      expect(await tab.texts('tidewire-notice#first')).toHaveLength(1)
      expect(await tab.offers()).toEqual([
        {
          reason: 'field',
          fields: [{ name: 'status', label: 'Status', value: 'Paid' }],
          hasEdits: true,
          texts: { message: await tab.notice(), refresh: 'Discard edits and refresh', close: 'Close' },
        },
      ])
    })

    it('shows on a busy page, whose signals leave no time to confirm the text of a clock', async () => {
      const tab = await open()
      const clock = () => `<input name=due value=${tab.refreshes}></form>`
      tab.serve('/', () => form(tab.refreshes ? 'Paid' : 'New').replace('</form>', clock()))
      await tab.goto()
      await tab.page.focus('[name=title]')
      for (let second = 0; second < 4; second++) await tab.change(900)
      expect(await tab.notice()).toBe('A field has a new value:\nStatus: Paid')
    })

    it('does not name a clock that two responses within one second have agreed on', async () => {
      const tab = await open()
      tab.serve('/', () => `<form><input name=title><input name=due value=${Math.max(tab.refreshes, 1)}></form>`)
      await tab.goto('/', 0)
      await tab.change()
      await tab.page.focus('[name=title]')
      await tab.page.keyboard.type('Mine')
      await tab.change()
      expect([await tab.state(), await tab.offers()]).toEqual(['live', []])
    })

    it("shows a colleague's markup as text", async () => {
      const tab = await openConflict({}, '', '&lt;img src=x&gt;')
      expect(await tab.notice()).toContain('Status: <img src=x>')
    })

    it('stays closed until it has something else to say', async () => {
      const tab = await openConflict()
      await press(tab, 'close')
      await tab.change()
      expect([await tab.state(), await tab.notice()]).toEqual(['outdated', undefined])
      tab.server.status = 'Shipped'
      await tab.change()
      expect(await tab.notice()).toContain('Shipped')
    })

    it('goes when the user has undone the edit, and the page is merged', async () => {
      const tab = await openConflict()
      for (const _ of 'Mine') await tab.page.keyboard.press('Backspace')
      await tab.pass(100)
      expect((await partOf(tab, 'refresh')).text).toBe('Refresh')
      await tab.page.evaluate(() => document.querySelector('input')?.blur())
      await tab.pass(4000)
      expect([await tab.state(), await tab.notice(), await tab.values('select')]).toEqual(['live', undefined, ['Paid']])
    })

    it('discards the edits with its button, but not for a click that was aimed at the page', async () => {
      const tab = await openConflict()
      tab.server.status = 'Shipped'
      await tab.change(200)
      await press(tab, 'refresh')
      await tab.pass(500)
      expect(await tab.values('input,select')).toEqual(['Mine', 'New'])
      await press(tab, 'refresh')
      await expect.poll(() => tab.values('input,select').catch(String)).toEqual(['', 'Shipped'])
    })

    it('leaves the top of the window to a focused field', async () => {
      const tab = await openConflict({ head: '<style>[name=title] { width: 90vw }</style>' }, '<p><input id=other></p>')
      await tab.page.evaluate(() => document.getElementById('other')?.style.setProperty('width', '90vw'))
      await tab.page.focus('#other')
      expect((await partOf(tab, 'notice')).top).toBeGreaterThan(300)
      await tab.page.evaluate(() => document.body.style.setProperty('padding-top', '200px'))
      await tab.page.focus('[name=title]')
      expect((await partOf(tab, 'notice')).top).toBeLessThan(50)
    })

    it.each([
      ['no style', '', false],
      ['a dark scheme', ':root { color-scheme: dark }', true],
      ['dark colours of its own', 'body { background: #111; color: oklch(0.9 0.02 250) }', true],
    ])('follows a page with %s', async (_, style, isDark) => {
      const tab = await openConflict({ head: `<style>${style}</style>` })
      expect((await partOf(tab, 'notice')).isDark).toBe(isDark)
    })

    it('fits beside the focused field on a phone with its keyboard, also with a long value', async () => {
      const tab = await openConflict({ lang: 'de' }, '<div style="height: 120px"></div>', 'W'.repeat(500))
      const size = { width: 360, height: 300 }
      await Object(tab.page)[browser === 'Firefox' ? 'setViewport' : 'setViewportSize'](size)
      for (const name of ['notice', 'text', 'refresh', 'close']) {
        const { left, right } = await partOf(tab, name)
        expect([name, left >= 0, right <= size.width]).toEqual([name, true, true])
      }
      const field = await tab.page.evaluate(() => document.activeElement?.getBoundingClientRect().toJSON())
      const isClear = ({ top, bottom }: { top: number; bottom: number }) => top >= field.bottom || bottom <= field.top
      await expect.poll(async () => isClear(await partOf(tab, 'notice'))).toBe(true)
    })

    it.each([
      ['es', 'Un campo'],
      ['fr-CA', 'Un champ'],
      ['DE', 'Ein Feld'],
      ['pt-BR', 'Um campo'],
      ['ja', '項目'],
      ['fi', 'A field'],
    ])('has a text for the language %s', async (lang, start) => {
      expect(await (await openConflict({ lang })).notice()).toMatch(new RegExp(`^${start}`))
    })

    it.each([
      ['change its texts', "event.detail.texts.message = 'Muutettu'", 'Muutettu'],
      ['cancel it', 'event.preventDefault()', undefined],
    ])('lets a listener %s', async (_, action, shown) => {
      const head = `<script>document.addEventListener('tidewire:outdated', (event) => { ${action} })</script>`
      const tab = await openConflict({ head })
      expect([await tab.state(), await tab.notice()]).toEqual(['outdated', shown])
    })
  })

  const release = (n: number) => ({
    head: `<link rel=stylesheet href=/site.${n}.css><script src=/site.${n}.js></script>`,
  })
  const importing = (n: number) => `<script type=importmap>{"imports": {"app": "/app.${n}.js"}}</script>`

  describe.each<[string, (res: Response) => unknown, string, string]>([
    ['a deployment', (res) => sendPage(res, '<p>new</p>', release(2)), 'ended', 'deployed'],
    ['a new import map', (res) => sendPage(res, '<p>new</p>', { head: importing(2) }), 'ended', 'deployed'],
    ['status 404', (res) => res.sendStatus(404), 'ended', 'unavailable'],
    ['status 401', (res) => res.sendStatus(401), 'ended', 'unavailable'],
    ['status 423', (res) => res.sendStatus(423), 'ended', 'unavailable'],
    ['a redirect', (res) => res.status(204).set('Tidewire-Redirect', '1').end(), 'ended', 'unavailable'],
    ['a redirect by a proxy', (res) => res.redirect('/login'), 'ended', 'unavailable'],
    [
      'a refresh that has acted',
      (res) => sendPage(res, '<p>new</p>', { ...release(1), ticket: 'paused' }),
      'paused',
      'changed',
    ],
  ])('after %s', (_, respond, state, reason) => {
    it('a page under a strict policy stays whole, says so, and makes no further request', async () => {
      const tab = await open()
      let loads = 0
      tab.app.get('/login', (_, res) => sendPage(res, '<p>Sign in</p>'))
      tab.app.get('/', (req, res) => {
        if (req.get('Tidewire-Live')) return void respond(res)
        loads++
        sendPage(res.set('Content-Security-Policy', STRICT), '<p>old</p>', release(1))
      })
      await tab.goto()
      await tab.change()
      const { refreshes } = tab
      await tab.change(10 * MINUTE)
      expect([await tab.state(), await reasons(tab), await tab.texts('p')]).toEqual([state, [reason], ['old']])
      expect([loads, tab.refreshes, (await partOf(tab, 'notice')).top]).toEqual([1, refreshes, 12])
    })
  })

  it.each([
    ['a style for browsers without scripts', '<noscript><link rel=stylesheet href=/plain.css></noscript>'],
    ['a script that removes itself', '<script src=/once.js></script>'],
  ])('%s is no deployment', async (_, head) => {
    const tab = await open()
    tab.app.get('/once.js', (_, res) => void res.type('js').send('document.currentScript.remove()'))
    tab.serve(
      '/',
      () => `<p>${tab.refreshes}</p>`,
      () => ({ head }),
    )
    await tab.goto()
    await tab.change()
    expect([await tab.state(), await tab.texts('p')]).toEqual(['live', ['1']])
  })

  it.each([
    ['an idle page', '', 'deployed', 2],
    ['no page with edits', 'Mine', 'deployed', 1],
    ['no paused page', '', 'paused', 1],
  ])("the changelog's listener reloads %s", async (_, typed, end, expected) => {
    const changelog = readFileSync(new URL('../../../CHANGELOG.md', import.meta.url), 'utf8')
    const [, listener] = /```js\n(document.addEventListener\('tidewire:outdated'.*?)```/s.exec(changelog) ?? []
    // This listener counts the loads that are about to begin.
    const head = `<script>${listener}; onbeforeunload = () => void sessionStorage.loads++; sessionStorage.loads ??= 1</script>`
    const tab = await open()
    const later = end === 'paused' ? { head, ticket: 'paused' } : { head: head + importing(2) }
    tab.serve(
      '/',
      () => `<p>${tab.refreshes}</p><input>`,
      () => (tab.refreshes ? later : { head }),
    )
    await tab.goto()
    await tab.page.focus('input')
    await tab.page.keyboard.type(typed)
    if (expected === 1) await tab.change()
    else
      await tab.page.evaluate(() => {
        stage.signal()
        void stage.pass(100)
      })
    const shown = () =>
      tab.page.evaluate(() => [Number(sessionStorage.loads), document.querySelector('p')?.textContent])
    await expect.poll(() => shown().catch(String)).toEqual([expected, String(expected - 1)])
  })

  it('a page outlasts an error of its server', async () => {
    const tab = await open()
    tab.app.get('/', (_, res) =>
      tab.refreshes === 1 ? void res.sendStatus(502) : sendPage(res, `<p>${tab.refreshes}</p>`),
    )
    await tab.goto()
    await tab.change()
    expect([await tab.state(), await tab.texts('p'), await reasons(tab)]).toEqual(['live', ['2'], []])
  })

  describe('without a signal', () => {
    it.each<[string, (n: number) => string, string, number]>([
      ['nothing', () => '<ul><li>Rope</ul>', 'live', 2],
      ['a render time', (n) => `<ul><li>Rope</ul><p>${n} ms</p><footer><ul><li>${n} ms</ul></footer>`, 'live', 2],
      ['the age of a row', (n) => `<ul><li>Rope <time>${n} minutes ago</time></ul>`, 'live', 2],
      ['a row', (n) => `<ul><li>Rope ${n}</ul>`, 'polled', 10],
      ['a card', (n) => `<div class=card><a href=/1>Rope ${n}</a></div><div class=card></div>`, 'polled', 10],
    ])(
      'a page in which %s changes is checked after 4 minutes, and polled only for a record',
      async (_, body, state, least) => {
        const tab = await open()
        tab.serve('/', () => body(tab.refreshes))
        await tab.goto()
        await tab.pass(4 * MINUTE)
        expect(tab.refreshes).toBe(0)
        await tab.pass(6 * MINUTE)
        expect([await tab.state(), Math.min(tab.refreshes, 10)]).toEqual([state, least])
      },
    )
  })

  it('a page whose change has waited for 30 s says so until its turn, and makes no check', async () => {
    const tab = await open()
    tab.serve('/', () => `<p>${tab.refreshes}</p>`)
    await tab.goto()
    await tab.page.evaluate(() => stage.queue())
    await tab.pass(28_000)
    expect([await tab.state(), await tab.notice()]).toEqual(['live', undefined])
    await tab.pass(2000)
    expect([await tab.state(), await tab.notice()]).toEqual(['outdated', 'Updates to this page are delayed.'])
    await tab.pass(10 * MINUTE)
    expect([tab.refreshes, await reasons(tab)]).toEqual([0, ['delayed']])
    await tab.change()
    expect([await tab.state(), await tab.notice(), await tab.texts('p')]).toEqual(['live', undefined, ['1']])
  })

  it.each([
    [20_000, []],
    [200_000, ['delayed']],
  ])('with a spread of %i ms, an outage of 3 minutes has the notices %j', async (spreadMs, expected) => {
    const tab = await open()
    tab.serve('/', () => '<p>Text</p>')
    await tab.goto()
    await tab.page.evaluate((one) => stage.stop(one), spreadMs)
    await tab.pass(29_000)
    expect(await tab.notice()).toBeUndefined()
    await tab.pass(151_000)
    expect([...new Set(await reasons(tab))]).toEqual(expected)
  })

  it('after a slow merge, the next one waits five times as long', async () => {
    const tab = await open()
    tab.serve('/', () => `<p>${tab.refreshes}</p>${tab.refreshes ? '<x-slow></x-slow>' : ''}`)
    await tab.goto()
    await tab.page.evaluate(() => {
      customElements.define(
        'x-slow',
        class extends HTMLElement {
          connectedCallback() {
            stage.spend(2000)
          }
        },
      )
    })
    // The merge begins 20 ms after the signal, and ends 2 s later.
    await tab.change(2020)
    await tab.change(9900)
    expect(await tab.texts('p')).toEqual(['1'])
    await tab.pass(200)
    expect(await tab.texts('p')).toEqual(['2'])
  })
})
