import {
  APICallError,
  convertToModelMessages,
  isStepCount,
  RetryError,
  streamText,
  tool,
  toUIMessageStream,
  type UIMessage,
  UnsupportedFunctionalityError,
} from 'ai'
import { inArray } from 'drizzle-orm'
import { after } from 'next/server'
import { createChatHandler, sqlStorage } from 'tidewire/ai'
import { z } from 'zod'
import { db } from '@/server/db'
import { model } from '@/server/model'
import { addItem } from '@/server/note'
import { users } from '@/server/schema'
import { server, tw, writerOf } from '@/server/tidewire'
import { noteDocument } from '@/tidewire.gen'

/** The tools act as the user who has asked, so the model can do no more than they can. */
const toolsOf = (id: string, user: string) => ({
  addToNote: tool({
    description: "Adds an item to the conversation's shared note",
    inputSchema: z.object({ text: z.string().min(1) }),
    async execute({ text }) {
      await tw.document(noteDocument({ id })).edit((doc) => addItem(doc, text), { as: user })
      return 'Added'
    },
  }),
})

/** All members read this, so it repeats nothing of the provider's own message. */
function explain(error: unknown): string {
  if (RetryError.isInstance(error)) return explain(error.lastError)
  if (UnsupportedFunctionalityError.isInstance(error)) return 'The assistant cannot read this kind of file.'
  if (APICallError.isInstance(error) && error.statusCode === 429) return 'The assistant is busy. Try again in a moment.'
  return 'Something went wrong.'
}

export const POST = createChatHandler<UIMessage>({
  server,
  storage: sqlStorage({
    table: 'messages',
    fileTable: 'files',
    newest: 200,
    query: (text, values) => db.$client.query(text, values),
  }),
  authorize: async (request, chat) => (await writerOf(request.headers, chat))?.id,
  waitUntil: after,
  maxHistoryLength: 300_000,
  async reply({ messages, authorOf, guardTools, request, signal, chat, user }) {
    const authors = await db.query.users.findMany({ where: inArray(users.id, messages.map(authorOf)) })
    for (const message of messages.filter(({ role }) => role === 'user'))
      message.parts.unshift({ type: 'text', text: `${authors.find(({ id }) => id === authorOf(message))?.name}:` })
    const { stream } = streamText({
      model,
      prompt: await convertToModelMessages(messages),
      tools: guardTools(toolsOf(chat, user), () => writerOf(request.headers, chat)),
      toolApproval: { addToNote: 'user-approval' },
      stopWhen: isStepCount(5),
      abortSignal: signal,
    })
    return toUIMessageStream({ stream, onError: explain })
  },
})

/** The same handler serves the attachments. */
export const GET = POST
