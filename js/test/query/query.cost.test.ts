import { it } from 'vitest'
import { digest, fromSnapshot, patched } from '../../src/query/list.js'
import { expectFast, SPEED } from '../support/settings.js'

const message = (id: number) => ({ id, chat: 1, body: 'x'.repeat(200), by: { id: id % 2, name: 'ann' } })
const messages = Array.from({ length: 1000 }, (_, id) => message(id))

it.runIf(SPEED).each([
  ['an edit', 16, { edit: 1, at: 0, in: { messages: { items: [[0, 1000], { put: message(1000) }] } } }],
  ['a put', 32, { put: { id: 1, messages: [...messages, message(1000)] }, at: 0 }],
])('%s that adds a message to 1,000 included ones takes less than %d ms', (_, limit, op) => {
  const list = fromSnapshot({ version: 1, epoch: 'e', key: ['id'], rows: [{ id: 1, messages }], sum: '' }, undefined)
  digest(list)
  const text = JSON.stringify({ version: 2, ops: [op] })
  const times = Array.from({ length: 40 }, () => {
    const began = performance.now()
    patched(list, JSON.parse(text))
    return performance.now() - began
  })
  expectFast(Math.min(...times), limit)
})
