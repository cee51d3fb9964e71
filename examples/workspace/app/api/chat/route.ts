import { convertToModelMessages, isStepCount, streamText, tool, toUIMessageStream, type UIMessage } from 'ai'
import { and, desc, eq, inArray } from 'drizzle-orm'
import { after } from 'next/server'
import { type ChatStorage, createChatHandler } from 'tidewire/ai'
import { z } from 'zod'
import { db } from '@/server/db'
import { model } from '@/server/model'
import { addItem } from '@/server/note'
import { messages as table, users } from '@/server/schema'
import { server, tw, writerOf } from '@/server/tidewire'
import { noteDocument } from '@/tidewire.gen'

const storage: ChatStorage = {
  load: (chat) => db.select().from(table).where(eq(table.chat, chat)).orderBy(desc(table.createdAt)).limit(200),
  insert: async (row) => (await db.insert(table).values(row).onConflictDoNothing()).rowCount === 1,
  async update(row, version) {
    const unchanged = and(eq(table.id, row.id), eq(table.version, version))
    return (await db.update(table).set(row).where(unchanged)).rowCount === 1
  },
  remove: (ids) => db.delete(table).where(inArray(table.id, ids)),
}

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
  storage,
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
