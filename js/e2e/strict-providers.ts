// The real packages of two providers, with a server that rejects the histories that their services
// are reported to reject. The model reasons in each step, and calls `pay` once if asked to "Pay".
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { createAnthropic } from '@ai-sdk/anthropic'
import { createOpenAI } from '@ai-sdk/openai'

interface Item {
  readonly type?: string
  readonly role?: string
  readonly id?: string
  readonly call_id?: string
  readonly tool_use_id?: string
  readonly text?: string
  readonly content?: readonly Item[]
}
type Send = (type: string, event: object) => void
type Step = 'call' | 'text'

function anthropicObjection(messages: readonly Item[]): string | undefined {
  if (messages[0]?.role !== 'user' || messages.at(-1)?.role !== 'user') return 'a user must begin and end'
  for (const [i, { content = [] }] of messages.entries()) {
    if (!content.length || content.some(({ text }) => text?.trim() === '')) return 'empty content'
    if (content.at(-1)?.type === 'thinking') return 'the final block is thinking'
    const results = messages[i + 1]?.content?.map(({ tool_use_id }) => tool_use_id)
    if (content.some(({ type, id }) => type === 'tool_use' && !results?.includes(id))) return 'a call has no result'
  }
  return undefined
}

/** An item's id is its kind and its step. `aborted` lists the steps whose response was cut. */
function openAiObjection(input: readonly Item[], aborted: string): string | undefined {
  for (const [i, { id, type, call_id }] of input.entries()) {
    const [kind, step] = id?.split('_') ?? []
    const next = input[i + 1]
    const isFollowed = next?.id?.endsWith(`_${step}`) || next?.type === 'function_call'
    if (step && aborted.includes(step)) return `${id} is not found`
    if (kind === 'rs' && !isFollowed) return `${id} lacks its following item`
    if (step && kind !== 'rs' && input[i - 1]?.id !== `rs_${step}`) return `${id} lacks its reasoning item`
    if (type === 'function_call' && next?.call_id !== call_id) return 'a call has no output'
  }
  return undefined
}

function answerAsAnthropic(send: Send, step: Step): void {
  const block = (index: number, content_block: object, ...deltas: object[]) => {
    send('content_block_start', { index, content_block })
    for (const delta of deltas) send('content_block_delta', { index, delta })
    send('content_block_stop', { index })
  }
  send('message_start', { message: { id: 'm', role: 'assistant', content: [], usage: { input_tokens: 1 } } })
  const signature = { type: 'signature_delta', signature: 'signed' }
  block(0, { type: 'thinking', thinking: '' }, { type: 'thinking_delta', thinking: 'Hm' }, signature)
  const call = { type: 'tool_use', id: 'paying', name: 'pay', input: {} }
  if (step === 'call') block(1, call, { type: 'input_json_delta', partial_json: '{}' })
  else block(1, { type: 'text', text: '' }, { type: 'text_delta', text: 'Done' })
  const delta = { stop_reason: step === 'call' ? 'tool_use' : 'end_turn' }
  send('message_delta', { delta, usage: { output_tokens: 1 } })
  send('message_stop', {})
}

function answerAsOpenAi(send: Send, step: Step): void {
  const output = (output_index: number, item: Item & Record<string, unknown>, event: string, delta: string) => {
    send('response.output_item.added', { output_index, item })
    send(`response.${event}.delta`, { item_id: item.id, output_index, summary_index: 0, delta })
    send('response.output_item.done', { output_index, item: { ...item, status: 'completed' } })
  }
  send('response.created', { response: { id: 'r', created_at: 1, model: 'gpt-5' } })
  output(0, { type: 'reasoning', id: `rs_${step}` }, 'reasoning_summary_text', 'Hm')
  const call = { type: 'function_call', id: 'fc_call', call_id: 'paying', name: 'pay', arguments: '{}' }
  if (step === 'call') output(1, call, 'function_call_arguments', '{}')
  else output(1, { type: 'message', id: 'msg_text' }, 'output_text', 'Done')
  send('response.completed', { response: { usage: { input_tokens: 1, output_tokens: 1 } } })
}

export async function startStrictProviders() {
  const server = createServer(async (request, response) => {
    const { messages, input = [] } = (await json(request)) as { messages?: Item[]; input?: Item[] }
    const message = messages ? anthropicObjection(messages) : openAiObjection(input, String(request.headers.aborted))
    if (message) {
      response.writeHead(400).end(JSON.stringify({ type: 'error', error: { type: 'invalid_request_error', message } }))
      return
    }
    const step = (messages ?? input).at(-1)?.content?.at(-1)?.text === 'Pay' ? 'call' : 'text'
    const answer = messages ? answerAsAnthropic : answerAsOpenAi
    const events: string[] = []
    answer((type, event) => events.push(`event: ${type}\ndata: ${JSON.stringify({ type, ...event })}\n\n`), step)
    response.setHeader('content-type', 'text/event-stream').end(events.join(''))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const options = { baseURL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, apiKey: 'none' }
  const models = { Anthropic: createAnthropic(options)('claude-sonnet-4-5'), OpenAI: createOpenAI(options)('gpt-5') }
  return { models, server }
}
