import { expect, it } from 'vitest'
import { historyOf } from '../../src/integrations/ai/history.js'
import { partsOf } from '../../src/integrations/ai/parts.js'
import type { ChatRow, ChatRowStatus, Part } from '../../src/integrations/ai/types.js'

const providerMetadata = { p: { itemId: 'i' } }
const text = (text: string) => ({ type: 'text', text })
const STEP = { type: 'step-start' }
const REASONING = { type: 'reasoning', text: 'Hm', providerMetadata }
const SIGNED = { ...text('Hi'), providerMetadata }
const PAID = { type: 'tool-pay', toolCallId: 'c', state: 'output-available', output: 1 }
const LINK = { type: 'file', mediaType: 'image/png', url: 'https://example.com/signed' }

function turn(id: string, asked: Part[], status: ChatRowStatus, parts: Part[]): ChatRow[] {
  const row = { chat: 'c', position: 1, author: 'ann', stream: null, claim: null, version: 1 }
  return [
    { ...row, id, status: 'complete', message: { id, role: 'user', parts: asked } },
    { ...row, id: `${id}.reply`, status, message: { id: `${id}.reply`, role: 'assistant', parts } },
  ]
}

it.each<[string, ChatRowStatus, Part[], Part[] | undefined]>([
  ['a whole step', 'complete', [REASONING, SIGNED], [REASONING, SIGNED]],
  ['a token limit after reasoning', 'complete', [STEP, REASONING], undefined],
  ['an open approval', 'waiting', [REASONING, { ...PAID, state: 'approval-requested' }], undefined],
  ['a cut second step', 'stopped', [REASONING, PAID, STEP, REASONING, SIGNED], [REASONING, PAID, STEP, text('Hi')]],
  [
    "a provider's tool",
    'failed',
    [REASONING, { ...PAID, providerExecuted: true }],
    [{ ...PAID, type: 'dynamic-tool', toolName: 'pay' }],
  ],
])('gives the model what it accepts of %s', (_, status, stored, expected) => {
  expect(historyOf(turn('a', [text('?')], status, stored))[1]?.parts).toEqual(expected)
})

it('leaves out an answered file after two rejections in a row, but not after one', () => {
  const first = turn('a', [LINK], 'complete', [text('Nice')])
  const rejected = (id: string) => turn(id, [text('?')], 'failed', [])
  const answered = turn('z', [text('?')], 'complete', [text('Yes')])
  const hasLink = (...later: ChatRow[][]) =>
    historyOf([...first, ...later.flat()])
      .flatMap(partsOf)
      .includes(LINK)
  expect(hasLink(rejected('b'), answered, rejected('c'))).toBe(true)
  expect(hasLink(rejected('b'), rejected('c'), answered)).toBe(false)
})

it('shows a photo again after an outage, unless the model then rejects it again', () => {
  const photo = { ...LINK, url: 'data:image/png;base64,AAAA' }
  const hasPhotoAfter = (...statuses: ChatRowStatus[]) => {
    const later = statuses.flatMap((status, i) => turn(`q${i}`, [text('?')], status, []))
    return historyOf([...turn('a', [photo], 'complete', [text('Nice')]), ...later])
      .flatMap(partsOf)
      .includes(photo)
  }
  expect(hasPhotoAfter('failed', 'failed', 'failed')).toBe(false)
  expect(hasPhotoAfter('failed', 'failed', 'failed', 'complete')).toBe(true)
  expect(hasPhotoAfter('failed', 'failed', 'complete', 'complete', 'failed')).toBe(true)
  expect(hasPhotoAfter('failed', 'failed', 'complete', 'failed', 'complete', 'complete')).toBe(false)
})

it('cuts a long chat between turns, and shortens a turn that alone is too long', () => {
  const rows = ['a', 'b', 'c'].flatMap((id) => turn(id, [text('?'.repeat(1000))], 'complete', [text('Yes')]))
  for (const history of [historyOf(rows, 2500), historyOf(rows.slice(1))])
    expect(history.map(({ id }) => id)).toEqual(['b', 'b.reply', 'c', 'c.reply'])
  const huge = turn('d', [text('?')], 'failed', [{ ...PAID, output: 'x'.repeat(50_000) }])
  const history = historyOf([...rows, ...huge], 10_000)
  expect(history).toHaveLength(8)
  expect(history.at(-1)?.parts).toMatchObject([{ errorText: expect.stringContaining('has run') }])
})
