import { expect, it } from 'vitest'
import * as Y from 'yjs'
import { originOf } from '../src/yjs/lineage.js'

const vectorOf = (clocks: object) => new Map(Object.entries(clocks).map(([client, clock]) => [Number(client), clock]))
const marks = { created: 'c:1', audience: 'a:1' }
const copy = { generation: 0, marks, saved: vectorOf({ 0: 5, 1: 5, 2: 5, 3: 5 }) }
const moved = { marks: { ...marks, audience: 'a:2' } }

it.each([
  ['no shared edits', moved, { 9: 5 }, 'deleted-row'],
  ['a template in the code', moved, { 0: 5 }, 'deleted-row'],
  ['one whole session', moved, { 1: 5 }, 'uncertain'],
  ['a part of a session', moved, { 1: 3 }, 'this-row'],
  ['two sessions', moved, { 1: 5, 2: 5 }, 'this-row'],
  ['a later duplicate', { marks: { created: 'c:2' } }, { 1: 5, 2: 5 }, 'deleted-row'],
  ['marks from another secret', { marks: { created: 'x:2' } }, {}, 'this-row'],
  ['a restore after a reuse', { marks, generation: 1 }, { 1: 5, 2: 5 }, 'this-row'],
  ['a reuse on the same day', { ...moved, generation: 1 }, { 1: 5, 2: 5 }, 'deleted-row'],
])('judges a copy by %s', (_, row, stored, origin) => {
  const vector = btoa(String.fromCharCode(...Y.encodeStateVector(vectorOf(stored))))
  expect(originOf(copy, { type: 'opened', actor: 'ann', maxBytes: 1, vector, ...row })).toBe(origin)
})
