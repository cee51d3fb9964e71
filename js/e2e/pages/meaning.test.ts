// A merge never turns an element into another record's.
import { describe, expect, it } from 'vitest'
import {
  bindAlways,
  click,
  delegate,
  each,
  expectMergedOrOffered,
  expectNoNotice,
  expectOffered,
  expectWrites,
  hidden,
  insist,
  library,
  recordWrites,
  roundTrip,
  type,
  visit,
} from './cases.js'
import { inBrowsers, type Tab } from './stage.js'

type Control = (id: number) => string
type Layout = (ids: number[], control: Control) => string

const name = (id: number) => `<b>${id}</b>`
const table = (ids: number[], row: (id: number, index: number) => string) => `<table>${each(ids, row)}</table>`

/** Each layout invites a wrong pair when task 6 arrives and task 3 leaves. */
const LAYOUTS = {
  'rows without ids': (ids, control) =>
    table(ids, (id, index) => `<tr class="task"><td>${name(id)}<td>${index} minutes ago<td>${control(id)}`),
  'rows that share most links': (ids, control) =>
    table(
      ids,
      (id) => `<tr class="task"><td><a href="/users/ann">Ann</a> <a href="/projects/shop">Shop</a>
        <td><a href="/tasks/${id}">${name(id)}</a><td>${control(id)}`,
    ),
  'rows with ids by position': (ids, control) =>
    table(ids, (id, index) => `<tr class="task" id="row-${index}"><td>${name(id)}<td>${control(id)}`),
  'the only card of a queue': (ids, control) =>
    each(ids.slice(-1), (id) => `<div class="task">${name(id)} ${control(id)}</div>`),
  'rows with their own ids': (ids, control) =>
    table(ids, (id) => `<tr class="task" id="task-${id}"><td>${name(id)}<td>${control(id)}`),
} satisfies Record<string, Layout>
type LayoutName = keyof typeof LAYOUTS

/** Loads tasks 5 to 3. Returns a function that shifts them to 6 to 4, and signals that. */
async function visitTasks(tab: Tab, layout: LayoutName, control: Control, head = ''): Promise<() => Promise<void>> {
  let ids = [5, 4, 3]
  await visit(tab, () => LAYOUTS[layout](ids, control), head)
  return () => {
    ids = [6, 5, 4]
    return tab.change()
  }
}

/** Returns the task around each element that matches a selector. */
const tasksWith = (tab: Tab, selector: string) => tab.texts(`.task:has(${selector}) b`)

inBrowsers((open) => {
  describe.each<LayoutName>([
    'rows without ids',
    'rows that share most links',
    'rows with ids by position',
    'the only card of a queue',
  ])('in %s', (layout) => {
    it.each<[string, Control, string]>([
      ['htmx 2', (id) => `<button hx-delete="/tasks/${id}">Delete</button>`, library('htmx-2')],
      [
        'a listener that has read its record',
        (id) => `<button data-task="${id}">Delete</button>`,
        bindAlways(
          'button',
          `const { task } = target.dataset
          target.addEventListener('click', () => fetch('/tasks/' + task, { method: 'DELETE' }))`,
        ),
      ],
      [
        'a template',
        (id) => `<button>Delete</button><template><form action="/tasks/${id}"></form></template>`,
        delegate(
          'click',
          'button',
          `fetch(target.nextSibling.content.firstChild.getAttribute('action'), { method: 'DELETE' })`,
        ),
      ],
    ])('a button with %s deletes the record that it stands beside', async (_, control, head) => {
      const tab = await open()
      const writes = recordWrites(tab)
      const shift = await visitTasks(tab, layout, control, head)
      await shift()
      const shown = await tab.texts('b')
      expect(shown).toEqual(layout === 'the only card of a queue' ? ['4'] : ['6', '5', '4'])
      for (const [index, id] of shown.entries()) {
        await click(tab, 'button', index)
        await expectWrites(writes, [`/tasks/${id}`])
        writes.length = 0
      }
      await expectNoNotice(tab)
    })
  })

  const post = (inner: string) => `<form method="post">${inner}</form>`
  const byFormaction: Control = (id) => post(`<button formaction="/tasks/${id}">Delete</button>`)
  it.each<[string, LayoutName, Control]>([
    [
      'onclick',
      'rows without ids',
      (id) => `<button onclick="fetch('/tasks/${id}', { method: 'POST' })">Delete</button>`,
    ],
    ['data-task-id', 'rows without ids', (id) => `<button data-task-id="${id}">Delete</button>`],
    ['a value', 'rows without ids', (id) => post(`<button name="task" value="${id}">Delete</button>`)],
    ['a hidden key', 'rows without ids', (id) => post(`${hidden('pk', id)}<button>Delete</button>`)],
    ['formaction', 'rows without ids', byFormaction],
    ['formaction', 'rows with ids by position', byFormaction],
    ['formaction', 'the only card of a queue', byFormaction],
  ])('Enter on a focused button with %s, in %s, acts on no other record', async (_, layout, control) => {
    const tab = await open()
    const writes = recordWrites(tab)
    const head = delegate('click', '[data-task-id]', `fetch('/tasks/' + target.dataset.taskId, { method: 'POST' })`)
    const shift = await visitTasks(tab, layout, control, head)
    await tab.page.focus('.task:last-child button')
    await shift()
    await tab.page.keyboard.press('Enter')
    await roundTrip(tab)
    expect(writes.filter((write) => !write.endsWith('3'))).toEqual([])
    await expectMergedOrOffered(tab, '.task:last-child b', ['4'])
  })

  it.each<LayoutName>(['rows with ids by position', 'the only card of a queue'])(
    'in %s, a tick stays with its record',
    async (layout) => {
      const tab = await open()
      const control: Control = (id) => `<input type="checkbox" value="yes"> <button data-task="${id}">Send</button>`
      const shift = await visitTasks(tab, layout, control)
      await click(tab, '.task:last-child input')
      await shift()
      expect(await tasksWith(tab, ':checked')).toEqual(['3'])
      await expectOffered(tab)
    },
  )

  it.each<LayoutName>(['rows with ids by position', 'the only card of a queue', 'rows with their own ids'])(
    'in %s, whose forms have one action, typed text stays with its record and is saved there',
    async (layout) => {
      const tab = await open()
      const writes = recordWrites(tab)
      const control: Control = (id) => `<form method="post" action="/notes">${hidden('pk', id)}
        <input name="note" placeholder="Note"><button class="save">Save</button></form>`
      const shift = await visitTasks(tab, layout, control)
      await type(tab, '.task:last-child [name=note]', 'Mine')
      await shift()
      expect(await tasksWith(tab, '[name=note]:not(:placeholder-shown)')).toEqual(['3'])
      await expectOffered(tab)
      await insist(tab, '.task:last-child .save')
      await expectWrites(writes, ['/notes pk=3 note=Mine'])
    },
  )

  it("shows a change inside Alpine's template", async () => {
    const tab = await open()
    let price = 10
    await visit(
      tab,
      () => `<div x-data><template x-if="true"><p>${price} euros</p></template></div>`,
      library('alpine'),
    )
    await expect.poll(() => tab.texts('p')).toEqual(['10 euros'])
    price = 12
    await tab.change()
    await expectMergedOrOffered(tab, 'p', ['12 euros'])
  })
})
