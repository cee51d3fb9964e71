// The merge of a server's new HTML into a page, without the rest of the script.
import { beforeEach, describe, expect, it } from 'vitest'
import { generator } from '../../test/support/random.js'
import { bundle } from '../fixture.js'
import { type Driver, inBrowsers, type Tab } from './stage.js'

declare function load(html: string, ageMs?: number): void
declare function refresh(html: string): boolean
declare function parse(html: string): HTMLElement
declare function edits(): boolean[]

const fixture = await bundle('merge.ts')
let tab: Tab
let page: Driver

const open = (html: string, ageMs = 10_000) => page.evaluate((one) => load(one.html, one.ageMs), { html, ageMs })
const merge = (html: string) => page.evaluate((one) => refresh(one), html)
const markup = () => page.evaluate(() => document.body.innerHTML)
const run = (script: string) => page.evaluate(`void (${script})`.replaceAll('$(', 'document.querySelector('))

/** Replaces the text of a field. */
async function fill(selector: string, text: string): Promise<void> {
  await page.click(selector)
  await run("document.execCommand('selectAll')")
  await page.keyboard.type(text)
}

const rows = (tag: string, row: (id: number) => string) => (ids: number[]) =>
  `<main><${tag === 'tr' ? 'table' : 'div'}>${ids.map((id) => `<${tag} class=row>${row(id)}</${tag}>\n`).join('')}</table></main>`

inBrowsers((openTab) => {
  beforeEach(async () => {
    tab = await openTab()
    page = tab.page
    tab.app.get('/', (_, res) => void res.send(`<!doctype html><script type="module">${fixture}</script>`))
    await page.goto(tab.url)
  })

  describe('the record of edits', () => {
    const shadow = "$('div').attachShadow({ mode: 'open' }).append(document.createElement('input'))"
    const type = () => fill('input', 'text')
    it.each<[string, string, () => Promise<unknown>, boolean]>([
      ['typed in a field', '<input>', type, true],
      ['typed, and left the field', '<input><p>Text</p>', () => type().then(() => page.click('p')), false],
      ['ticked a box', '<input type=checkbox>', () => page.click('input'), false],
      ['typed a search', '<input type=search>', type, false],
      ['typed under data-tidewire-no-pause', '<input data-tidewire-no-pause>', type, false],
      [
        'typed in a shadow root',
        '<div style="width:9em"></div>',
        () => run(shadow).then(() => fill('div', 'text')),
        true,
      ],
    ])('a user who has %s has an edit that a reload would lose', async (_, html, edit, delaysRefetch) => {
      await open(html)
      expect(await page.evaluate(() => edits())).toEqual([false, false, false])
      await edit()
      expect(await page.evaluate(() => edits())).toEqual([true, delaysRefetch, true])
    })
  })

  describe("the user's input", () => {
    it.each([
      ['values', rows('tr', (id) => `<td><input type=checkbox name=ids value=${id}><td>task ${id}`)],
      ['links', rows('tr', (id) => `<td><input type=checkbox><td><a href=/ann>ann</a><a href=/t/${id}>task ${id}</a>`)],
      ['only texts', rows('li', (id) => `<input type=checkbox>task ${id}`)],
      ['cards', rows('div', (id) => `<a href=/ann>ann</a><input type=checkbox><a href=/t/${id}>task ${id}</a>`)],
    ])('a tick stays on its record among rows with %s', async (_, list) => {
      for (const before of [[2], [1, 2, 3]]) {
        for (const after of [[0, 1, 2, 3], [3, 2, 1], [2, 3], [4], [1, 4, 3], []]) {
          const shown = await page.evaluate(
            ([first = '', second = '']) => {
              const idsIn = (selector: string) =>
                [...document.querySelectorAll(selector)].map((row) => Number(row.textContent.at(-1)))
              load(first)
              document.querySelectorAll('input')[idsIn('.row').indexOf(2)]?.click()
              refresh(second)
              const ticked = idsIn('.row:has(:checked)')
              document.querySelector<HTMLElement>(':checked')?.click()
              refresh(second)
              return { ticked, afterwards: idsIn('.row') }
            },
            [list(before), list(after)],
          )
          expect(shown, `${before} to ${after}`).toEqual({ ticked: [2], afterwards: after })
        }
      }
    })

    const form = (version: number) =>
      `<h1>v${version}</h1><form action=/save><input type=hidden name=lock_version value=${version}>
    <input id=title name=title value="title ${version}"><textarea name=body>body ${version}</textarea>
    <select name=state><option>open<option ${version > 1 ? 'selected' : ''}>done</select>
    <button type=button>Today</button></form>`
    const values = () => page.evaluate(() => [...new FormData(document.forms[0]).values()])

    it.each<[string, () => Promise<unknown>, string[]]>([
      ['typed in', () => fill('#title', 'mine'), ['1', 'mine', 'body 1', 'open']],
      [
        'chosen in',
        () => page.focus('select').then(() => page.keyboard.press('ArrowDown')),
        ['1', 'title 1', 'body 1', 'done'],
      ],
      [
        'used a picker of',
        () => page.click('button').then(() => run("$('#title').value = 'today'")),
        ['1', 'today', 'body 1', 'open'],
      ],
      ['only clicked in', () => page.click('#title'), ['2', 'title 2', 'body 2', 'done']],
      [
        'undone an edit in',
        () => fill('textarea', 'mine').then(() => fill('textarea', 'body 1')),
        ['2', 'title 2', 'body 2', 'done'],
      ],
    ])('a user has %s a form', async (_, edit, expected) => {
      await open(form(1))
      await edit()
      await page.click('h1')
      await merge(form(2))
      expect([await tab.texts('h1'), await values()]).toEqual([['v2'], expected])
    })

    it('a field that saves itself follows the server again once that has its text', async () => {
      const field = (value: string) => `<form><input data-tidewire-no-pause value=${value}></form>`
      await open(field('old'))
      await fill('input', 'mine')
      expect([await merge(field('other')), await tab.values('input')]).toEqual([false, ['mine']])
      await merge(field('mine'))
      expect([await merge(field('new')), await tab.values('input')]).toEqual([false, ['new']])
    })

    it('a field whose value has been saved stays the same element, with its listeners', async () => {
      const fields = (title: string) => `<form><p><input name=title value=${title}><p><input name=body></form>`
      await open(fields('old'))
      await run("$('input').isBound = true")
      await fill('input', 'mine')
      await page.keyboard.press('Tab')
      expect(await merge(fields('mine'))).toBe(false)
      expect(await page.evaluate(() => Object(document.querySelector('input')).isBound)).toBe(true)
    })

    it('a form keeps its version while an editor shows the text of a hidden field', async () => {
      await open(form(1))
      await run("$('textarea').hidden = true")
      expect([await merge(form(2)), await values()]).toEqual([true, ['1', 'title 1', 'body 1', 'open']])
    })

    it('typed text keeps its focus and its row while the rows around it move', async () => {
      const list = rows(
        'div',
        (id) =>
          `<b>task ${id}</b><form action=/reply><input type=hidden name=task_id value=${id}><input name=text></form>`,
      )
      await open(list([1, 2, 3]))
      await fill('.row:first-child [name=text]', 'A re')
      await merge(list([4, 3, 2, 1]).replace('task 1<', 'task 1, renamed<'))
      await page.keyboard.type('ply')
      expect(await tab.texts('.row')).toEqual(['task 4', 'task 3', 'task 2', 'task 1, renamed'])
      expect(await tab.values('[name=text]')).toEqual(['', '', '', 'A reply'])
    })

    it('a form that the server no longer sends stays beside its record while it has text', async () => {
      const blocks = (id: number, reply: string) =>
        `<div class=block>menu</div><div class=block><a href=/t/${id}>task ${id}</a>${reply}</div>`
      const reply = '<form action=/reply><input></form>'
      await open(blocks(1, reply))
      await fill('input', 'mine')
      expect(await merge(blocks(2, ''))).toBe(true)
      expect([await tab.texts('a'), await tab.values('input')]).toEqual([['task 1'], ['mine']])
    })
  })

  it.each([
    [
      'a class, and an open menu',
      '<details class="a b"><p>1</p></details>',
      "$('details').open = true, $('details').classList.add('shown')",
      '<details class="a c"><p>2</p></details>',
      '<details class="a shown c" open=""><p>2</p></details>',
    ],
    [
      'a widget beside a field',
      '<p><input name="due" value="1"></p>',
      "$('input').after(document.createElement('button'))",
      '<p><input name="due" value="2"></p>',
      '<p><input name="due" value="2"><button></button></p>',
    ],
    [
      'a dialog that has moved',
      '<div><dialog>1</dialog><p>1</p></div>',
      "document.body.append($('dialog'))",
      '<div><dialog>2</dialog><p>2</p></div>',
      '<div><p>2</p></div><dialog>2</dialog>',
    ],
    [
      'a rewritten text, until the server changes it',
      '<p><time>1</time><i>1</i></p>',
      "$('time').textContent = 'soon', $('i').textContent = 'soon'",
      '<p><time>1</time><i>2</i></p>',
      '<p><time>soon</time><i>2</i></p>',
    ],
    [
      'an appended row, once',
      '<ul><li>1</li></ul>',
      "$('ul').insertAdjacentHTML('beforeend', '<li>2</li>')",
      '<ul><li>1</li><li>2</li><li>3</li></ul>',
      '<ul><li>1</li><li>2</li><li>3</li></ul>',
    ],
    [
      'no appended row that the server has meanwhile changed',
      '<ul><li id="a">1</li></ul>',
      "$('ul').insertAdjacentHTML('beforeend', '<li id=b>2</li>')",
      '<ul><li id="a">1</li><li id="b">3</li></ul>',
      '<ul><li id="a">1</li><li id="b">3</li></ul>',
    ],
    [
      'no swapped row that the server has removed',
      '<ul><li>1</li><li>2</li></ul>',
      "$('li').outerHTML = '<li>1</li>'",
      '<ul><li>2</li></ul>',
      '<ul><li>2</li></ul>',
    ],
    [
      'a kept element, a flash message, and no new script',
      '<p role="alert">Saved</p><p data-tidewire-keep="">1</p>',
      '0',
      '<p data-tidewire-keep="">2</p><script>document.body.remove()</script>',
      '<p role="alert">Saved</p><p data-tidewire-keep="">1</p>',
    ],
    [
      "the text of a scaffold's flash message",
      '<p style="color: green">Saved</p><b>1</b>',
      '0',
      '<p style="color: green"></p><b>2</b>',
      '<p style="color: green">Saved</p><b>2</b>',
    ],
    [
      'a widget and a paged table, whose only news is a token',
      '<div><form><input type="hidden" value="1"></form></div><ul><li id="a">a</li><li id="b"><input type="hidden" value="1"></li></ul>',
      "$('div').innerHTML = '<b>app</b>', $('#b').remove()",
      '<div><form><input type="hidden" value="2"></form></div><ul><li id="a">a</li><li id="b"><input type="hidden" value="2"></li></ul>',
      '<div><b>app</b></div><ul><li id="a">a</li></ul>',
    ],
    [
      'forms whose fields have the names of properties',
      '<form id="a"><input name="children" value="1"></form><form id="b"><input name="remove"></form>',
      '0',
      '<form id="a"><input name="children" value="2"></form>',
      '<form id="a"><input name="children" value="2"></form>',
    ],
    [
      'a chart whose only news is a random id',
      '<div id="a1"></div><p>1</p>',
      "$('div').append(document.createElement('svg'))",
      '<div id="b2"></div><p>2</p>',
      '<div id="a1"><svg></svg></div><p>2</p>',
    ],
    [
      'the heading of a card whose form cannot be replaced',
      '<div><a href="/help"></a><h2>a</h2><form action="/a"><input></form></div>',
      "$('input').after(document.createElement('i'))",
      '<div><a href="/help"></a><h2>b</h2><form action="/b"><input></form></div>',
      '<div><a href="/help"></a><h2>a</h2><form action="/a"><input><i></i></form></div>',
    ],
    [
      'any message that vanishes right after the load',
      '<div class="done"><p>Saved</p></div><div class="card">1</div>',
      '0',
      '<div class="card">1</div>',
      '<div class="done"><p>Saved</p></div><div class="card">1</div>',
    ],
  ])("a merge keeps the work of the page's scripts: %s", async (_, first, script, second, expected) => {
    await open(first, 1000)
    await run(script)
    await merge(second)
    expect(await markup()).toBe(expected)
  })

  it('an untouched page equals each of a series of random versions', async () => {
    const random = generator(1)
    const pick = <T>(...all: T[]) => all[Math.floor(random() * all.length)] as T
    function tree(depth: number): string {
      const child = () => {
        const [tag, n] = [pick('div', 'article', 'section', 'span'), pick(1, 2, 3, 4)]
        const leaf = pick(' ', `t${n}`, `<a href="/${n}">${n}</a>`, '<!-- -->', `<input type="checkbox" value="${n}">`)
        const attribute = pick('', '', ` class="c${n}"`, ` id="i${n}"`, ` data-id="${n}"`)
        return depth && random() < 0.6 ? `<${tag}${attribute}>${tree(depth - 1)}</${tag}>` : leaf
      }
      return Array.from({ length: pick(0, 1, 2, 3, 5) }, child).join('')
    }
    const versions = Array.from({ length: 1500 }, () => tree(3))
    const wrong = await page.evaluate((all) => {
      load('')
      refresh('')
      const bare = (body: Element) => body.innerHTML.replaceAll(' class=""', '')
      for (const [index, html] of all.entries()) {
        refresh(html)
        const copy = parse(bare(document.body))
        if (!copy.isEqualNode(parse(html))) return { before: all[index - 1], html, shown: bare(document.body) }
      }
      return undefined
    }, versions)
    expect(wrong).toBeUndefined()
  })

  it.each([
    ['the last row comes first', [5, 1, 2, 3, 4], ['5']],
    ['the first row comes last', [2, 3, 4, 5, 1], ['1']],
    ['two rows come first', [4, 5, 1, 2, 3], ['4', '5']],
  ])('if %s, the others stay where they are', async (_, order, expected) => {
    const list = (ids: number[]) => `<ul>${ids.map((id) => `<li><a href=/t/${id}>${id}</a></li>`).join('')}</ul>`
    await open(list([1, 2, 3, 4, 5]))
    const moved = await page.evaluate((html) => {
      const observer = new MutationObserver(() => {})
      observer.observe(document.body, { subtree: true, childList: true })
      refresh(html)
      return observer.takeRecords().flatMap(({ addedNodes }) => [...addedNodes].map((row) => row.textContent))
    }, list(order))
    expect([moved, await tab.texts('li')]).toEqual([expected, order.map(String)])
  })

  it('rows get their new hidden values, unless the user has edited their form', async () => {
    const form = (id: number, version: number) =>
      `<form><input type=hidden name=task_id value=${id}><input type=hidden name=version value=${version}><input name=title></form>`
    const list = (version: number, ...ids: number[]) =>
      `<ul>${ids.map((id) => `<li>${form(id, version)}`).join('')}</ul>`
    await open(list(1, 1, 2))
    await fill('li:last-child [name=title]', 'typed')
    await merge(list(2, 0, 1, 2))
    const sent = await page.evaluate(() => [...document.forms].map((one) => [...new FormData(one).values()].join()))
    expect(sent).toEqual(['0,2,', '1,2,', '2,1,typed'])
  })
})
