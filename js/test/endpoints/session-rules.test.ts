import { expect, it } from 'vitest'
import { SessionChange } from '../../src/endpoints/session-rules.js'

const [OLD, NEW] = ['first-token-0123456789', 'second-token-0123456789']
const now = Date.now()
const changeOf = (before: object, after: object) =>
  new SessionChange(JSON.stringify(before), JSON.stringify(after), '/a+b%20c/tasks?q=urgent+tasks%20of+this+week&%')
const bodyOf = (html: string) => (part: string) => html.includes(part)

it.each<[string, object, object, boolean]>([
  ['another order', { a: 1, b: [] }, { b: [], a: 1 }, false],
  ['a date', { at: new Date(0) }, { at: new Date() }, false],
  ['seconds and milliseconds', { a: now - 9, b: { at: now / 1000 - 9 } }, { a: now, b: { at: now / 1000 } }, false],
  ['a number', { cart: 7 }, { cart: 8 }, true],
  ['a number that is no time', { id: 1e9 }, { id: 1e9 + 1 }, true],
  ['the removal of a time', { sudoUntil: now }, {}, true],
  ['an emptied list', { cart: [7] }, { cart: [] }, true],
  ['a renamed empty list', { a: [] }, { b: [] }, true],
])('%s is more than a renewal or not', (_name, before, after, expected) => {
  expect(changeOf(before, after).isMoreThanRenewal()).toBe(expected)
})

it.each<[string, object, object, string, boolean]>([
  ['a removed text', { a: { key: 'k9' } }, { a: {} }, 'k9', true],
  ['a text that is set to null', { key: 'k9' }, { key: null }, 'k9', true],
  ['an emptied list', { codes: ['c1', 'c2'] }, { codes: [] }, 'c2', true],
  ['an escaped text', { key: `a<b'c` }, {}, 'a&lt;b&#39;c', true],
  ['a part of a text', { key: 'a<z' }, {}, 'a&lt;', false],
  ['a replaced text', { key: 'k9' }, { key: 'other' }, 'k9', false],
  ['an empty text', { key: '' }, {}, '', false],
  ['an address', { back: 'https://app.test/' }, {}, 'https://app.test/', false],
  ['a part of the path', { name: 'a+b c' }, {}, 'a+b c', false],
  ['a CSRF token', { XSRF: { form: 'k9' }, _token: 'k9' }, {}, 'k9', false],
])('%s is a consumed secret or not', (_name, before, after, html, expected) => {
  expect(changeOf(before, after).consumesSecret(bodyOf(html))).toBe(expected)
  expect(changeOf(before, after).consumesSecret(undefined)).toBe(false)
})

it.each<[string, object, object, string, boolean]>([
  ['six characters', {}, { key: '123456' }, '123456', true],
  ['five characters', {}, { key: '12345' }, '12345', false],
  ['a hidden text', {}, { key: NEW }, '', false],
  ['a text that was elsewhere', { a: NEW }, { b: NEW }, NEW, false],
  ['a part of the query', {}, { q: 'tasks of this' }, 'tasks of this', false],
  ['a time', {}, { at: '2027-01-01T10:00' }, '2027-01-01T10:00', false],
])('%s is an issued secret or not', (_name, before, after, html, expected) => {
  expect(changeOf(before, after).issuesSecret(bodyOf(html))).toBe(expected)
})

it.each<[string, object, object, string, boolean]>([
  ['a rotated token', { a: { token: OLD } }, { a: { token: NEW } }, '', true],
  ['a token that is shown', { token: OLD }, { token: NEW }, NEW, false],
  ['a token that replaces none', {}, { token: NEW }, '', false],
  ['a short text', { token: OLD }, { token: NEW.slice(0, 19) }, '', false],
  ['a new CSRF token', {}, { csrfSecret: 'c' }, 'c', true],
  ['an old CSRF token', { csrfSecret: 'c' }, { csrfSecret: 'c', n: 1 }, '', false],
])('%s is a new token or not', (_name, before, after, html, expected) => {
  expect(changeOf(before, after).hasNewToken(bodyOf(html))).toBe(expected)
})

it('searches a body a bounded number of times', () => {
  let searches = 0
  const texts = Array.from({ length: 5000 }, (_, n) => `${'part<'.repeat(8)}${n}`)
  changeOf({ texts }, {}).consumesSecret((part) => {
    searches++
    return part === 'part'
  })
  expect(searches).toBe(900)
})
