// What a script has put into the page is the script's.
import { describe, expect, it } from 'vitest'
import {
  aim,
  bindOnce,
  click,
  delegate,
  each,
  expectNoNotice,
  expectNotice,
  expectOffered,
  library,
  options,
  type,
  untilShown,
  visit,
} from './cases.js'
import { inBrowsers } from './stage.js'

const rows = (names: string[]) => each(names, (name) => `<tr id="task-${name}"><td><b>${name}</b></td></tr>`)

inBrowsers((open) => {
  const mask = (key: number) => `<a href="/protection" data-masked="${key}">[protected]</a>`
  it.each([
    ['replaces by a text', mask, `target.replaceWith('ann@example.com')`],
    ['replaces by a link', mask, `target.outerHTML = '<a href="mailto:ann@example.com">ann@example.com</a>'`],
    [
      'restores inside its link',
      (key: number) => `<a href="/protection#${key}"><span data-masked="${key}">[protected]</span></a>`,
      `target.parentNode.href = 'mailto:ann@example.com'; target.replaceWith('ann@example.com')`,
    ],
  ])('an address that a proxy masks, and its script %s, shows without the mask', async (_, render, unmask) => {
    const tab = await open()
    let key = 0
    let orders = 1
    const body = () => `<p>Write to ${render(++key)} today.</p><b>${orders} orders</b>`
    await visit(tab, body, bindOnce('[data-masked]', unmask))
    orders = 2
    await tab.change()
    expect(await tab.texts('p')).toEqual(['Write to ann@example.com today.'])
    expect(await tab.texts('b')).toEqual(['2 orders'])
  })

  it("a chart's new data in an inline script is offered, and a token there costs one request", async () => {
    const tab = await open()
    let orders = 1
    const data = () => `<script type="application/json">[${orders}]</script>`
    await visit(tab, () => `<b>${orders}</b>${data()}<script>token = 'x${tab.refreshes}'</script>`)
    await tab.change()
    await tab.change()
    expect(tab.refreshes).toBe(3)
    await expectNoNotice(tab)
    orders = 2
    await tab.change()
    expect(await tab.texts('b')).toEqual(['2'])
    await expectOffered(tab, 'changed')
  })

  it('a token in the inherited headers of htmx 4 is no change', async () => {
    const tab = await open()
    const headers = () => `hx-headers:inherited='{"Token": "${tab.refreshes}"}'`
    await visit(tab, () => `<main ${headers()}><b>${tab.refreshes}</b><input></main>`)
    await type(tab, 'input', 'Mine')
    await tab.change()
    expect(await tab.texts('b')).toEqual(['1'])
    await expectNoNotice(tab)
  })

  it("an option that the user has created in a popup is no news, and a colleague's is", async () => {
    const tab = await open()
    const owners = ['Ann']
    await visit(tab, () => `<form method="post"><input><select name="owner">${options(owners)}</select></form>`)
    await type(tab, 'input', 'Mine')
    owners.push('Bob')
    await tab.page.evaluate(() => document.querySelector('select')?.add(new Option('Bob', 'Bob', true, true)))
    await tab.change()
    await expectNoNotice(tab)
    owners.push('Cy')
    await tab.change()
    await expectOffered(tab, 'changed')
  })

  describe.each([
    ['a row with an id', 'li', 'id="task-1"', 'outerHTML'],
    ['a row without an id', 'li', '', 'outerHTML'],
    ["a row's content", 'li', '', 'innerHTML'],
    ['a card without an id', 'div', 'class="task"', 'outerHTML'],
    ["a card's content", 'div', 'class="task"', 'innerHTML'],
    ['a section with an id', 'section', 'id="task-1"', 'outerHTML'],
  ])('%s that the user has swapped', (_, tag, attributes, swap) => {
    const content = (state: string) =>
      `<b>${state}</b><button hx-post="/close" hx-target="closest ${tag}" hx-swap="${swap}">Close</button>`
    const task = (state: string) => `<${tag} ${attributes}>${content(state)}</${tag}>`

    it.each([
      ['is offered if a colleague undoes that write at once', 'open'],
      ['causes no notice if that write stays', 'closed'],
    ])('%s', async (_, later) => {
      const tab = await open()
      let state = 'open'
      tab.app.post('/close', (_, res) => void res.send(swap === 'outerHTML' ? task('closed') : content('closed')))
      const other = `<${tag} class="task"><a href="/tasks/2">Other</a></${tag}>`
      await visit(tab, () => `<main>${task(state)}${other}</main>`, library('htmx-2'))
      await click(tab, 'button')
      await untilShown(tab, 'b', ['closed'])
      state = later
      await tab.change()
      if (later === 'open') await expectOffered(tab, 'changed')
      else await expectNoNotice(tab)
    })
  })

  it.each([
    ['a message', '<div id="result"></div>', '<div id="result">Saved</div>'],
    ['a rejected form', '<form id="result">Title <input></form>', '<form id="result">Title <input> is required</form>'],
    ['other rows', '<ul><li>a<li>b</ul>', '<ul><li>c<li>d</ul>'],
  ])('a swap that shows %s is no undone write', async (_, served, swapped) => {
    const tab = await open()
    const swap = `const result = document.querySelector('#result')
      if (result) result.outerHTML = '${swapped}'
      else document.querySelector('ul').innerHTML = '${swapped}'.slice(4, -5)`
    await visit(tab, () => `${served}<button>Go</button>`, delegate('click', 'button', swap))
    await click(tab, 'button')
    await tab.change()
    await expectNoNotice(tab)
  })

  it('a tooltip learns that its row has left the pointer', async () => {
    const tab = await open()
    let names = ['a']
    const tooltip = bindOnce('b', `target.addEventListener('mouseout', () => (document.title = 'hidden'))`)
    await visit(tab, () => `<table>${rows(names)}</table>`, tooltip)
    await aim(tab, 'b')
    names = []
    await tab.change()
    expect(await tab.page.evaluate(() => document.title)).toBe('hidden')
  })

  it('a list that was emptied still refuses a click on a new button without its listener', async () => {
    const tab = await open()
    let names = ['a']
    const list = () => `<ul>${each(names, (name) => `<li><button data-task="${name}">Delete</button>`)}</ul>`
    await visit(tab, list, bindOnce('button', `target.addEventListener('click', () => {})`))
    for (names of [[], ['b']]) await tab.change()
    await click(tab, 'button')
    await expectNotice(tab, 'unbound')
  })

  describe.each(['htmx-2', 'htmx-4'])('with %s', (htmx) => {
    it('a list is merged again once its inline form is cancelled', async () => {
      const tab = await open()
      let names = ['a']
      const item = (name: string, path: string) =>
        `<li id="task-${name}"><b>${name}</b><button hx-get="/${path}" hx-target="closest li" hx-swap="outerHTML">${path}</button></li>`
      tab.app.get('/edit', (_, res) => void res.send(item('a', 'cancel')))
      tab.app.get('/cancel', (_, res) => void res.send(item('a', 'edit')))
      await visit(tab, () => `<ul>${each(names, (name) => item(name, 'edit'))}</ul>`, library(htmx))
      for (const label of ['cancel', 'edit']) {
        await click(tab, 'button')
        await untilShown(tab, 'li:not(.htmx-added,.htmx-settling) button', [label])
      }
      names = ['a', 'b']
      await tab.change()
      expect(await tab.texts('b')).toEqual(names)
      await expectNoNotice(tab)
    })

    it("a box that saves itself follows a colleague's change", async () => {
      const tab = await open()
      const box = () => `<input type="checkbox" hx-post="/toggle"${tab.refreshes ? ' checked' : ''}>`
      await visit(tab, () => `<ul><li id="task-1">${box()}</ul>`, library(htmx))
      await tab.change()
      expect(await tab.values(':checked')).toEqual(['on'])
      await expectNoNotice(tab)
    })
  })

  describe.each(['htmx-2', 'htmx-4'])('a search with %s', (htmx) => {
    it.each([
      ['results', 'b', ['b']],
      ['no result', 'x', []],
    ])('that has filled a table with %s is left alone, and offered when its rows change', async (_, text, found) => {
      const tab = await open()
      let names = ['a', 'b', 'c']
      let visitors = 1
      tab.app.get('/search', ({ query }, res) => void res.send(rows(names.filter((name) => name === query.q))))
      const body = () => `<input type="search" name="q" hx-get="/search" hx-trigger="input" hx-target="tbody">
        <table><tbody>${rows(names)}</tbody></table><p>${visitors} online</p>`
      await visit(tab, body, library(htmx))
      await type(tab, 'input', text)
      await untilShown(tab, 'b', found)
      visitors = 2
      await tab.change()
      expect(await tab.texts('b,p')).toEqual([...found, '2 online'])
      await expectNoNotice(tab)

      names = ['d', ...names]
      await tab.change()
      expect(await tab.texts('b')).toEqual(found)
      expect(await tab.values('input')).toEqual([text])
      await expectOffered(tab, 'changed')
    })
  })

  it("a Turbo frame's second page is left alone, and offered when its first page changes", async () => {
    const tab = await open()
    let names = ['a', 'b', 'c', 'd']
    const frame = (page: number) => `<turbo-frame id="tasks"><table>${rows(names.slice(2 * page - 2, 2 * page))}</table>
      <a href="/?page=${page + 1}">Next</a></turbo-frame>`
    await visit(tab, ({ query }) => frame(Number(query.page ?? 1)), library('turbo'))
    await click(tab, 'a')
    await untilShown(tab, 'turbo-frame:not([busy]) b', ['c', 'd'])
    names = ['e', ...names]
    await tab.change()
    expect(await tab.texts('b')).toEqual(['c', 'd'])
    await expectOffered(tab, 'changed')
  })

  it.each([
    ['htmx 2', library('htmx-2')],
    ['htmx 4', library('htmx-4')],
    [
      'fetch',
      delegate(
        'click',
        'button',
        `target.closest('tr').outerHTML = await (await fetch(target.getAttribute('hx-get'))).text()`,
      ),
    ],
  ])('a list that "Load more" has extended with %s loses no row, and is offered', async (_, head) => {
    const tab = await open()
    let names = [...'abcdef']
    const page = (from: number) => `${rows(names.slice(from, from + 2))}<tr><td>
      <button hx-get="/more?after=${names[from + 1]}" hx-target="closest tr" hx-swap="outerHTML">Load more</button></td></tr>`
    tab.app.get('/more', ({ query }, res) => void res.send(page(names.indexOf(String(query.after)) + 1)))
    await visit(tab, () => `<table><tbody>${page(0)}</tbody></table>`, head)
    await click(tab, 'button')
    await untilShown(tab, 'b', [...'abcd'])
    names = ['g', ...names]
    await tab.change()
    expect(await tab.texts('b,button')).toEqual([...'abcd', 'Load more'])
    await expectOffered(tab, 'changed')
    await click(tab, 'button')
    await untilShown(tab, 'b', [...'abcdef'])
  })

  describe.each([
    ['an id', (name: string) => `<li id="task-${name}">${name}</li>`],
    ['only a text', (name: string) => `<li>${name}</li>`],
  ])("the user's own row with %s", (_, row) => {
    const append = `event.preventDefault()
      document.querySelector('ul').insertAdjacentHTML('beforeend', await (await fetch('/tasks', { method: 'POST' })).text())`

    it.each([
      ['htmx 2', library('htmx-2')],
      ['htmx 4', library('htmx-4')],
      ['a Turbo stream', library('turbo')],
      ['fetch', delegate('submit', 'form', append)],
    ])('that %s has appended shows once, and goes with its record', async (_, head) => {
      const tab = await open()
      let names = ['a']
      tab.app.post('/tasks', (req, res) => {
        names = [...names, 'mine']
        const stream = `<turbo-stream action="append" target="tasks"><template>${row('mine')}</template></turbo-stream>`
        if (req.get('Accept')?.includes('turbo-stream')) res.type('text/vnd.turbo-stream.html').send(stream)
        else res.send(row('mine'))
      })
      const body = () => `<form method="post" action="/tasks" hx-post="/tasks" hx-target="ul" hx-swap="beforeend">
        <button>Add</button></form><ul id="tasks">${each(names, row)}</ul>`
      await visit(tab, body, head)
      await click(tab, 'button')
      await untilShown(tab, 'li', ['a', 'mine'])
      for (names of [['a', 'mine'], ['a', 'mine', 'b'], ['b']]) {
        await tab.change()
        expect(await tab.texts('li')).toEqual(names)
      }
      await expectNoNotice(tab)
    })
  })
})
