// @vitest-environment happy-dom
import { expect, it } from 'vitest'
import { watchEdits } from '../../src/merge/edits.js'
import { waitsForText } from '../../src/refetch/drafts.js'
import { addField, type } from '../support/refetch.js'

it.each([
  ['<input id="field">', true],
  ['<textarea id="field" name="research"></textarea>', true],
  ['<div id="field" contenteditable="true" tabindex="0"></div>', true],
  ['<input id="field" type="search">', false],
  ['<input id="field" placeholder="Search tasks">', false],
  ['<form role="search"><input id="field"></form>', false],
  ['<textarea id="field" data-tidewire-no-pause></textarea>', false],
  ['<form data-tidewire-no-pause><input id="field"></form>', false],
])('text in %s holds a refetch: %s', (html, holds) => {
  watchEdits()
  type(addField(html), 'text')
  expect(waitsForText()).toBe(holds)
})

const press = (field: Element, key: string) => field.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }))
const focus = (id: string) => document.getElementById(id)?.focus()

it.each<[string, (field: HTMLInputElement) => unknown, boolean]>([
  ["moves to the form's button", () => focus('save'), true],
  ['leaves the form', () => focus('outside'), false],
  ['restores the value', (field) => type(field, 'old'), false],
  ['deletes everything', (field) => type(field, '', 'deleteContentBackward'), true],
  ['deletes everything, and presses Shift', (field) => [type(field, '', 'deleteByCut'), press(field, 'Shift')], true],
  ['sends it, and the application clears it', (field) => [press(field, 'Enter'), field.setRangeText('', 0, 9)], false],
  ['submits the form', (field) => field.form?.dispatchEvent(new Event('submit', { bubbles: true })), false],
  ['closes the dialog', (field) => field.remove(), false],
])('after the user edits a field and %s', (_, then, holds) => {
  watchEdits()
  const field = addField('<form><input id="field" value="old"><button id="save"></button></form><input id="outside">')
  type(field, 'new')
  then(field)
  expect(waitsForText()).toBe(holds)
})

it('a value that a refetch has put into the focused field is no draft', () => {
  watchEdits()
  const field = addField('<input id="field" value="old">')
  field.focus()
  press(field, 'ArrowLeft')
  expect(waitsForText()).toBe(false)
  field.value = 'from another user'
  expect(waitsForText()).toBe(false)
})
