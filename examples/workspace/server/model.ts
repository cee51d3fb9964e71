import { APICallError, type LanguageModel, simulateReadableStream } from 'ai'

type Model = Extract<LanguageModel, { specificationVersion: 'v4' }>
type Prompt = Parameters<Model['doStream']>[0]['prompt']

const WORD_MS = 120
const USAGE = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
}

let hasJustFailed = false

/** Fails as a rate limit does, on every other call, so that a retry succeeds. */
function failOnce(): { text: string } {
  hasJustFailed = !hasJustFailed
  if (!hasJustFailed) return { text: 'This time it has worked.' }
  throw new APICallError({ message: 'Rate limit', url: '', requestBodyValues: {}, statusCode: 429, isRetryable: false })
}

/** Returns what the stand-in says, and the item that it wants to add to the note. */
function answer(prompt: Prompt): { text: string; item?: string } {
  const part = prompt.at(-1)?.content.at(-1)
  if (typeof part === 'object' && part.type === 'tool-result')
    return { text: part.output.type === 'text' ? 'Done. It is in the note.' : 'I have left the note as it is.' }
  const question = typeof part === 'object' && part.type === 'text' ? part.text : ''
  if (/^fail once/i.test(question)) return failOnce()
  const item = /^add (.+) to the note/i.exec(question)?.[1]
  if (item) return { text: 'I can do that, if you agree.', item }
  return {
    text: `You asked: “${question}”

I am a stand-in for a language model, so I cannot answer that. Reload the page, and this reply continues where it was. Other members read along, and any of them can stop me.

To see a tool that needs your approval, ask me: “Add Book a room to the note”. Set MODEL to use a real model instead.`,
  }
}

const standIn: Model = {
  specificationVersion: 'v4',
  provider: 'workspace',
  modelId: 'stand-in',
  supportedUrls: {},
  doGenerate: () => Promise.reject(new Error('The stand-in only streams.')),
  async doStream({ prompt }) {
    const { text, item } = answer(prompt)
    const call = { toolCallId: crypto.randomUUID(), toolName: 'addToNote', input: JSON.stringify({ text: item }) }
    const chunks = [
      { type: 'text-start', id: '0' },
      ...text.split(/(?= )/).map((delta) => ({ type: 'text-delta', id: '0', delta }) as const),
      { type: 'text-end', id: '0' },
      ...(item ? [{ type: 'tool-call', ...call } as const] : []),
      { type: 'finish', finishReason: { unified: item ? 'tool-calls' : 'stop', raw: undefined }, usage: USAGE },
    ] as const
    return { stream: simulateReadableStream({ chunks: [...chunks], chunkDelayInMs: WORD_MS }) }
  },
}

/** MODEL names a model of the AI SDK's gateway. */
export const model: LanguageModel = process.env.MODEL || standIn
