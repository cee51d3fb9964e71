import { convertToModelMessages, isStepCount, streamText, tool, toUIMessageStream, type UIMessage } from 'ai'
import { and, eq, inArray } from 'drizzle-orm'
import { after } from 'next/server'
import { type ChatStorage, createChatHandler } from 'tidewire/ai'
import { z } from 'zod'
import { db } from '@/server/db'
import { model } from '@/server/model'
import { addItem } from '@/server/note'
import { turns } from '@/server/schema'
import { server, tw, writerOf } from '@/server/tidewire'
import * as queries from '@/tidewire.gen'

const storage: ChatStorage = {
  load: (chat) => db.select().from(turns).where(eq(turns.chat, chat)),
  insert: async (row) => (await db.insert(turns).values(row).onConflictDoNothing()).rowCount === 1,
  async update(row, version) {
    const unchanged = and(eq(turns.id, row.id), eq(turns.version, version))
    return (await db.update(turns).set(row).where(unchanged)).rowCount === 1
  },
  remove: (ids) => db.delete(turns).where(inArray(turns.id, ids)),
}

/** The tools act as the user who has asked, so the model can do no more than they can. */
const toolsOf = (id: string, user: string) => ({
  addToNote: tool({
    description: "Adds an item to the conversation's shared note",
    inputSchema: z.object({ text: z.string().min(1) }),
    async execute({ text }) {
      await tw.document(queries.noteDocument({ id })).edit((doc) => addItem(doc, text), { as: user })
      return 'Added'
    },
  }),
})

export const POST = createChatHandler<UIMessage>({
  server,
  storage,
  authorize: async (request, chat) => (await writerOf(request.headers, chat))?.id,
  waitUntil: after,
  async reply({ messages, signal, chat, user }) {
    const { rows } = await tw.read(queries.messages({ conversation: chat }), { actor: { id: user } })
    const written = rows.map((row) => `${row.user?.name}: ${row.body}`).reverse()
    const { stream } = streamText({
      model,
      prompt: [
        { role: 'user', content: `You assist a team. Its latest messages are:\n${written.join('\n')}` },
        ...(await convertToModelMessages(messages)),
      ],
      tools: toolsOf(chat, user),
      toolApproval: { addToNote: 'user-approval' },
      stopWhen: isStepCount(5),
      abortSignal: signal,
    })
    return toUIMessageStream({ stream })
  },
})
