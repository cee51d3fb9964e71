// Bob works in Django's admin while a colleague changes the same records. A live page must never
// save anything that the same page would not save without Tidewire.
import type { Page } from 'playwright-core'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { LONG, matrix } from '../test/support/settings.js'
import { offered, offersOf, open, projectWith, stateOf, submit, submitHeld } from './django.js'

const ORDERS = '/admin/shop/order/'
const ORDER = `${ORDERS}1/change/`
/** Both lists show the customers, with the newest first. */
const PLAIN_LIST = '/admin/shop/contact/'
const EDITABLE_LIST = '/admin/shop/customer/'

const project = projectWith('shop')
const sql = (statements: string) => project.sql(statements)
const visit = (path: string) => open(project.bob, path)

const addCustomers = (first: number, last: number) =>
  `INSERT INTO shop_customer (id, name, city)
   SELECT value, 'Customer ' || value, 'City ' || value FROM generate_series(${first}, ${last})`
const addOrder = (id: number, status: string, day: string) =>
  `INSERT INTO shop_order (id, title, status, customer_id, placed)
   VALUES (${id}, 'Order ${id}', '${status}', 1, '${day} 12:00:00')`
const addTag = (id: number) => `INSERT INTO shop_order_tags (order_id, tag_id) VALUES (1, ${id})`
const NO_CUSTOMERS = 'UPDATE shop_order SET customer_id = NULL; DELETE FROM shop_customer'

const savedOrder = (columns: string) => sql(`SELECT ${columns} FROM shop_order WHERE id = 1`)[0]
const savedTags = () => sql('SELECT name FROM shop_order_tags JOIN shop_tag t ON t.id = tag_id ORDER BY t.id')
const savedLines = () => sql('SELECT product, quantity FROM shop_line ORDER BY id')
const movedCustomers = () => sql(`SELECT name, city FROM shop_customer WHERE city != 'City ' || id ORDER BY id`)
const archivedIds = () => sql('SELECT id FROM shop_customer WHERE archived ORDER BY id').map(Number)

beforeEach(() => {
  const tables = ['shop_line', 'shop_order_tags', 'shop_order', 'shop_tag', 'shop_customer']
  sql(`${tables.map((table) => `DELETE FROM ${table};`).join('')}
    UPDATE auth_user SET is_active = true;
    ${addCustomers(1, 8)};
    ${addOrder(1, 'new', '2026-03-02')};
    ${addOrder(2, 'new', '2026-03-05')};
    INSERT INTO shop_tag (id, name) VALUES (1, 'Urgent'), (2, 'Gift'), (3, 'Fragile');
    ${addTag(1)};
    INSERT INTO shop_line (id, order_id, product, quantity)
    VALUES (1, 1, 'Flour', 10), (2, 1, 'Sugar', 20), (3, 1, 'Eggs', 30)`)
})

const row = (list: Page, id: number) => list.locator(`tr:has(.action-select[value="${id}"])`)
const tick = (list: Page, id: number) => row(list, id).getByRole('checkbox')
const city = (list: Page, id: number) => row(list, id).getByRole('textbox')
const idsOf = (list: Page, checkboxes: string) =>
  list.locator(checkboxes).evaluateAll((all: HTMLInputElement[]) => all.map(({ value }) => Number(value)))
const showsRows = (list: Page, ids: number[]) => expect.poll(() => idsOf(list, '.action-select')).toEqual(ids)
const options = (form: Page, select: string) => form.locator(`${select} option`).allInnerTexts()

/** Signals a page of Bob's with a change that it does not show, and waits for its refresh. */
async function refreshUnchanged(tab: Page): Promise<void> {
  const response = tab.waitForResponse((one) => 'tidewire-live' in one.request().headers())
  sql(`UPDATE auth_user SET last_name = last_name || '.' WHERE username = 'bob'`)
  await (await response).finished()
}

/** Waits until the notice names exactly these fields, with these new values. */
async function namesFields(tab: Page, values: Record<string, string>): Promise<void> {
  const named = async () => (await offersOf(tab)).at(-1)?.fields.map(({ name, value }) => [name, value]) ?? []
  await expect.poll(async () => Object.fromEntries(await named())).toEqual(values)
  await offered(tab, 'field')
}

describe('an untouched form whose widget has taken over a field', () => {
  const TAGGED = `UPDATE shop_order SET title = 'Cake', version = version + 1 WHERE id = 1; ${addTag(2)}`

  it('stays wholly old when a text and the chosen tags change, and holds the save', async () => {
    const form = await visit(ORDER)
    sql(TAGGED)
    await namesFields(form, { title: 'Cake', tags: 'Urgent, Gift' })
    expect(await form.inputValue('#id_title')).toBe('Order 1')
    expect(await options(form, '#id_tags_to')).toEqual(['Urgent'])
    expect(await options(form, '#id_tags_from')).toEqual(['Gift', 'Fragile'])

    await form.fill('#id_note', 'Call first')
    await submitHeld(form)
    expect(savedOrder('title')).toBe('Cake')
    expect(savedTags()).toEqual(['Urgent', 'Gift'])
  })

  it.runIf(LONG)('holds the save when only the chosen tags change, and keeps them after a reload', async () => {
    const form = await visit(ORDER)
    sql(addTag(2))
    await namesFields(form, { tags: 'Urgent, Gift' })
    await submitHeld(form)

    await form.reload()
    await form.fill('#id_note', 'Call first')
    await submit(form)
    expect(savedOrder('note')).toBe('Call first')
    expect(savedTags()).toEqual(['Urgent', 'Gift'])
  })

  it("keeps its hidden version, so that the application's lock refuses the save", async () => {
    const form = await visit('/admin/shop/lockedorder/1/change/')
    sql(TAGGED)
    await namesFields(form, { title: 'Cake', tags: 'Urgent, Gift' })
    await submitHeld(form)
    await submit(form)
    expect(savedTags()).toEqual(['Urgent', 'Gift'])
    expect(await form.innerText('.errorlist')).toBe('Someone else has changed this order.')
  })

  it('saves the customer that its autocomplete shows, after a warning', async () => {
    const form = await visit(ORDER)
    sql('UPDATE shop_order SET customer_id = 3 WHERE id = 1')
    await namesFields(form, { customer: 'Customer 3' })
    expect(await form.innerText('#select2-id_customer-container')).toContain('Customer 1')
    expect(await form.getAttribute('#view_id_customer', 'href')).toContain('/customer/1/')
    expect(await form.inputValue('#id_customer')).toBe('1')

    await submitHeld(form)
    expect(savedOrder('customer_id')).toBe('3')
    await submit(form)
    expect(savedOrder('customer_id')).toBe('1')
  })

  it('offers a new tag, and lists only tags that can be chosen', async () => {
    const form = await visit(ORDER)
    sql(`INSERT INTO shop_tag (id, name) VALUES (4, 'Heavy')`)
    await offered(form, 'changed')
    expect(await options(form, '#id_tags_from')).toEqual(['Gift', 'Fragile'])

    await form.selectOption('#id_tags_from', 'Fragile')
    await form.click('#id_tags_add')
    await submit(form)
    expect(savedTags()).toEqual(['Urgent', 'Fragile'])
  })
})

describe('a focused field stays on its record', () => {
  const deletions = [
    { layout: 'tabular', deleted: 'Flour', left: ['Sugar 20', 'Eggs 30'] },
    { layout: 'stacked', deleted: 'Sugar', left: ['Flour 10', 'Eggs 30'] },
    { layout: 'tabular', deleted: 'Sugar', left: ['Flour 10', 'Eggs 30'] },
    { layout: 'stacked', deleted: 'Flour', left: ['Sugar 20', 'Eggs 30'] },
  ]

  it.each(matrix(deletions, 2))(
    "in Sugar's $layout line, when $deleted is deleted",
    async ({ layout, deleted, left }) => {
      const form = await visit(`${ORDER}?layout=${layout}`)
      await form.click('#id_lines-1-quantity', { clickCount: 3 })
      sql(`DELETE FROM shop_line WHERE product = '${deleted}'`)
      await offered(form, 'changed')
      await form.keyboard.type('500')
      expect(await form.inputValue('#id_lines-1-product')).toBe('Sugar')
      expect(await form.inputValue('#id_lines-1-quantity')).toBe('500')

      // Django refuses a form with a deleted line, as it does without Tidewire.
      await submit(form)
      expect(savedLines()).toEqual(left)
      expect(await form.locator('.errornote').count()).toBe(1)
    },
  )

  it('in an editable list, when a row arrives', async () => {
    const list = await visit(EDITABLE_LIST)
    await city(list, 5).click({ clickCount: 3 })
    sql(addCustomers(9, 9))
    await offered(list, 'changed')
    await list.keyboard.type('Lisbon')
    await submit(list)
    expect(movedCustomers()).toEqual(['Customer 5 Lisbon'])
  })
})

describe("a colleague's new line and the user's new line are both saved", () => {
  const inlines = [
    { layout: 'tabular', extra: 1 },
    { layout: 'stacked', extra: 0 },
    { layout: 'tabular', extra: 0 },
    { layout: 'stacked', extra: 1 },
  ]

  it.each(matrix(inlines, 2))('in $layout lines with extra = $extra', async ({ layout, extra }) => {
    const form = await visit(`${ORDER}?layout=${layout}&extra=${extra}`)
    sql(`INSERT INTO shop_line (id, order_id, product, quantity) VALUES (4, 1, 'Milk', 40)`)
    await offered(form, 'changed')

    // The user fills the second of two blank lines, and removes the first.
    for (let blanks = extra; blanks < 2; blanks++) await form.click('.add-row a')
    await form.locator('.dynamic-lines [name$=product]').last().fill('Salt')
    await form.locator('.dynamic-lines [name$=quantity]').last().fill('50')
    await form.locator('.inline-deletelink').first().click()
    const names = await form
      .locator('[name$=product]')
      .evaluateAll((fields: HTMLInputElement[]) => fields.map(({ name }) => name))
    expect(names).toEqual([...new Set(names)])

    await submit(form)
    expect(savedLines()).toEqual(['Flour 10', 'Sugar 20', 'Eggs 30', 'Milk 40', 'Salt 50'])
  })
})

describe("a save that would undo a colleague's change", () => {
  it('is held once in a form, whose notice names the status and the quantity', async () => {
    const form = await visit(ORDER)
    await form.fill('#id_title', 'Cake')
    sql(`UPDATE shop_order SET status = 'paid' WHERE id = 1; UPDATE shop_line SET quantity = 25 WHERE id = 2`)
    await namesFields(form, { status: 'Paid', 'lines-1-quantity': '25' })
    expect(await stateOf(form)).toBe('outdated')
    await expect.poll(() => form.innerText('tidewire-notice [part=text]')).toContain('Status: Paid')

    await submitHeld(form)
    expect(savedOrder('title, status')).toBe('Order 1 paid')
    expect(savedLines()).toContain('Sugar 25')
    await submit(form)
    expect(savedOrder('title, status')).toBe('Cake new')
  })

  it.runIf(LONG)('is held when the user presses Enter, after the colleague has saved in the admin', async () => {
    const form = await visit(ORDER)
    await form.fill('#id_title', 'Cake')
    const colleague = await open(project.ann, ORDER)
    await colleague.selectOption('#id_status', 'paid')
    await submit(colleague)
    await namesFields(form, { status: 'Paid' })

    await form.press('#id_title', 'Enter')
    await offered(form, 'held')
    expect(savedOrder('title, status')).toBe('Order 1 paid')
  })

  it('is held in an editable list, where the change is in another row', async () => {
    const list = await visit(EDITABLE_LIST)
    await city(list, 8).fill('Lisbon')
    sql(`UPDATE shop_customer SET city = 'Oslo' WHERE id = 7`)
    await namesFields(list, { 'form-1-city': 'Oslo' })
    await submitHeld(list)
    expect(movedCustomers()).toEqual(['Customer 7 Oslo'])
  })

  it('is not suspected in a new order, whose default time differs in every response', async () => {
    const form = await visit(`${ORDERS}add/`)
    const shown = await form.inputValue('#id_placed_1')
    await form.fill('#id_title', 'Cake')
    // The refreshes are a second apart, and so are their times.
    for (let i = 0; i < 3; i++) await refreshUnchanged(form)
    await expect.poll(() => stateOf(form)).toBe('live')
    expect(await offersOf(form)).toEqual([])

    await submit(form)
    expect(sql(`SELECT time(placed) FROM shop_order WHERE title = 'Cake'`)).toEqual([shown])
  })
})

describe('the selection covers the rows that are shown', () => {
  const lists = [
    { kind: 'a plain', path: PLAIN_LIST },
    { kind: 'an editable', path: EDITABLE_LIST },
  ]
  const newestFirst = (count: number) => Array.from({ length: count }, (_, i) => count - i)

  /** Expects that the ticks, the highlighted rows and the counter agree. */
  async function expectSelection(list: Page, ids: number[], total: number): Promise<void> {
    expect(await idsOf(list, '.action-select:checked')).toEqual(ids)
    expect(await idsOf(list, 'tr.selected .action-select')).toEqual(ids)
    expect(await list.innerText('.action-counter')).toBe(`${ids.length} of ${total} selected`)
    expect(await list.isChecked('#action-toggle')).toBe(ids.length === total)
  }

  async function archive(list: Page): Promise<void> {
    await list.selectOption('[name=action]', 'archive')
    await submit(list, '[name=index]')
  }

  /** Accepts each dialog, and returns the list of their messages. */
  function acceptDialogs(list: Page): string[] {
    const messages: string[] = []
    list.on('dialog', (dialog) => {
      messages.push(dialog.message())
      void dialog.accept()
    })
    return messages
  }

  it.each(matrix(lists))('after two rows arrive in $kind list', async ({ path }) => {
    const list = await visit(path)
    sql(addCustomers(9, 10))
    await showsRows(list, newestFirst(10))
    await tick(list, 10).check()
    await expectSelection(list, [10], 10)
    await list.click('#action-toggle')
    await expectSelection(list, newestFirst(10), 10)
    await list.click('#action-toggle')
    await expectSelection(list, [], 10)

    await tick(list, 3).check()
    await expectSelection(list, [3], 10)
    await archive(list)
    expect(archivedIds()).toEqual([3])
    expect(list.problems).toEqual([])
  })

  it.runIf(LONG)('after a change that has waited for a tick', async () => {
    const list = await visit(PLAIN_LIST)
    sql(addCustomers(9, 9))
    await showsRows(list, newestFirst(9))
    await list.click('#action-toggle')
    await list.click('#action-toggle')
    sql(addCustomers(10, 10))
    await showsRows(list, newestFirst(10))
    await tick(list, 9).check()
    sql('DELETE FROM shop_customer WHERE id = 10')
    await offered(list, 'changed')
    await tick(list, 9).uncheck()
    await showsRows(list, newestFirst(9))
    await expectSelection(list, [], 9)
  })

  it.each(matrix([...lists].reverse()))('in a range from a new row to an old one in $kind list', async ({ path }) => {
    const list = await visit(path)
    sql(`${addCustomers(9, 10)}; DELETE FROM shop_customer WHERE id = 8`)
    await showsRows(list, [10, 9, ...newestFirst(7)])
    await tick(list, 10).check()
    await tick(list, 6).click({ modifiers: ['Shift'] })
    await expectSelection(list, [10, 9, 7, 6], 9)
    await archive(list)
    expect(archivedIds()).toEqual([6, 7, 9, 10])
  })

  it.runIf(LONG).each(lists)('after rows leave $kind list', async ({ path }) => {
    const list = await visit(path)
    sql('DELETE FROM shop_customer WHERE id > 6')
    await showsRows(list, newestFirst(6))
    await list.click('#action-toggle')
    await expectSelection(list, newestFirst(6), 6)
    await archive(list)
    expect(archivedIds()).toEqual([1, 2, 3, 4, 5, 6])
  })

  it.each(matrix(lists))('in $kind list that was empty at load', async ({ path }) => {
    sql(NO_CUSTOMERS)
    const list = await visit(path)
    sql(addCustomers(1, 3))
    await showsRows(list, [3, 2, 1])
    await list.click('#action-toggle')
    await expectSelection(list, [3, 2, 1], 3)
    await tick(list, 2).uncheck()
    await expectSelection(list, [3, 1], 3)
    await archive(list)
    expect(archivedIds()).toEqual([1, 3])
    expect(list.problems).toEqual([])
  })

  // Django counts the rows before it reads them, and shows the actions only if it has counted any.
  it('after a response that has the first rows, and no actions yet', async () => {
    sql(NO_CUSTOMERS)
    const list = await visit(PLAIN_LIST)
    await list.route(
      (url) => url.href === list.url(),
      async (route) => {
        const response = await route.fetch()
        const body = (await response.text()).replace(/<div class="actions">.*?<\/div>/s, '')
        await route.fulfill({ response, body })
      },
    )
    sql(addCustomers(1, 3))
    await showsRows(list, [3, 2, 1])
    expect(list.problems).toEqual([])
  })

  it('in a Spanish list, whose script gives the counter another text than the server does', async () => {
    await project.bob.addCookies([{ name: 'django_language', value: 'es', domain: '127.0.0.1', path: '/' }])
    onTestFinished(() => project.bob.clearCookies({ name: 'django_language' }))
    const list = await visit(PLAIN_LIST)
    sql(addCustomers(9, 10))
    await showsRows(list, newestFirst(10))
    await tick(list, 10).check()
    expect(await list.innerText('.action-counter')).toBe('1 de 10 seleccionado')
    await archive(list)
    expect(archivedIds()).toEqual([10])
  })

  it.runIf(LONG)('across the pages of a list that has outgrown its first page', async () => {
    const list = await visit(PLAIN_LIST)
    sql(addCustomers(9, 12))
    await showsRows(list, newestFirst(12).slice(0, 10))
    await list.click('#action-toggle')
    await list.getByText('Select all 12').click()
    await archive(list)
    expect(archivedIds()).toHaveLength(12)
  })

  it('in a search that was emptied and refilled, whose action asks once about unsaved changes', async () => {
    // Django keeps the bar of actions while other customers exist, and removes only the table.
    const list = await visit(`${EDITABLE_LIST}?q=8`)
    const dialogs = acceptDialogs(list)
    sql('DELETE FROM shop_customer WHERE id = 8')
    await showsRows(list, [])
    sql(addCustomers(80, 81))
    await showsRows(list, [81, 80])

    await list.click('#action-toggle')
    await expectSelection(list, [81, 80], 2)
    await city(list, 81).fill('Lisbon')
    await archive(list)
    expect(dialogs).toEqual([expect.stringContaining('unsaved changes')])
    expect(archivedIds()).toEqual([80, 81])
  })

  it.runIf(LONG)('after two merges, and "Save" asks once about a chosen action', async () => {
    const list = await visit(EDITABLE_LIST)
    const dialogs = acceptDialogs(list)
    for (const id of [9, 10]) {
      sql(addCustomers(id, id))
      await showsRows(list, newestFirst(id))
    }
    await city(list, 10).fill('Lisbon')
    await city(list, 10).blur()
    await list.selectOption('[name=action]', 'archive')
    await submit(list)
    expect(dialogs).toEqual([expect.stringContaining('You’ll need to re-run the action')])
    expect(movedCustomers()).toEqual(['Customer 10 Lisbon'])
  })

  it.runIf(LONG)('after a merge beside an edited list, whose action still asks about unsaved changes', async () => {
    const list = await visit(EDITABLE_LIST)
    const dialogs = acceptDialogs(list)
    await city(list, 8).fill('Lisbon')
    await tick(list, 8).check()
    sql(`UPDATE auth_user SET first_name = 'Robert' WHERE username = 'bob'`)
    await expect.poll(() => list.textContent('#user-tools strong')).toBe('Robert')
    await archive(list)
    expect(dialogs).toEqual([expect.stringContaining('unsaved changes')])
  })
})

describe('a page that is no longer available stays, and says so', () => {
  const LOSSES = {
    'its record is deleted': 'DELETE FROM shop_line; DELETE FROM shop_order_tags; DELETE FROM shop_order WHERE id = 1',
    'its user is deactivated': `UPDATE auth_user SET is_active = false WHERE username = 'bob'`,
  }
  const ACTIVITIES = {
    'a reload': (tab: Page) => tab.reload(),
    'a typed search': (tab: Page) => tab.locator('#searchbar, #id_tags_input').fill('Gi'),
    'a ticked row': (tab: Page) => tab.locator('.action-select, #id_lines-0-DELETE').first().check(),
    'no input': () => undefined,
  }
  const cases = [
    { path: ORDER, activity: 'a reload', loss: 'its record is deleted' },
    { path: PLAIN_LIST, activity: 'a typed search', loss: 'its user is deactivated' },
    { path: PLAIN_LIST, activity: 'a ticked row', loss: 'its user is deactivated' },
    { path: PLAIN_LIST, activity: 'a reload', loss: 'its user is deactivated' },
    { path: ORDER, activity: 'a typed search', loss: 'its record is deleted' },
    { path: ORDER, activity: 'a ticked row', loss: 'its record is deleted' },
    { path: ORDER, activity: 'no input', loss: 'its record is deleted' },
  ] as const

  it.each(matrix(cases, 2))('when $loss after $activity', async ({ path, activity, loss }) => {
    const tab = await visit(path)
    await ACTIVITIES[activity](tab)
    const before = await tab.innerText('#content')
    sql(LOSSES[loss])
    await offered(tab, 'unavailable')
    expect(await tab.innerText('#content')).toBe(before)

    // Undoing the input does not make the page look live again.
    for (const box of await tab.locator('#searchbar, #id_tags_input').all()) await box.clear()
    for (const box of await tab.getByRole('checkbox', { checked: true }).all()) await box.click()
    expect(await stateOf(tab)).toBe('ended')
    expect(await tab.isVisible('tidewire-notice [part=notice]')).toBe(true)
  })
})

describe('an idle list is merged without a notice, and equals a fresh load', () => {
  const CUSTOMERS_CHANGE = `${addCustomers(9, 10)}; DELETE FROM shop_customer WHERE id = 4;
    UPDATE shop_customer SET name = 'Renamed' WHERE id = 2; UPDATE shop_customer SET city = 'Oslo' WHERE id = 6`
  const lists = [
    { kind: 'editable', path: EDITABLE_LIST, change: CUSTOMERS_CHANGE },
    {
      kind: 'filtered',
      path: `${ORDERS}?status__exact=new&_facets=True`,
      change: `UPDATE shop_order SET status = 'paid' WHERE id = 2; ${addOrder(3, 'new', '2026-03-09')}`,
    },
    { kind: 'emptied', path: EDITABLE_LIST, change: NO_CUSTOMERS },
    { kind: 'with a date hierarchy', path: ORDERS, change: addOrder(3, 'paid', '2026-04-01') },
    { kind: 'plain', path: PLAIN_LIST, change: CUSTOMERS_CHANGE },
    { kind: 'empty at load', path: EDITABLE_LIST, before: NO_CUSTOMERS, change: addCustomers(1, 3) },
    { kind: 'with a second page', path: PLAIN_LIST, change: addCustomers(9, 12) },
    { kind: 'searched', path: `${PLAIN_LIST}?q=1`, change: addCustomers(9, 12) },
  ]

  /** Returns what a user can read, follow and submit in a page's content. */
  const contentOf = (tab: Page) =>
    tab.locator('#content').evaluate((content) => ({
      text: content.textContent.replace(/\s+/g, ''),
      links: [...content.querySelectorAll('a')].map(({ href }) => href),
      fields: [...content.querySelectorAll<HTMLInputElement>('input, select')]
        .filter(({ name }) => name !== 'csrfmiddlewaretoken')
        .map(({ id, name, value }) => [id, name, value]),
    }))

  async function expectCurrent(list: Page): Promise<void> {
    const fresh = await project.ann.newPage()
    await fresh.goto(list.url())
    await expect.poll(() => contentOf(list)).toEqual(await contentOf(fresh))
    await expect.poll(() => stateOf(list)).toBe('live')
    expect(await offersOf(list)).toEqual([])
  }

  it.each(matrix(lists, 3))('$kind', async ({ path, before, change }) => {
    if (before) sql(before)
    const list = await visit(path)
    sql(change)
    await expectCurrent(list)
    expect(list.problems).toEqual([])
  })

  it.each(matrix([EDITABLE_LIST, PLAIN_LIST]))('after a redirect to %s, whose message stays', async (path) => {
    const list = await visit(`${path}1/change/`)
    await list.fill('#id_city', 'Lisbon')
    await submit(list)
    // After a redirect, filled fields may be rejected input, until a second response has them too.
    if (path === EDITABLE_LIST) await refreshUnchanged(list)
    sql(CUSTOMERS_CHANGE)
    await expectCurrent(list)
    expect(await list.innerText('.messagelist')).toContain('was changed successfully')
  })
})
