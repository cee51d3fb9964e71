// The first submission that would undo a colleague's change is held, and no other.
import { describe, expect, it } from 'vitest'
import {
  click,
  delegate,
  expectNoNotice,
  expectNotice,
  expectNoWrite,
  expectOffered,
  expectWrites,
  hidden,
  library,
  offers,
  options,
  recordWrites,
  roundTrip,
  type,
  untilShown,
  visit,
} from './cases.js'
import { inBrowsers, type Tab } from './stage.js'

/** How a page sends its form: the attributes of that, its button, and the page's scripts. */
interface Sender {
  readonly form?: string
  readonly button?: string
  readonly head?: string
}

const BUTTON = '<button class="save">Save</button>'
const HX_POST = 'hx-post="/save" hx-swap="none"'
const HX_BUTTON = `<button class="save" ${HX_POST}>Save</button>`
const SENDERS: [string, Sender][] = [
  ['a plain form', {}],
  ['a form of htmx 2', { form: HX_POST, head: library('htmx-2') }],
  ['a button of htmx 2', { button: HX_BUTTON, head: library('htmx-2') }],
  ['a submit input of htmx 2', { button: `<input type="submit" class="save" ${HX_POST}>`, head: library('htmx-2') }],
  ['a form of htmx 4', { form: HX_POST, head: library('htmx-4') }],
  ['a button of htmx 4', { button: HX_BUTTON, head: library('htmx-4') }],
  ['a form of Turbo', { head: library('turbo') }],
]
const FETCH = `await fetch('/save', { method: 'POST', body: new URLSearchParams(new FormData(target)) })`
const MINE = '/save title=Mine status=New version=1'

const clickSave = (tab: Tab) => click(tab, '.save')
const pressEnter = (tab: Tab) => tab.page.focus('[name=title]').then(() => tab.page.keyboard.press('Enter'))

inBrowsers((open) => {
  /** Loads an order's form, and types its title. The test changes `order`. */
  async function editOrder({ form = '', button = BUTTON, head = '' }: Sender = {}, more = () => '') {
    const tab = await open()
    const writes = recordWrites(tab)
    const order = { title: '', status: 'New', version: 1, total: 10 }
    const body = () => `<form method="post" action="/save" ${form}>
      <label>Title <input name="title" value="${order.title}"></label>
      <label>Status <select name="status">${options(['New', 'Paid', 'Sent'], order.status)}</select></label>
      ${hidden('version', order.version)}${more()}<p>${order.total} euros</p>${button}</form>`
    await visit(tab, body, head)
    await type(tab, '[name=title]', 'Mine')
    const change = (values: Partial<typeof order>) => {
      Object.assign(order, values)
      return tab.change()
    }
    return { tab, writes, change }
  }

  describe.each(SENDERS)('%s', (_, sender) => {
    it.each([
      ['a click', clickSave],
      ['Enter', pressEnter],
    ])("is held once at %s, and then sends the user's values", async (_, submit) => {
      const { tab, writes, change } = await editOrder(sender)
      await change({ status: 'Paid', version: 2 })
      await submit(tab)
      await expectNoWrite(tab, writes)
      await expectNotice(tab, 'held')
      expect((await offers(tab)).at(-1)?.fields).toEqual([{ name: 'status', label: 'Status', value: 'Paid' }])
      await tab.pass(1000)
      await submit(tab)
      await expectWrites(writes, [MINE])
    })
  })

  it('a changed text is named, and holds the submission', async () => {
    const { tab, writes, change } = await editOrder()
    await change({ title: 'Theirs', version: 2 })
    await clickSave(tab)
    await expectNoWrite(tab, writes)
    await expectNotice(tab, 'held')
    expect(await tab.notice()).toContain('Title: Theirs')
  })

  it('both clicks of a double click are held', async () => {
    const { tab, writes, change } = await editOrder()
    await change({ status: 'Paid', version: 2 })
    // Playwright and Puppeteer each have their own name for this option.
    const twice = { clickCount: 2, count: 2 }
    await tab.page.click('.save', twice)
    await expectNoWrite(tab, writes)
    await tab.pass(1000)
    await clickSave(tab)
    await expectWrites(writes, [MINE])
  })

  it('a further change holds the submission again', async () => {
    const { tab, writes, change } = await editOrder()
    for (const status of ['Paid', 'Sent']) {
      await change({ status })
      await clickSave(tab)
      await expectNoWrite(tab, writes)
      await expectNotice(tab, 'held')
      expect(await tab.notice()).toContain(`Status: ${status}`)
    }
  })

  describe('nothing is held', () => {
    it.each([
      ['nothing', {}],
      ['only a hidden field', { version: 2 }],
      ['only a text beside the fields', { total: 12 }],
      ["a field, to the user's own value", { title: 'Mine' }],
    ])('if the server has changed %s', async (_, values) => {
      const { tab, writes, change } = await editOrder()
      await change(values)
      await clickSave(tab)
      await expect.poll(() => writes).toEqual([MINE])
      expect((await offers(tab)).flatMap(({ fields }) => fields)).toEqual([])
    })

    it('if the change has been undone', async () => {
      const { tab, writes, change } = await editOrder()
      await change({ status: 'Paid' })
      await change({ status: 'New' })
      expect(await tab.notice()).toBeUndefined()
      await clickSave(tab)
      await expectWrites(writes, [MINE])
    })

    it('for a value that differs in every response', async () => {
      let responses = 0
      const { tab, writes, change } = await editOrder({}, () => `<input name="code" value="c${++responses}">`)
      await change({})
      await change({})
      await clickSave(tab)
      await expectWrites(writes, [`${MINE} code=c1`])
      expect((await offers(tab)).flatMap(({ fields }) => fields)).toEqual([])
    })

    const byFetch = delegate('submit', 'form', `event.preventDefault(); ${FETCH}; document.title = 'Saved'`)
    const onEnd = (type: string) => `<script>addEventListener('${type}', () => (document.title = 'Saved'))</script>`
    it.each<[string, Sender]>([
      ['htmx 2', { form: HX_POST, head: library('htmx-2') + onEnd('htmx:afterRequest') }],
      ['htmx 4', { form: HX_POST, head: library('htmx-4') + onEnd('htmx:after:request') }],
      ['Turbo', { head: library('turbo') + onEnd('turbo:submit-end') }],
      ['fetch', { head: byFetch }],
    ])('for a value that this page has sent with %s', async (_, sender) => {
      const { tab, writes, change } = await editOrder(sender)
      await clickSave(tab)
      await untilShown(tab, 'title', ['Saved'])
      await type(tab, '[name=title]', ' too')
      await change({ title: 'Mine' })
      await clickSave(tab)
      await expectWrites(writes, [MINE, MINE.replace('Mine', 'Mine too')])
      await expectNoNotice(tab)
    })

    // Each of these saves while the browser still handles the user's key or click.
    const autosaves: [string, Sender][] = [
      ['requestSubmit', { head: delegate('autosave', 'form', 'target.requestSubmit()') }],
      [
        'requestSubmit with its button, in Turbo',
        {
          head: library('turbo') + delegate('autosave', 'form', `target.requestSubmit(target.querySelector('.save'))`),
        },
      ],
      ['a trigger of htmx 2', { form: `${HX_POST} hx-trigger="autosave"`, head: library('htmx-2') }],
      ['a trigger of htmx 4', { form: `${HX_POST} hx-trigger="autosave"`, head: library('htmx-4') }],
      ['fetch', { head: delegate('autosave', 'form', FETCH) }],
    ]
    describe.each(autosaves)('for an autosave by %s', (_, sender) => {
      it.each([
        ['a key', (tab: Tab) => tab.page.keyboard.type('!'), MINE.replace('Mine', 'Mine!')],
        ['a tick', (tab: Tab) => click(tab, '[name=urgent]'), `${MINE} urgent=on`],
      ])('after %s', async (_, edit, sent) => {
        const trigger = delegate(
          'input',
          'input',
          `if (target.checked || event.data === '!') target.form.dispatchEvent(new Event('autosave', { bubbles: true }))`,
        )
        const tick = () => '<input type="checkbox" name="urgent">'
        const { tab, writes, change } = await editOrder({ ...sender, head: sender.head + trigger }, tick)
        await change({ status: 'Paid', version: 2 })
        await edit(tab)
        await expectWrites(writes, [sent])
        expect((await offers(tab)).map(({ reason }) => reason)).not.toContain('held')
      })
    })
  })

  describe("a text in the form that changes together with the user's own save", () => {
    const byFetch = `event.preventDefault(); ${FETCH}; document.querySelector('output').textContent = 'Saved'`
    const byHtmx = 'hx-post="/save" hx-target="output"'

    it.each<[string, Sender]>([
      ['htmx 2', { form: byHtmx, head: library('htmx-2') }],
      ['htmx 4', { form: byHtmx, head: library('htmx-4') }],
      ['fetch', { head: delegate('submit', 'form', byFetch) }],
    ])('is offered unless %s has shown it', async (_, sender) => {
      let status = ''
      const { tab, change } = await editOrder(sender, () => `<output>${status}</output>`)
      tab.app.post('/save', (_, res) => void res.send('Saved'))
      async function saveAndType(): Promise<void> {
        await clickSave(tab)
        await roundTrip(tab)
        await untilShown(tab, 'form:not(.htmx-request) output:not(.htmx-settling)', ['Saved'])
        await type(tab, '[name=title]', '!')
      }
      await saveAndType()
      status = 'Saved'
      await change({ title: 'Mine' })
      await expectNoNotice(tab)
      await saveAndType()
      await change({ title: 'Mine!', total: 12 })
      await expectOffered(tab, 'changed')
    })
  })

  it("the notice and its event never have a password's or a hidden field's value", async () => {
    let secret = 'old-secret'
    const secrets = () => `<label>Password <input type="password" name="password" value="${secret}"></label>
      <label>Token ${hidden('token', secret)}</label>`
    const { tab, change } = await editOrder({}, secrets)
    secret = 'new-secret'
    await change({ status: 'Paid' })
    await expectOffered(tab, 'field')
    const early = await tab.notice()
    await clickSave(tab)
    await expectNotice(tab, 'held')
    expect(JSON.stringify([early, await tab.notice(), await offers(tab)])).not.toContain('secret')
  })
})
