import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { createAnthropic } from '@ai-sdk/anthropic'

interface Block {
  readonly type: string
  readonly text?: string
  readonly id?: string
  readonly tool_use_id?: string
}
type Prompt = readonly { readonly role: string; readonly content: readonly Block[] }[]

/**
 * The real provider package, with a server that follows a script. The question "call a b" makes it
 * call the tool a, then b, and then answer. Like the real one, it rejects a call without a result.
 */
export async function startProvider() {
  const prompts: Prompt[] = []
  const server = createServer(async (request, response) => {
    const { messages } = (await json(request)) as { messages: Prompt }
    prompts.push(messages)
    const blocks = messages.flatMap(({ role, content }) => content.map((block) => ({ ...block, role })))
    if (blocks.some(({ type, id }) => type === 'tool_use' && !blocks.some((other) => other.tool_use_id === id))) {
      response.writeHead(400).end('{"type":"error","error":{"type":"invalid_request_error","message":"no result"}}')
      return
    }
    const asked = blocks.map(({ role, type }) => role === 'user' && type === 'text').lastIndexOf(true)
    const question = blocks[asked]?.text ?? ''
    const step = blocks.slice(asked).filter(({ type }) => type === 'tool_use').length
    const tool = question.startsWith('call ') ? question.split(' ')[step + 1] : undefined
    const send = (type: string, event: object) =>
      response.write(`event: ${type}\ndata: ${JSON.stringify({ type, ...event })}\n\n`)
    const sendBlock = (index: number, block: object, deltas: object[]) => {
      send('content_block_start', { index, content_block: block })
      for (const delta of deltas) send('content_block_delta', { index, delta })
      send('content_block_stop', { index })
    }
    response.setHeader('content-type', 'text/event-stream')
    send('message_start', { message: { id: 'm', role: 'assistant', content: [], usage: { input_tokens: 1 } } })
    const words = `Request ${prompts.length} has ${blocks.length} blocks.`.split(/(?= )/)
    sendBlock(
      0,
      { type: 'text', text: '' },
      words.map((text) => ({ type: 'text_delta', text })),
    )
    const input = ['{"city":', '"Os', 'lo"}'].map((partial_json) => ({ type: 'input_json_delta', partial_json }))
    if (tool) sendBlock(1, { type: 'tool_use', id: `call_${prompts.length}`, name: tool, input: {} }, input)
    send('message_delta', { delta: { stop_reason: tool ? 'tool_use' : 'end_turn' }, usage: { output_tokens: 1 } })
    send('message_stop', {})
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const baseURL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { model: createAnthropic({ baseURL, apiKey: 'none' })('claude-sonnet-4-5'), prompts, server }
}
