import { expect, it } from 'vitest'
import * as Y from 'yjs'
import { originOf } from '../../src/integrations/yjs/lineage.js'

const vectorOf = (clocks: object) => new Map(Object.entries(clocks).map(([client, clock]) => [Number(client), clock]))
const encode = (clocks: object) => btoa(String.fromCharCode(...Y.encodeStateVector(vectorOf(clocks))))
const marks = { created: 'c:1', audience: 'a:1', pattern: 'p:1' }
const copy = {
  generation: 0,
  marks,
  saved: vectorOf({ 0: 5, 1: 5, 2: 5, 3: 5, 4: 5 }),
  authors: [2, 3],
  openedAt: Date.now() - 3_600_000,
}
const moved = { marks: { ...marks, audience: 'a:2' } }
const edited = { marks: { created: 'x:2', audience: 'y:2', pattern: 'p:2' } }
const rekeyed = { marks: { created: 'x:2', audience: 'y:2', pattern: 'z:2' } }

it.each([
  ['a move', moved, { 0: 5, 1: 5, 2: 5, 3: 5, 4: 5 }, 'this-row'],
  ['a restore', { marks }, {}, 'this-row'],
  ['no shared edits', moved, { 9: 5 }, 'uncertain'],
  ['a template in the code', moved, { 0: 5 }, 'uncertain'],
  ['a template of one session', moved, { 1: 5 }, 'uncertain'],
  ['a template of two sessions', moved, { 1: 5, 4: 4 }, 'uncertain'],
  ['an earlier version of the template', moved, { 1: 3 }, 'uncertain'],
  ['a later version of the template', moved, { 1: 9 }, 'uncertain'],
  ['a template from after the first connection', moved, { 4: 5 }, 'uncertain'],
  ['an edited pattern', edited, { 0: 5, 1: 5, 2: 5, 3: 5, 4: 5 }, 'this-row'],
  ['an edited pattern and no shared edits', edited, {}, 'uncertain'],
  ['an edited pattern and a restore', edited, { 3: 1 }, 'this-row'],
  ['a part of a later session', moved, { 3: 1 }, 'this-row'],
  ['a session that went on', moved, { 1: 5, 2: 5 }, 'this-row'],
  ['a later duplicate', { marks: { created: 'c:2' } }, { 1: 5, 2: 5 }, 'uncertain'],
  ['another secret', rekeyed, { 0: 5, 1: 5, 2: 5, 3: 5, 4: 5 }, 'this-row'],
  ['another secret and a restore', rekeyed, { 3: 1 }, 'this-row'],
  ['another secret and no shared edits', rekeyed, {}, 'uncertain'],
  ['an edited rule and no shared edits', { marks: { ...marks, audience: 'y:2' } }, {}, 'uncertain'],
  ['a server without marks', {}, {}, 'this-row'],
  ['a restore after a reuse', { marks, generation: 1 }, { 1: 5, 2: 5 }, 'this-row'],
  ['a restore without edits after a reuse', { marks, generation: 1 }, {}, 'uncertain'],
  ['a reuse on the same day', { ...moved, generation: 1, reusedMsAgo: 1 }, { 1: 5, 2: 5 }, 'uncertain'],
  ['a reuse from before the copy', { generation: 1, reusedMsAgo: 7_200_000 }, {}, 'uncertain'],
])('judges a copy by %s', (_, row, stored, origin) => {
  expect(originOf(copy, { type: 'opened', actor: 'ann', maxBytes: 1, vector: encode(stored), ...row }, false)).toBe(
    origin,
  )
})

const { authors: _, ...read } = copy
const everything = Object.fromEntries(copy.saved)

it.each([
  ['an author whose edit is stored', copy, { 2: 1 }, true, 'this-row'],
  ['an author whose edits are gone', copy, { 1: 5 }, false, 'uncertain'],
  ['a reader with nothing to send', read, everything, false, 'this-row'],
  ['a first edit on what may be a template', read, everything, true, 'uncertain'],
  ['a device that was never connected', { editedAt: 1 }, {}, true, 'uncertain'],
])('a presumed reuse does not erase the copy of %s', (_, lineage, stored, unsaved, origin) => {
  const row = { generation: 1, reusedMsAgo: 1, presumed: true, vector: encode(stored) }
  expect(originOf(lineage, { type: 'opened', actor: 'ann', maxBytes: 1, ...row }, unsaved)).toBe(origin)
})

const PROVISIONAL = 2 ** 30 + 2 ** 29

it('a provisional tag is no edit that the server has lost', () => {
  const opened = { type: 'opened', actor: 'ann', maxBytes: 1, ...rekeyed, vector: encode({ 1: 5 }) } as const
  expect(originOf({ ...read, saved: vectorOf({ 1: 5, 8: PROVISIONAL }) }, opened, false)).toBe('this-row')
})
