// Ordinary use works as it does without the script: there is no notice, and no click or key is lost
// or misdirected.
import { describe, expect, it } from 'vitest'
import {
  aim,
  click,
  delegate,
  each,
  expectNoNotice,
  expectWrites,
  hidden,
  library,
  press,
  recordWrites,
  untilShown,
  visit,
} from './cases.js'
import { inBrowsers } from './stage.js'

/** This posts the form `target`, and leaves the response's text in `html`. */
const POST = `event.preventDefault()
  const body = new URLSearchParams(new FormData(target))
  const html = await (await fetch(target.action, { method: 'POST', body })).text()`

inBrowsers((open) => {
  const byHtmx = 'hx-post="/save" hx-trigger="autosave" hx-target="output"'
  it.each([
    ['htmx 2', byHtmx, library('htmx-2')],
    ['htmx 4', byHtmx, library('htmx-4')],
    ['Turbo', '', library('turbo') + delegate('autosave', 'form', 'target.requestSubmit()')],
    ['fetch', '', delegate('autosave', 'form', `${POST}; document.querySelector('output').textContent = html`)],
  ])(
    'a form that saves itself with %s keeps every key while saves and refreshes go on',
    async (_, attributes, head) => {
      const tab = await open()
      const writes = recordWrites(tab)
      let text = ''
      let saves = 0
      let tokens = 0
      tab.app.post('/save', (req, res) => {
        text = req.body.text
        const status = `Saved ${++saves}`
        const stream = `<turbo-stream action="update" target="status"><template>${status}</template></turbo-stream>`
        if (req.get('Accept')?.includes('turbo-stream')) res.type('text/vnd.turbo-stream.html').send(stream)
        else res.send(status)
      })
      const body = () => `<form method="post" action="/save" ${attributes}>${hidden('token', ++tokens)}
      <textarea name="text">${text}</textarea></form><output id="status"></output><p>Revision ${saves}</p>`
      const saveEachWord = `if (event.data === ' ') target.form.dispatchEvent(new Event('autosave', { bubbles: true }))`
      await visit(tab, body, head + delegate('input', 'textarea', saveEachWord))
      await click(tab, 'textarea')
      // A refresh meets a text that is ahead of the saved one, and then one that equals it.
      const steps = [
        ['One ', 'tw'],
        ['o ', ''],
        ['three ', 'f'],
        ['our ', ''],
      ] as const
      for (const [index, [saved, ahead]] of steps.entries()) {
        await tab.page.keyboard.type(saved)
        await untilShown(tab, 'output', [`Saved ${index + 1}`])
        await tab.page.keyboard.type(ahead)
        await tab.change()
        expect(await tab.texts('p')).toEqual([`Revision ${index + 1}`])
      }
      expect(writes.map((write) => write.split('text=')[1])).toEqual([
        'One ',
        'One two ',
        'One two three ',
        'One two three four ',
      ])
      expect(await tab.values('textarea:focus')).toEqual(['One two three four '])
      await expectNoNotice(tab)
    },
  )

  describe.each([
    ['a chat', ''],
    ['a chat with data-tidewire-no-pause', 'data-tidewire-no-pause'],
  ])('%s', (_, noPause) => {
    const append = 'hx-post="/messages" hx-target="ul" hx-swap="beforeend"'
    const resetAt = (type: string) => `<script>addEventListener('${type}', () => document.forms[0].reset())</script>`
    it.each([
      ['a plain form', '', ''],
      ['htmx 2', append, library('htmx-2') + resetAt('htmx:afterRequest')],
      ['htmx 4', append, library('htmx-4') + resetAt('htmx:after:request')],
      [
        'fetch',
        '',
        delegate(
          'submit',
          'form',
          `${POST}; target.reset(); document.querySelector('ul').insertAdjacentHTML('beforeend', html)`,
        ),
      ],
    ])('shows messages beside a draft, and sends that by Enter and by a click with %s', async (_, attributes, head) => {
      const tab = await open()
      const writes = recordWrites(tab)
      const messages = ['Hello']
      const item = (text: string, id: number) => `<li id="message-${id}">${text}</li>`
      tab.app.post('/messages', ({ body }, res) => {
        messages.push(body.text)
        if (head) res.send(item(body.text, messages.length - 1))
        else res.redirect(303, '/')
      })
      const body = () => `<ul style="height: 200px">${each(messages, item)}</ul>
        <form method="post" action="/messages" ${attributes} ${noPause}><input name="text"><button>Send</button></form>`
      await visit(tab, body, head)
      for (const [text, send] of [
        ['by key', () => tab.page.keyboard.press('Enter')],
        ['by click', () => press(tab)],
      ] as const) {
        await click(tab, 'input')
        await aim(tab, 'button')
        for (const part of [text.slice(0, 3), text.slice(3)]) {
          await tab.page.keyboard.type(part)
          messages.push(`Reply ${messages.length}`)
          await tab.change(1500)
          expect(await tab.texts('li')).toEqual(messages)
        }
        await expectNoNotice(tab)
        const expected = [...messages, text]
        await send()
        await untilShown(tab, 'li', expected)
        await tab.change()
        expect(await tab.texts('li')).toEqual(expected)
        expect(await tab.values('input')).toEqual([''])
      }
      await expectWrites(writes, ['/messages text=by key', '/messages text=by click'])
      await expectNoNotice(tab)
    })
  })

  const swap = (name: string) => `hx-post="/approve/${name}" hx-target="closest .card" hx-swap="outerHTML"`
  it.each([
    ['a plain form', () => '', ''],
    ['htmx 2', swap, library('htmx-2')],
    ['htmx 4', swap, library('htmx-4')],
    ['fetch', () => '', delegate('submit', 'form', `${POST}; target.closest('.card').outerHTML = html`)],
  ])('a queue that its user clicks through quickly with %s takes every click', async (_, attributes, head) => {
    const tab = await open()
    const writes = recordWrites(tab)
    const names = [...'abcdefgh']
    const queue = [...names]
    const card = () => `<div class="card"><b>${queue[0]}</b>
      <form method="post" action="/approve/${queue[0]}" ${attributes(String(queue[0]))}><button>Approve</button></form></div>`
    for (const name of names) {
      tab.app.post(`/approve/${name}`, (_, res) => {
        queue.shift()
        if (head) res.send(card())
        else res.redirect(303, '/')
      })
    }
    await visit(tab, () => `${card()}<p>${queue.length} left</p>`, head)
    await aim(tab, 'button')
    // The clicks come before, just after and long after the merges that their own signals cause.
    const pausesMs = [100, 300, 1100, 1400, 200, 2300, 4000]
    for (const [index, pauseMs] of pausesMs.entries()) {
      await press(tab)
      await untilShown(tab, '.card:not(.htmx-added) b', names.slice(index + 1, index + 2))
      await tab.change(pauseMs)
      expect(await tab.texts('b')).toEqual(queue.slice(0, 1))
      await expectNoNotice(tab)
    }
    expect(writes).toEqual(names.slice(0, -1).map((name) => `/approve/${name}`))
    expect(await tab.texts('p')).toEqual(['1 left'])
  })
})
