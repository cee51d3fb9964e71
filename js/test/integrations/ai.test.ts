import { readUIMessageStream, simulateReadableStream, type UIMessageChunk } from 'ai'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { parseRequest } from '../../src/integrations/ai/action.js'
import { Draft } from '../../src/integrations/ai/draft.js'
import { parsePartial } from '../../src/integrations/ai/partial-json.js'
import { post } from '../../src/integrations/ai/post.js'
import { endingOf } from '../../src/integrations/ai/rows.js'
import type { Part } from '../../src/integrations/ai/types.js'
import { sized } from '../support/settings.js'

const providerMetadata = { p: { signature: 's' } }
const call = (toolCallId: string, more?: object) => ({ toolCallId, toolName: 'find', input: { a: 1 }, ...more })
const CHUNKS: Part[] = [
  { type: 'start', messageMetadata: { usage: { a: 1 } } },
  { type: 'start-step' },
  { type: 'reasoning-start', id: '0' },
  { type: 'text-start', id: '0', providerMetadata },
  { type: 'reasoning-delta', id: '0', delta: 'Hm', providerMetadata },
  { type: 'text-delta', id: '0', delta: 'Hi' },
  { type: 'reasoning-end', id: '0' },
  { type: 'text-end', id: '0' },
  { type: 'tool-input-start', toolCallId: 'a', toolName: 'find', title: 'Find' },
  { type: 'tool-input-delta', toolCallId: 'a', inputTextDelta: '{"a":["x' },
  { type: 'tool-input-available', ...call('a', { providerMetadata }) },
  { type: 'tool-output-available', toolCallId: 'a', output: 1, preliminary: true },
  { type: 'tool-output-available', toolCallId: 'a', output: null, providerMetadata },
  { type: 'tool-input-error', ...call('b', { dynamic: true, errorText: 'bad' }) },
  { type: 'file', mediaType: 'image/png', url: 'data:,' },
  { type: 'source-url', sourceId: 's', url: 'https://example.com' },
  { type: 'data-note', id: 'n', data: 1 },
  { type: 'data-note', id: 'n', data: 2 },
  { type: 'data-note', data: 3, transient: true },
  { type: 'start-step' },
  { type: 'text-start', id: '1' },
  { type: 'reset-step' },
  { type: 'tool-input-available', ...call('a') },
  { type: 'tool-approval-request', toolCallId: 'a', approvalId: 'r', reason: 'why', isAutomatic: true },
  { type: 'tool-approval-response', approvalId: 'r', approved: false, reason: 'no' },
  { type: 'tool-output-denied', toolCallId: 'a' },
  { type: 'tool-input-available', ...call('c', { providerExecuted: true }) },
  { type: 'tool-output-error', toolCallId: 'c', errorText: 'failed' },
  { type: 'finish', finishReason: 'stop', messageMetadata: { usage: { b: 2 } } },
]

function draftOf(chunks: readonly Part[]): Draft {
  const draft = new Draft({ id: 'm', role: 'assistant', parts: [] })
  for (const chunk of chunks) draft._apply(chunk)
  return draft
}

it('builds the message that the SDK builds, after each chunk', async () => {
  for (let count = 1; count <= CHUNKS.length; count++) {
    // The SDK reports its message only after some types of chunks.
    const chunks = [...CHUNKS.slice(0, count), { type: 'start', messageId: 'm' }]
    const stream = simulateReadableStream({
      chunks: structuredClone(chunks) as UIMessageChunk[],
      initialDelayInMs: null,
      chunkDelayInMs: null,
    })
    let expected: unknown
    const message = { id: 'm', role: 'assistant' as const, parts: [] }
    for await (const next of readUIMessageStream({ stream, message, terminateOnError: true })) expected = next
    expect(draftOf(chunks)._message(), `after ${count} chunks`).toEqual(expected)
  }
})

it('leaves nothing unfinished in a reply that is stopped at any moment', () => {
  for (let count = 0; count <= CHUNKS.length; count++) {
    const { message, status } = endingOf(draftOf(CHUNKS.slice(0, count)), 'client')
    const states = (message.parts as Part[]).map(({ state = 'done', preliminary }) => (preliminary ? 'running' : state))
    expect(states.filter((state) => !/^(done|output-)/.test(String(state)))).toEqual([])
    expect(status).toBe('stopped')
  }
})

it('takes no result from a page for a call that the model did not pause for', () => {
  const ending = (finishReason: string) =>
    endingOf(
      draftOf([
        { type: 'tool-input-available', ...call('a') },
        { type: 'finish', finishReason },
      ]),
      'writer',
    )
  expect(ending('tool-calls').status).toBe('waiting')
  expect(ending('length')).toMatchObject({ status: 'complete', message: { parts: [{ state: 'output-error' }] } })
})

it('reads every beginning of an object as an object, and the whole as JSON does', () => {
  const objects = fc.dictionary(fc.string(), fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.constant('\\\u0001"é')))
  const property = fc.property(objects, (value) => {
    const text = JSON.stringify(value)
    for (let end = 1; end < text.length; end++) expect(parsePartial(text.slice(0, end))).toBeTypeOf('object')
    expect(parsePartial(text)).toEqual(JSON.parse(text))
  })
  fc.assert(property, { seed: 1, numRuns: sized(3, 15) })
})

it('accepts any request or rejects it with a cause', () => {
  const type = fc.constantFrom('send', 'edit', 'approve', 'output', 'claim', 'stop', 'other')
  const any = fc.jsonValue({ maxDepth: 2 })
  const question = fc.oneof(any, fc.record({ parts: fc.array(any, { maxLength: 2 }) }))
  const property = fc.property(fc.record({ type, id: fc.constant('q'), question, approval: any }), (action) => {
    try {
      expect(parseRequest({ chat: 'c', action }).action.id).toBe('q')
    } catch (error) {
      expect(error).toMatchObject({ code: 'BODY_INVALID' })
    }
  })
  fc.assert(property, { seed: 1, numRuns: sized(20, 200) })
})

it("reports a reverse proxy's rejection of a large request", async () => {
  const fetch = async () => new Response('<h1>413 Request Entity Too Large</h1>', { status: 413 })
  await expect(post({ fetch }, 'chat', { type: 'release' } as never)).rejects.toMatchObject({ code: 'BODY_TOO_LARGE' })
})
