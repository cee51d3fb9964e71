import { convertToModelMessages, isStepCount, streamText, tool, toUIMessageStream, type UIMessage } from 'ai'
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

export const POST = createChatHandler<UIMessage>({
  server,
  storage: sqlStorage({ table: 'messages', newest: 200, query: (text, values) => db.$client.query(text, values) }),
  authorize: async (request, chat) => (await writerOf(request.headers, chat))?.id,
  waitUntil: after,
  async reply({ messages, authorOf, signal, chat, user }) {
    const authors = await db.query.users.findMany({ where: inArray(users.id, messages.map(authorOf)) })
    for (const message of messages.filter(({ role }) => role === 'user'))
      message.parts.unshift({ type: 'text', text: `${authors.find(({ id }) => id === authorOf(message))?.name}:` })
    const { stream } = streamText({
      model,
      prompt: await convertToModelMessages(messages),
      tools: toolsOf(chat, user),
      toolApproval: { addToNote: 'user-approval' },
      stopWhen: isStepCount(5),
      abortSignal: signal,
    })
    return toUIMessageStream({ stream })
  },
})
