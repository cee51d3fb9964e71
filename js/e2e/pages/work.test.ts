// A merge never touches the user's work. Each save is judged by the request that arrives.
import { describe, expect, it } from 'vitest'
import {
  bindOnce,
  click,
  delegate,
  each,
  expectMergedOrOffered,
  expectNoNotice,
  expectNotice,
  expectNoWrite,
  expectOffered,
  expectWrites,
  hidden,
  insist,
  leave,
  library,
  offers,
  options,
  recordWrites,
  type,
  untilShown,
  visit,
} from './cases.js'
import { inBrowsers, type Tab } from './stage.js'

const SAVE = '<button class="save">Save</button>'
const form = (inner: string) => `<form method="post" action="/save">${inner}${SAVE}</form>`

inBrowsers((open) => {
  describe("typed text is sent with the version that the user has seen, after a colleague's change", () => {
    const fields = (title: string, version: number, more = '') =>
      `<input name="title" value="${title}" ${more}><input type="hidden" name="version" value="${version}" ${more}>`
    const send = (values: string) => `fetch('/save', { method: 'POST', body: new URLSearchParams(${values}) })`
    const sendEditor = delegate(
      'click',
      '.save',
      `event.preventDefault()
      const { version } = target.closest('[data-version]').dataset
      ${send(`{ title: document.querySelector('textarea').value, version }`)}`,
    )
    const addEditor = delegate(
      'click',
      '.edit',
      `target.insertAdjacentHTML('afterend', '<div><textarea></textarea>${SAVE}</div>')
      document.querySelector('textarea').value = document.querySelector('p').textContent`,
    )
    const issue = (title: string, version: number, inner: string) =>
      `<div id="issue" data-version="${version}"><p>${title}</p>${inner}</div>`
    const typeTitle = (tab: Tab) => type(tab, '[name=title],textarea', ' mine')

    it.each<{
      name: string
      body: (title: string, version: number) => string
      head?: string
      edit?: (tab: Tab) => Promise<void>
      sent?: string
    }>([
      {
        name: 'in a form whose text the browser has restored',
        body: (title, version) => form(fields(title, version)),
        // This listener keeps the page out of the back-forward cache.
        head: `<script>addEventListener('unload', () => {})</script>`,
        async edit(tab) {
          tab.serve('/help', () => 'Help')
          await typeTitle(tab)
          await tab.goto('/help')
          await tab.page.goBack()
          await expect.poll(() => tab.values('[name=title]')).toEqual(['Pears mine'])
          await tab.pass(5000)
        },
      },
      {
        name: 'in cells that name their form',
        body: (title, version) => `<table><tr id="task-5"><td>${fields(title, version, 'form="f5"')}
          <td><form id="f5" method="post" action="/save">${SAVE}</form></table>`,
      },
      {
        name: 'in a row that a script sends',
        body: (title, version) => `<table><tr id="task-5"><td>${fields(title, version)}<td>${SAVE}</table>`,
        head: delegate(
          'click',
          '.save',
          send(`[...target.closest('tr').querySelectorAll('input')].map(({ name, value }) => [name, value])`),
        ),
      },
      {
        name: 'in a form whose parent has the version',
        body: (title, version) => issue(title, version, form(`<textarea>${title}</textarea>`)),
        head: sendEditor,
      },
      {
        name: 'in an editor that a script has opened, and whose parent has the version',
        body: (title, version) => issue(title, version, '<button class="edit">Edit</button>'),
        head: sendEditor + addEditor,
        edit: (tab) => click(tab, '.edit').then(() => typeTitle(tab)),
      },
      {
        name: 'in such an editor before it has had the focus',
        body: (title, version) => issue(title, version, '<button class="edit">Edit</button>'),
        head: sendEditor + addEditor,
        edit: (tab) => click(tab, '.edit'),
        sent: 'Pears',
      },
    ])('$name', async ({ body, head, edit = typeTitle, sent = 'Pears mine' }) => {
      const tab = await open()
      const writes = recordWrites(tab)
      let html = body('Pears', 1)
      await visit(tab, () => html, head)
      await edit(tab)
      html = body('Plums', 2)
      await tab.change()
      const state = await tab.state()
      await insist(tab)
      await expectWrites(writes, [`/save title=${sent} version=1`])
      expect(state).toBe('outdated')
    })
  })

  describe('a formset', () => {
    const line = (name: string, index: number) => `<td><a href="/lines/${name}">${name}</a>
      <input type="checkbox" name="picked" value="${name}">
      <td>${hidden(`lines-${index}-id`, name)}<input id="lines-${index}-count" name="lines-${index}-count">`
    const inline = (lines: string[]) => `<form id="order" method="post" action="/save"><table>
      ${each(lines, (name, index) => `<tr id="lines-${index}">${line(name, index)}`)}</table>${SAVE}</form>`
    const list = (lines: string[], id = 'id="list"') => `<form ${id} method="post" action="/save"><table>
      ${each(lines, (name, index) => `<tr>${line(name, index)}`)}</table>${SAVE}</form>`
    const LINES = ['Flour', 'Sugar', 'Eggs']
    const SENT = '/save lines-0-id=Flour lines-0-count= lines-1-id=Sugar lines-1-count=500'

    it.each([
      ['an earlier line is deleted', inline, ['Sugar', 'Eggs']],
      ['a new row arrives', list, ['Milk', ...LINES]],
    ])('saves what is typed for the focused record after %s', async (_, render, later) => {
      const tab = await open()
      const writes = recordWrites(tab)
      let lines = LINES
      await visit(tab, () => render(lines))
      await click(tab, '#lines-1-count')
      lines = later
      await tab.change()
      await tab.page.keyboard.type('500')
      await insist(tab)
      await expectWrites(writes, [`${SENT} lines-2-id=Eggs lines-2-count=`])
    })

    it('shows each record once if its rows shift under typed text', async () => {
      const tab = await open()
      const writes = recordWrites(tab)
      let lines = ['Flour', 'Sugar']
      await visit(tab, () => list(lines, ''))
      await type(tab, '#lines-1-count', '500')
      lines = ['Sugar', 'Eggs']
      await tab.change()
      expect(await tab.texts('a')).toEqual(['Flour', 'Sugar'])
      await expectOffered(tab)
      await insist(tab)
      await expectWrites(writes, [SENT])
    })

    it('gets the change once the focus has left it without an edit', async () => {
      const tab = await open()
      let lines = LINES
      await visit(tab, () => inline(lines))
      await click(tab, '#lines-1-count')
      lines = ['Sugar', 'Eggs']
      await tab.change()
      await leave(tab)
      await tab.pass(4000)
      expect(await tab.texts('a')).toEqual(lines)
      expect(await tab.notice()).toBeUndefined()
      expect(await tab.state()).toBe('live')
    })
  })

  describe('a board whose first card moves to another column', () => {
    const card = (name: string) => `<div class="card" id="${name}"><b>${name}</b>
      <form method="post" action="/cards/${name}"><input name="note">${SAVE}</form></div>`
    const board = (...columns: string[][]) =>
      each(columns, (cards) => `<section class="column">${each(cards, card)}</section>`)

    it('shows each card once, and saves the text typed in that card', async () => {
      const tab = await open()
      const writes = recordWrites(tab)
      let html = board(['a', 'b', 'c'], ['d', 'e'], ['f'])
      await visit(tab, () => html)
      await type(tab, '#a input', 'Mine')
      html = board(['b', 'c'], ['d', 'e', 'a'], ['f'])
      await tab.change()
      expect((await tab.texts('b')).sort()).toEqual([...'abcdef'])
      await expectMergedOrOffered(tab, 'b', [...'bcdeaf'])
      await insist(tab, '#a .save')
      await expectWrites(writes, ['/cards/a note=Mine'])
    })
  })

  describe('an untouched form saves what its widget shows, with the version of that', () => {
    const people = (chosen: string) => `<select name="who">${options(['Ann', 'Bob'], chosen)}</select>`
    const tags = (all: string[], ...chosen: string[]) =>
      `<select name="who" multiple>${options(all, ...chosen)}</select>`
    // As in Django's admin, the original list shows what is available, and a new one is sent.
    const twoLists = bindOnce(
      'select',
      `const chosen = Object.assign(document.createElement('select'), { name: 'who', multiple: true, className: 'shown' })
      target.name = 'who_old'
      chosen.append(...target.selectedOptions)
      target.after(chosen)`,
    )

    it.each([
      {
        name: 'Tom Select',
        fields: [people('Ann'), people('Bob')],
        head: library('tom-select') + bindOnce('select', `new TomSelect(target, { itemClass: 'shown' })`),
      },
      {
        name: 'a label in front of a hidden list',
        fields: [people('Ann'), people('Bob')],
        head: bindOnce(
          'select',
          `target.classList.add('enhanced')
          target.hidden = true
          target.insertAdjacentHTML('afterend', '<span class="shown">' + target.value + '</span>')`,
        ),
      },
      {
        name: 'two lists, when a choice is added',
        fields: [tags(['Ann', 'Bob'], 'Ann'), tags(['Ann', 'Bob'], 'Ann', 'Bob')],
        head: twoLists,
      },
      {
        name: 'two lists, when an option is created',
        fields: [tags(['Ann', 'Bob'], 'Ann'), tags(['Ann', 'Bob', 'Cat'], 'Ann')],
        head: twoLists,
      },
      {
        name: 'an editor in front of a hidden field',
        fields: [hidden('who', 'Ann'), hidden('who', 'Bob')],
        head: bindOnce(
          '[name=who]',
          `target.insertAdjacentHTML('afterend', '<div class="shown" contenteditable>' + target.value + '</div>')`,
        ),
      },
    ])('$name', async ({ fields, head }) => {
      const tab = await open()
      const writes = recordWrites(tab)
      let version = 1
      await visit(tab, () => form(`<div>${fields[version - 1]}</div>${hidden('version', version)}`), head)
      version = 2
      await tab.change()
      const state = await tab.state()
      expect(await tab.texts('.shown')).toEqual(['Ann'])
      expect(await tab.texts('[value=Cat]')).toEqual([])
      await insist(tab)
      await expectWrites(writes, ['/save who=Ann version=1'])
      expect(state).toBe('outdated')
    })
  })

  it('names the field that a save would set back, and holds that save', async () => {
    const tab = await open()
    const writes = recordWrites(tab)
    let status = 'New'
    await visit(tab, () =>
      form(`<input name="title"><label for="status">Status:</label>
        <select id="status" name="status">${options(['New', 'Paid'], status)}</select>`),
    )
    await type(tab, '[name=title]', 'Mine')
    status = 'Paid'
    await tab.change()
    await expectOffered(tab, 'field')
    expect((await offers(tab)).at(-1)?.fields).toEqual([{ name: 'status', label: 'Status', value: 'Paid' }])
    expect(await tab.notice()).toContain('Status: Paid')
    await click(tab, '.save')
    await expectNoWrite(tab, writes)
    await expectNotice(tab, 'held')
  })

  describe('a ticked row', () => {
    const rows = (titles: string[], more = '') =>
      `<table>${each(
        titles,
        (title, id) => `<tr><td><input type="checkbox" name="id" value="${id}" ${more}>
        <td><a href="/tasks/${id}-${title}">${title}</a>`,
      )}</table>`

    it.each([
      ['inside its form', (titles: string[]) => form(rows(titles))],
      [
        'outside its form',
        (titles: string[]) =>
          `${rows(titles, 'form="bulk"')}<form id="bulk" method="post" action="/save">${SAVE}</form>`,
      ],
    ])('%s stays ticked when it is renamed, and the list is not silently stale', async (_, render) => {
      const tab = await open()
      const writes = recordWrites(tab)
      let titles = ['Pears', 'Figs']
      await visit(tab, () => render(titles))
      await click(tab, '[name=id]')
      titles = ['Plums', 'Figs']
      await tab.change()
      await expectMergedOrOffered(tab, 'a', titles)
      await insist(tab)
      await expectWrites(writes, ['/save id=0'])
    })
  })

  it.each([
    ['audio', (src: string) => `<audio controls preload="none" src="${src}"></audio>`],
    ['a video', (src: string) => `<video controls preload="none"><source src="${src}"></video>`],
    ['a frame', (src: string) => `<iframe src="${src}"></iframe>`],
  ])('does not restart %s whose address is signed anew in each response', async (_, render) => {
    const tab = await open()
    let signature = 0
    let plays = 1
    tab.app.get('/media', (_, res) => void res.send('Media'))
    const head = bindOnce('[src^="/media"]', `target.classList.add('loaded')`)
    await visit(tab, () => `${render(`/media?signature=${++signature}`)}<p>${plays} plays</p>`, head)
    plays = 2
    await tab.change()
    expect(await tab.texts('.loaded[src$="signature=1"]')).toHaveLength(1)
    expect(await tab.texts('p')).toEqual(['2 plays'])
  })

  it('keeps details with a random id open', async () => {
    const tab = await open()
    let responses = 0
    let stock = 1
    await visit(tab, () => `<details id="d${++responses}"><summary>More</summary>Text</details><p>${stock} left</p>`)
    await click(tab, 'summary')
    stock = 2
    await tab.change()
    expect(await tab.texts('details[open]')).toHaveLength(1)
    await expectMergedOrOffered(tab, 'p', ['2 left'])
  })

  it("keeps Alpine's open panel and its text when a value in x-data changes", async () => {
    const tab = await open()
    let likes = 1
    const body = () => `<div x-data="{ open: false, reply: '', likes: ${likes} }"><b x-text="likes"></b>
      <button @click="open = true">Reply</button><div x-show="open"><input x-model="reply"></div></div>`
    const isOpen = () => tab.page.evaluate(() => document.querySelector('input')?.checkVisibility())
    await visit(tab, body, library('alpine'))
    await untilShown(tab, 'b', ['1'])
    await click(tab, 'button')
    await expect.poll(isOpen).toBe(true)
    await type(tab, 'input', 'Mine')
    await leave(tab)
    likes = 2
    await tab.change()
    expect(await tab.values('input')).toEqual(['Mine'])
    expect(await isOpen()).toBe(true)
    await expectMergedOrOffered(tab, 'b', ['2'])
  })

  it.each([
    {
      name: 'a checkbox',
      body: (value: string) =>
        `<input type="checkbox" name="value" value="Mine" ${value === 'Mine' ? 'checked' : ''} hx-post="/save" hx-swap="none">`,
      edit: (tab: Tab) => click(tab, 'input'),
      read: (tab: Tab) => tab.values(':checked'),
      shown: [],
    },
    {
      name: 'a form',
      body: (value: string) =>
        `<form hx-post="/save" hx-swap="none"><input name="value" value="${value}">${SAVE}</form>`,
      edit: (tab: Tab) => type(tab, 'input', 'Mine').then(() => click(tab, '.save')),
      read: (tab: Tab) => tab.values('input'),
      shown: ['Theirs'],
    },
  ])('$name that htmx has saved follows later changes', async ({ body, edit, read, shown }) => {
    const tab = await open()
    const writes = recordWrites(tab)
    let value = ''
    await visit(tab, () => body(value), library('htmx-2'))
    await edit(tab)
    await expectWrites(writes, ['/save value=Mine'])
    await untilShown(tab, '.htmx-request', [])
    value = 'Mine'
    await tab.change()
    value = 'Theirs'
    await tab.change()
    expect(await read(tab)).toEqual(shown)
    await expectNoNotice(tab)
  })

  describe.each([
    ['with the focus', async () => {}],
    ['after the focus has left', leave],
  ])('%s', (_, goOn) => {
    const frame = `<iframe class="editor" srcdoc="<body contenteditable style='height: 100vh'>"></iframe>`
    const readFrame = `document.querySelector('.editor')?.contentDocument.body.textContent`

    it.each([
      {
        name: 'in a shadow root',
        editor: '<note-box class="editor"></note-box>',
        head: `<script>customElements.define('note-box', class extends HTMLElement {
          constructor() { super().attachShadow({ mode: 'open' }).innerHTML = '<input>' }
        })</script>`,
        read: `document.querySelector('.editor')?.shadowRoot.firstChild.value`,
      },
      { name: "in a frame's editor inside a form", editor: form(frame), read: readFrame },
      { name: "in a frame's editor outside any form", editor: frame, read: readFrame },
      {
        name: 'under data-tidewire-no-pause',
        editor: '<form data-tidewire-no-pause><input class="editor"></form>',
        read: `document.querySelector('.editor')?.value`,
      },
    ])('text typed $name outlives a new version of its row, and its deletion', async ({ editor, head, read }) => {
      const tab = await open()
      let row = `<li data-version="1">Pears ${editor}</li>`
      await visit(tab, () => `<ul>${row}<li>Figs</li></ul>`, head)
      await click(tab, '.editor')
      await tab.page.keyboard.type('Mine')
      await goOn(tab)
      for (row of [`<li data-version="2">Plums ${editor}</li>`, '']) {
        await tab.change()
        expect(await tab.page.evaluate(read)).toBe('Mine')
      }
      await expectOffered(tab)
    })
  })

  describe('a table with a form directly in each row', () => {
    const table = (names: string[]) =>
      `<table>${each(
        names,
        (name) => `<tr id="${name}"><form method="post" action="/tasks/${name}">
        <td><b>${name}</b><td><input name="note"><td>${SAVE}</td></form></tr>`,
      )}</table>`

    it.each([
      ['a row arrives', '', ['c', 'a', 'b']],
      ['the row with typed text is deleted', 'Mine', ['b']],
    ])('is only offered when %s, and its first row still saves', async (_, text, later) => {
      const tab = await open()
      const writes = recordWrites(tab)
      let names = ['a', 'b']
      await visit(tab, () => table(names))
      if (text) await type(tab, 'input', text)
      names = later
      await tab.change()
      const state = await tab.state()
      await insist(tab)
      await expectWrites(writes, [`/tasks/a note=${text}`])
      expect(state).toBe('outdated')
      expect(await tab.texts('b')).toEqual(['a', 'b'])
    })
  })
})
