// Nothing changes under the user's hand. Each click is judged by the request that arrives.
import type { Response } from 'express'
import { describe, expect, it } from 'vitest'
import {
  aim,
  bindAlways,
  bindOnce,
  changeUntilMerged,
  click,
  delegate,
  each,
  expectNoNotice,
  expectNotice,
  expectNoWrite,
  expectWrites,
  hidden,
  library,
  press,
  recordWrites,
  untilShown,
  visit,
} from './cases.js'
import { inBrowsers, type Tab } from './stage.js'

type Row = (name: string, index: number) => string

const cells = (name: string) => `<td width="100"><b>${name}</b>
  <td><form method="post" action="/delete/${name}"><button>Delete</button></form></td>`
const byRecord: Row = (name) => `<tr id="task-${name}">${cells(name)}</tr>`

inBrowsers((open) => {
  /** Loads a table of the tasks a, b and c. The test changes `list.names`. */
  async function visitList(head = '', row = byRecord) {
    const tab = await open()
    const writes = recordWrites(tab)
    const list = { names: [...'abc'] }
    await visit(tab, () => `<table><tbody>${each(list.names, row)}</tbody></table>`, head)
    return { tab, writes, list }
  }

  /** Rests the pointer on a row's button. */
  async function rest(tab: Tab, index: number): Promise<void> {
    await aim(tab, 'button', index)
    await tab.pass(1500)
  }

  describe('a moving pointer', () => {
    it('reaches the record that it was going to, and the change follows', async () => {
      const { tab, writes, list } = await visitList()
      await aim(tab, 'b', 1)
      list.names = [...'nabc']
      await tab.change(600)
      const state = await tab.state()
      await aim(tab, 'button', 1)
      await tab.pass(600)
      await press(tab)
      await expectWrites(writes, ['/delete/b'])
      expect(state).toBe('waiting')
      await tab.pass(8000)
      expect(await tab.texts('b')).toEqual(list.names)
      await expectNoNotice(tab)
    })

    it.each([
      ['once it has rested for 1 s', 1, 1400],
      ['after 3 s, if it never rests', 5, 900],
    ])('gets the change %s', async (_, moves, restMs) => {
      const { tab, list } = await visitList()
      await tab.page.mouse.move(300, 20)
      list.names = [...'nabc']
      await tab.change(0)
      for (let move = 0; move < moves; move++) {
        await tab.page.mouse.move(320 + 20 * move, 20)
        await tab.pass(500)
      }
      expect(await tab.texts('b')).toEqual([...'abc'])
      await tab.page.mouse.move(300, 20)
      await tab.pass(restMs)
      expect(await tab.texts('b')).toEqual(list.names)
      await expectNoNotice(tab)
    })
  })

  describe('a resting pointer', () => {
    it.each([
      ['a row arrives above', [...'nabc'], 'a'],
      ['its row is deleted', [...'ac'], 'c'],
    ])('clicks nothing just after %s, and the page says so', async (_, later, under) => {
      const { tab, writes, list } = await visitList()
      await rest(tab, 1)
      list.names = later
      await changeUntilMerged(tab)
      await tab.pass(300)
      await press(tab)
      await expectNoWrite(tab, writes)
      await expectNotice(tab, 'moved')
      await tab.pass(500)
      await click(tab, 'button', 1)
      await expectWrites(writes, [`/delete/${under}`])
    })

    it.each<[string, string, (tab: Tab) => Promise<void>, string]>([
      ['at another point', 'nabc', (tab) => aim(tab, 'button', 3), 'c'],
      ['on the same record', 'abnc', async () => {}, 'b'],
      ['after 500 ms', 'nabc', (tab) => tab.pass(520), 'a'],
    ])('clicks as usual %s', async (_, later, act, deleted) => {
      const { tab, writes, list } = await visitList()
      await rest(tab, 1)
      list.names = [...later]
      await changeUntilMerged(tab)
      await act(tab)
      await press(tab)
      await expectWrites(writes, [`/delete/${deleted}`])
      await expectNoNotice(tab)
    })

    it('clicks as usual on the same record, whose row has been replaced', async () => {
      let version = 1
      const { tab, writes } = await visitList(
        '',
        (name) => `<tr id="task-${name}" data-version="${version}">${cells(name)}</tr>`,
      )
      await rest(tab, 1)
      version = 2
      await changeUntilMerged(tab)
      await press(tab)
      await expectWrites(writes, ['/delete/b'])
      await expectNoNotice(tab)
    })

    it("clicks as usual within 2 s of the user's own write", async () => {
      const send = `event.preventDefault()
        await fetch(target.action, { method: 'POST' })
        document.title = 'Deleted'`
      const { tab, writes, list } = await visitList(delegate('submit', 'form', send))
      await rest(tab, 0)
      await press(tab)
      await untilShown(tab, 'title', ['Deleted'])
      list.names = [...'bc']
      await changeUntilMerged(tab)
      await press(tab)
      await expectWrites(writes, ['/delete/a', '/delete/b'])
      await expectNoNotice(tab)
    })
  })

  describe.each([
    ['the only card of a queue', (inner: string) => `<div class="card">${inner}</div>`],
    ['a row', (inner: string) => `<ul><li>${inner}</li></ul>`],
  ])('%s, whose hidden field "task" names its record,', (_, wrap) => {
    async function visitTask() {
      const tab = await open()
      const writes = recordWrites(tab)
      const task = { id: 1, title: 'Pears', version: 1 }
      const fields = () => hidden('task', task.id) + hidden('version', task.version) + hidden('_csrf', tab.refreshes)
      const form = () => `<form method="post" action="/approve">${fields()}<button>Approve</button></form>`
      await visit(tab, () => wrap(`<b>${task.title}</b>${form()}`))
      return { tab, writes, task }
    }

    it('takes no click just after it has become another record', async () => {
      const { tab, writes, task } = await visitTask()
      await rest(tab, 0)
      Object.assign(task, { id: 2, title: 'Plums' })
      await changeUntilMerged(tab)
      await press(tab)
      await expectNoWrite(tab, writes)
      await expectNotice(tab, 'moved')
    })

    it('takes no Enter that was meant for the last record', async () => {
      const { tab, writes, task } = await visitTask()
      await tab.page.focus('button')
      Object.assign(task, { id: 2, title: 'Plums' })
      await tab.change()
      await tab.page.keyboard.press('Enter')
      await expectNoWrite(tab, writes)
    })

    it('takes a click after a new title, version and token', async () => {
      const { tab, writes, task } = await visitTask()
      await rest(tab, 0)
      Object.assign(task, { title: 'Plums', version: 2 })
      await changeUntilMerged(tab)
      await press(tab)
      await expectWrites(writes, ['/approve task=1 version=2 _csrf=1'])
    })
  })

  it.each<[string, Row]>([
    ['their own ids', byRecord],
    [
      'ids by position',
      (name, index) => `<tr id="row-${index}"><td width="100"><b>${name}</b>
      <td><form method="post"><button formaction="/delete/${name}">Delete</button></form></td></tr>`,
    ],
  ])('a button that is pressed for 4 s acts on its record, in rows with %s', async (_, row) => {
    const { tab, writes, list } = await visitList('', row)
    await rest(tab, 1)
    await tab.page.mouse.down()
    list.names = [...'nabc']
    await tab.change(4000)
    await tab.page.mouse.up()
    await expectWrites(writes, ['/delete/b'])
    await tab.pass(8000)
    expect(await tab.texts('b')).toEqual(list.names)
    await expectNoNotice(tab)
  })

  describe.each([
    {
      name: 'a modal dialog',
      render: (inner: string) => `<button class="open">Delete</button><dialog>${inner}</dialog>`,
      toggle: 'panel.open ? panel.close() : panel.showModal()',
    },
    {
      name: 'an element with aria-modal',
      render: (inner: string) => `<button class="open">Delete</button><div aria-modal="true" hidden>${inner}</div>`,
      toggle: 'panel.hidden = !panel.hidden',
    },
    {
      name: 'a popover',
      render: (inner: string) => `<button class="open">Delete</button><div popover="manual">${inner}</div>`,
      toggle: 'panel.togglePopover()',
    },
    {
      name: "Bootstrap's popover",
      render: (inner: string) => `<button class="open">Delete</button><div class="popover" hidden>${inner}</div>`,
      toggle: `panel.hidden = !panel.classList.toggle('show')`,
    },
    {
      name: 'a menu',
      render: (inner: string) =>
        `<button class="open" aria-haspopup="menu" aria-expanded="false">More</button><div hidden>${inner}</div>`,
      toggle: `panel.hidden = !panel.hidden; opener.ariaExpanded = String(!panel.hidden)`,
    },
  ])('$name in a card whose record is replaced', ({ render, toggle }) => {
    it('stays open and acts on its record, and the change is offered and then merged', async () => {
      const tab = await open()
      const writes = recordWrites(tab)
      let name = 'a'
      const buttons = () => `<form method="post"><button class="yes" formaction="/delete/${name}">Yes</button></form>`
      const head = delegate(
        'click',
        'button',
        `const opener = document.querySelector('.open')
        const panel = opener.nextSibling
        ${toggle}`,
      )
      await visit(tab, () => `<div class="card"><b>${name}</b>${render(buttons())}</div>`, head)
      await click(tab, '.open')
      name = 'b'
      await tab.change(5000)
      const early = [await tab.state(), await tab.notice()]
      await tab.pass(7000)
      const late = await tab.notice()
      await click(tab, '.yes')
      await expectWrites(writes, ['/delete/a'])
      expect(early).toEqual(['waiting', undefined])
      expect(late).toBeTruthy()
      await tab.pass(8000)
      expect(await tab.texts('b')).toEqual(['b'])
      expect([await tab.state(), await tab.notice()]).toEqual(['live', undefined])
    })
  })

  describe('a confirmation', () => {
    // The user always says no, and the title names the record that the question was about.
    const ask = `event.preventDefault(); document.title = 'Delete ' + target.closest('tr').querySelector('b').textContent + '?'`
    const listen = (type: string) => `target.addEventListener('${type}', (event) => { ${ask} })`
    const pressEnter = (tab: Tab) => tab.page.focus('button').then(() => tab.page.keyboard.press('Enter'))
    const clickFirst = (tab: Tab) => click(tab, 'button')

    it.each([
      ['a click on a button', bindOnce('button', listen('click')), clickFirst],
      ['Enter on a button', bindOnce('button', listen('click')), pressEnter],
      ['a click in a form', bindOnce('form', listen('submit')), clickFirst],
      [
        'a click on a button with the property onclick',
        bindOnce('button', `target.onclick = (event) => { ${ask} }`),
        clickFirst,
      ],
    ])('that was bound at load is not skipped by %s of a new row', async (_, head, act) => {
      const { tab, writes, list } = await visitList(head)
      list.names = [...'nabc']
      await tab.change()
      expect(await tab.texts('b')).toEqual(list.names)
      await act(tab)
      await expectNoWrite(tab, writes)
      await expectNotice(tab, 'unbound')
      await click(tab, 'button', 1)
      expect(await tab.texts('title')).toEqual(['Delete a?'])
    })

    it('that was bound at load is not skipped in an old row whose status has changed', async () => {
      let status = 'draft'
      const link = (name: string) => `<a href="/tasks/${name}/${name === 'a' ? status : 'draft'}">Status</a>`
      const row: Row = (name) => `<tr>${cells(name)}<td>${link(name)}</tr>`
      const { tab, writes } = await visitList(bindOnce('button', listen('click')), row)
      status = 'published'
      await tab.change()
      await click(tab, 'button')
      await expectNoWrite(tab, writes)
      const [title] = await tab.texts('title')
      if (title !== 'Delete a?') await expectNotice(tab, 'unbound')
    })

    it('that was bound at load is not skipped after all rows that had it have gone', async () => {
      const { tab, writes, list } = await visitList(bindOnce('button', listen('click')))
      // The second merge meets only rows that the first has added.
      for (list.names of [[...'xyz'], [...'xyzn']]) await tab.change()
      for (const index of [0, 3]) {
        await click(tab, 'button', index)
        await expectNoWrite(tab, writes)
      }
      await expectNotice(tab, 'unbound')
    })

    describe.each([
      ['an empty table', '<table><tbody></tbody></table>'],
      ['a row that says so', '<table><tbody><tr><td>No tasks</tbody></table>'],
      ['no table', '<p>No tasks</p>'],
    ])('in a list that had no records at load, but %s,', (_, empty) => {
      async function clickFirstRow(head: string) {
        const tab = await open()
        const writes = recordWrites(tab)
        await visit(tab, () => (tab.refreshes ? `<table><tbody>${byRecord('n', 0)}</tbody></table>` : empty), head)
        await tab.change()
        await clickFirst(tab)
        return { tab, writes }
      }

      it('is not skipped', async () => {
        const { tab, writes } = await clickFirstRow(bindOnce('button', listen('click')))
        await expectNoWrite(tab, writes)
        await expectNotice(tab, 'unbound')
      })

      it('is asked for if it is bound at tidewire:morph', async () => {
        const { tab } = await clickFirstRow(bindAlways('form', listen('submit')))
        expect(await tab.texts('title')).toEqual(['Delete n?'])
        await expectNoNotice(tab)
      })

      it('is not expected of a page without scripts', async () => {
        const { writes } = await clickFirstRow('')
        await expectWrites(writes, ['/delete/n'])
      })
    })

    it.each([
      ['is bound again at tidewire:morph', bindAlways('button', listen('click'))],
      ['is delegated', delegate('click', 'button', ask)],
    ])('that %s is asked for in a new row', async (_, head) => {
      const { tab, writes, list } = await visitList(head)
      list.names = [...'nabc']
      await tab.change()
      await click(tab, 'button')
      expect(await tab.texts('title')).toEqual(['Delete n?'])
      await expectNoWrite(tab, writes)
      await expectNoNotice(tab)
    })
  })

  it("a new row's checkbox that lacks the listener of the others is refused with the notice", async () => {
    const head = bindOnce('input', `target.addEventListener('change', () => (document.title = 'Selected'))`)
    const { tab, list } = await visitList(
      head,
      (name) => `<tr><td><input type="checkbox" value="${name}"><td>${name}</tr>`,
    )
    list.names = [...'nabc']
    await tab.change()
    await click(tab, 'input')
    expect(await tab.values(':checked')).toEqual([])
    await expectNotice(tab, 'unbound')
  })

  const prepend = `const response = await fetch('/tasks', { method: 'POST' })
    document.querySelector('tbody').insertAdjacentHTML('afterbegin', await response.text())`
  describe.each([
    ['htmx 2', library('htmx-2')],
    ['htmx 4', library('htmx-4')],
    ['fetch', delegate('click', '.add', prepend)],
  ])('a write with %s', (_, head) => {
    it('whose signal overtakes its response shows its row once, until that is deleted', async () => {
      const tab = await open()
      let names = ['a']
      const committed = new Promise<Response>((resolve) => {
        tab.app.post('/tasks', (_, res) => {
          names = ['n', 'a']
          resolve(res)
        })
      })
      const body = () => `<button class="add" hx-post="/tasks" hx-target="tbody" hx-swap="afterbegin">Add</button>
        <table><tbody>${each(names, byRecord)}</tbody></table>`
      await visit(tab, body, head)
      await click(tab, '.add')
      const response = await committed
      await tab.change(4000)
      response.send(byRecord('n', 0).replace('<tr', '<tr class="mine"'))
      await untilShown(tab, '.mine b', ['n'])
      await tab.pass(4000)
      expect(await tab.texts('b')).toEqual(['n', 'a'])
      names = ['a']
      await tab.change()
      expect(await tab.texts('b')).toEqual(['a'])
      await expectNoNotice(tab)
    })
  })

  it('an overlay that changes the address leaves the page beneath it alone', async () => {
    // As Unpoly does, this shows another page's content above the list, under that page's address.
    const head =
      delegate(
        'click',
        'a',
        `event.preventDefault()
        const page = new DOMParser().parseFromString(await (await fetch(target.href)).text(), 'text/html')
        history.pushState(null, '', target.href)
        document.body.insertAdjacentHTML('beforeend', '<up-modal><up-modal-box role="dialog" aria-modal="true">' +
          page.body.innerHTML + '<button class="close">Close</button></up-modal-box></up-modal>')`,
      ) + delegate('click', '.close', `target.closest('up-modal').remove(); history.pushState(null, '', '/')`)
    const { tab, list } = await visitList(head, (name) => `<tr><td><a href="/tasks/${name}"><b>${name}</b></a></tr>`)
    tab.serve('/tasks/a', () => '<p>Details</p>')
    await click(tab, 'a')
    await untilShown(tab, 'p', ['Details'])
    list.names = [...'nabc']
    await tab.change(6000)
    expect(await tab.texts('b,p')).toEqual([...'abc', 'Details'])
    await click(tab, '.close')
    for (let step = 0; step < 12; step++) {
      await tab.pass(500)
      expect(await tab.texts('p')).toEqual([])
    }
    expect(await tab.texts('b')).toEqual(list.names)
    await expectNoNotice(tab)
  })
})
