// Follows the guide "Django" in a new project with one model, whose admin two users have open.
import type { Page } from 'playwright-core'
import { beforeEach, expect, it } from 'vitest'
import { offered, open, projectWith, stateOf, submit, submitHeld } from './django.js'
import { PICTURES, saveWindows } from './pictures.js'
import { freePort } from './server.js'

const LIST = '/admin/board/task/'
const project = projectWith('board')

beforeEach(() => void project.sql('DELETE FROM board_task'))

/** Saves a title in the admin as Ann. Returns the address of the task's form. */
async function save(title: string, path = `${LIST}add/`): Promise<string> {
  const tab = await project.ann.newPage()
  await tab.goto(path)
  await tab.fill('#id_title', title)
  await submit(tab, '[name=_continue]')
  const address = tab.url()
  await tab.close()
  return address
}

const shows = (tab: Page, ...titles: string[]) =>
  expect.poll(() => tab.locator('.field-title a').allInnerTexts()).toEqual(titles)

it("another user's change appears, and a typed search stays", async () => {
  const list = await open(project.bob, LIST)
  const rope = await save('Buy rope')
  await shows(list, 'Buy rope')
  await save('Buy sails', rope)
  await shows(list, 'Buy sails')
  // A page without tickets would poll, and show the same.
  expect(list.received.map(({ type }) => type)).toContain('changed')

  await list.fill('#nav-filter', 'tas')
  await save('Mend nets')
  await shows(list, 'Mend nets', 'Buy sails')
  expect(await list.inputValue('#nav-filter')).toBe('tas')
  expect(list.problems).toEqual([])
})

it.runIf(PICTURES)('makes docs/live.png', async () => {
  await save('Paint the hull')
  await save('Buy rope')
  const [form, list] = [await open(project.ann, `${LIST}add/`), await open(project.bob, LIST)]
  await form.fill('#id_title', 'Mend the nets')
  await submit(form)
  for (const tab of [form, list]) {
    await shows(tab, 'Mend the nets', 'Buy rope', 'Paint the hull')
    await tab.setViewportSize({ width: 470, height: 470 })
  }
  await saveWindows(project.browser, 'live.png', {
    'Ann adds a task': form,
    "Bob's list follows, without a reload": list,
  })
})

it('a ticked row stays on its record, and the list says that it is outdated', async () => {
  await save('Buy rope')
  const list = await open(project.bob, LIST)
  const row = list.locator('tr', { hasText: 'Buy rope' })
  await row.getByRole('checkbox').check()
  await save('Mend nets')
  await offered(list, 'changed')
  expect(await stateOf(list)).toBe('outdated')
  expect(await list.locator('tr:has(.action-select:checked) a').allInnerTexts()).toEqual(['Buy rope'])

  await row.getByRole('checkbox').uncheck()
  await shows(list, 'Mend nets', 'Buy rope')
  await expect.poll(() => stateOf(list)).toBe('live')
  expect(await list.locator('tidewire-notice').count()).toBe(0)
})

it('an edited form keeps its text and its hidden version, so that the conflict is shown', async () => {
  const address = await save('Buy rope')
  const form = await open(project.bob, address)
  await form.fill('#id_title', 'Buy more rope')
  await form.locator('#id_title').blur()
  await save('Buy sails', address)
  await offered(form, 'field')
  expect(await form.inputValue('#id_title')).toBe('Buy more rope')
  expect(await form.inputValue('#id_version')).toBe('1')

  await submitHeld(form)
  await submit(form)
  expect(await form.innerText('.errorlist')).toBe('Someone else has changed this task.')
  expect(project.sql('SELECT title FROM board_task')).toEqual(['Buy sails'])
})

it('an untouched form follows its record, keeps its date widgets, and can be saved', async () => {
  const address = await save('Buy rope')
  const form = await open(project.bob, address)
  const widgets = form.locator('.datetimeshortcuts')
  await expect.poll(() => widgets.count()).toBe(2)
  await save('Buy sails', address)
  await expect.poll(() => form.inputValue('#id_title')).toBe('Buy sails')
  expect(await widgets.count()).toBe(2)

  await widgets.getByText('Today').click()
  await widgets.getByText('Now').click()
  expect(await form.inputValue('#id_due_0')).toMatch(/^\d{4}-\d\d-\d\d$/)
  await submit(form)
  await save('Mend nets')
  await shows(form, 'Mend nets', 'Buy sails')
  expect(form.problems).toEqual([])
})

it("a page of FastAPI shows the admin's change", async () => {
  const port = await freePort()
  await project.serve(`python -m uvicorn --host 127.0.0.1 --port ${port} main:app`, `http://127.0.0.1:${port}`)
  const list = await open(project.bob, `http://127.0.0.1:${port}`)
  await save('Buy rope')
  await expect.poll(() => list.locator('li').allInnerTexts()).toEqual(['Buy rope'])
})
