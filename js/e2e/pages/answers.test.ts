// What only the response to a submission, a redirect or the history has shown stays on the page.
import { describe, expect, it } from 'vitest'
import {
  click,
  delegate,
  each,
  expectNoNotice,
  expectOffered,
  expectWrites,
  hidden,
  insist,
  library,
  recordWrites,
  type,
  untilShown,
  visit,
} from './cases.js'
import { inBrowsers, type Tab } from './stage.js'

/** A connected page is checked within this time. */
const CHECK_MS = 310_000
const SAVE = '<button class="save">Save</button>'

/** Follows a form's redirect to a page whose first response differs from the later ones. */
async function followRedirect(tab: Tab, first: string, later: string): Promise<void> {
  const responses = [first]
  tab.app.post('/create', (_, res) => res.redirect(303, '/created'))
  tab.serve('/created', () => `<h1>Created</h1>${responses.shift() ?? later}`)
  await visit(tab, () => `<form method="post" action="/create">${SAVE}</form>`)
  await click(tab, '.save')
  await untilShown(tab, 'h1', ['Created'])
}

inBrowsers((open) => {
  it.each([
    ['a signal', '', (tab: Tab) => tab.change()],
    ['a late signal', '', (tab: Tab) => tab.pass(25_000).then(() => tab.change())],
    ['a check', '', (tab: Tab) => tab.pass(CHECK_MS)],
    ['a signal, with Turbo', library('turbo'), (tab: Tab) => tab.change()],
  ])('a form that a redirect has brought back with its old input outlives %s', async (_, head, refresh) => {
    const tab = await open()
    // As in Laravel, the session keeps the input and the error for one request.
    let flashed: string | undefined
    tab.app.post('/comments', (req, res) => {
      flashed = req.body.body
      res.redirect(303, '/')
    })
    const body = () => {
      const old = flashed
      flashed = undefined
      return `<form method="post" action="/comments"><textarea name="body">${old ?? ''}</textarea>
        ${old ? '<p class="error">Too short</p>' : ''}${SAVE}</form>`
    }
    await visit(tab, body, head)
    await type(tab, 'textarea', 'Mine')
    await click(tab, '.save')
    await untilShown(tab, '.error', ['Too short'])
    await refresh(tab)
    await tab.change()
    expect(tab.refreshes).toBeGreaterThan(1)
    expect(await tab.values('textarea')).toEqual(['Mine'])
    expect(await tab.texts('.error')).toEqual(['Too short'])
  })

  it.each(['htmx-2', 'htmx-4'])("a rejected form that %s has swapped in outlives a colleague's save", async (htmx) => {
    const tab = await open()
    const form = (title: string, version: number, error = '') => `<form id="task" hx-post="/save" hx-swap="outerHTML">
      <input name="title" value="${title}">${hidden('version', version)}${error}${SAVE}</form>`
    let stored = form('Pears', 1)
    tab.app.post('/save', ({ body }, res) => void res.send(form(body.title, body.version, '<p>Too long</p>')))
    await visit(tab, () => stored, library(htmx))
    await type(tab, '[name=title]', ' mine')
    await click(tab, '.save')
    await untilShown(tab, 'p', ['Too long'])
    stored = form('Plums', 2)
    await tab.change()
    expect(await tab.values('input')).toEqual(['Pears mine', '1'])
    await expectOffered(tab)
  })

  it.each([
    ["the server's field", '[name=title]', '/save title=Pears mine lock_version=1'],
    ['a field that a script has added', '[name=tag]', '/save title=Pears lock_version=1 tag= mine'],
  ])("text in %s, which Turbo has restored, outlives a colleague's save", async (_, field, sent) => {
    const tab = await open()
    const writes = recordWrites(tab)
    const head =
      library('turbo') + delegate('click', '.add', `target.insertAdjacentHTML('afterend', '<input name="tag">')`)
    let version = 1
    const body = () => `<a href="/help">Help</a><form id="task" method="post" action="/save">
      <input name="title" value="${version === 1 ? 'Pears' : 'Plums'}">${hidden('lock_version', version)}
      <button type="button" class="add">Add a tag</button>${SAVE}</form>`
    tab.serve(
      '/help',
      () => '<h1>Help</h1>',
      () => ({ head }),
    )
    await visit(tab, body, head)
    if (field === '[name=tag]') await click(tab, '.add')
    await type(tab, field, ' mine')
    await click(tab, 'a')
    await untilShown(tab, 'html:not([aria-busy]) h1', ['Help'])
    await tab.page.evaluate(() => history.back())
    await untilShown(tab, 'html:not([aria-busy]) h1', ['Shop'])
    version = 2
    await tab.change()
    const state = await tab.state()
    await insist(tab)
    await expectWrites(writes, [sent])
    expect(state).toBe('outdated')
  })

  describe.each([
    ['at once', 0],
    ['after 25 s', 25_000],
  ])('when the page after a redirect is signalled %s', (_, ageMs) => {
    const list = (...names: string[]) => `<ul>${each(names, (name) => `<li><a href="/${name}">${name}</a></li>`)}</ul>`
    async function refreshTwice(tab: Tab): Promise<void> {
      await tab.pass(ageMs)
      await tab.change()
      await tab.pass(30_000)
      await tab.change()
    }

    const field = '<input class="key" readonly value="k-123">'
    const text = '<p>Your key: <output class="key">k-123</output></p>'
    const advice = '<p>Keep your keys secret.</p>'
    it.each([
      ['a bare read-only field', field, list('a')],
      ['a read-only field, beside another paragraph', `<p>Your key: ${field}</p>`, advice],
      ['a text', text, list('a')],
      ['a text, beside another paragraph', text, advice],
    ])('a key that is shown once, in %s, stays', async (_, key, rest) => {
      const tab = await open()
      await followRedirect(tab, key + rest, rest)
      await refreshTwice(tab)
      expect(await tab.values('.key')).toEqual(['k-123'])
    })

    it.each([
      ['goes with its element', '<div class="alert">Saved</div>', ''],
      ['leaves an empty element', '<div class="alert">Saved</div>', '<div class="alert"></div>'],
    ])('a flash message that %s stays without a notice, and the rest is merged', async (_, first, later) => {
      const tab = await open()
      await followRedirect(tab, first + list('a'), later + list('a', 'b'))
      await refreshTwice(tab)
      expect(await tab.texts('.alert')).toEqual(['Saved'])
      expect(await tab.texts('li')).toEqual(['a', 'b'])
      await expectNoNotice(tab)
    })

    const cards = (...names: string[]) =>
      `<main>${each(names, (name) => `<div class="card"><a href="/${name}">${name}</a></div>`)}</main>`
    it.each([
      ['a row', list('a', 'b'), list('b'), ['b']],
      ['the only row', list('a'), list(), []],
      ['a card', cards('a', 'b'), cards('b'), ['b']],
    ])('%s that the second response lacks goes', async (_, first, later, shown) => {
      const tab = await open()
      await followRedirect(tab, first, later)
      await tab.pass(ageMs)
      await tab.change()
      expect(await tab.texts('a')).toEqual(shown)
      await expectNoNotice(tab)
    })
  })
})
