'use server'

import { desc, eq } from 'drizzle-orm'
import { headers } from 'next/headers'
import { after } from 'next/server'
import type { StreamWriter } from 'tidewire/server'
import * as queries from '@/tidewire.gen'
import { db } from './db'
import { replyTo, type Turn } from './model'
import { messages } from './schema'
import { actorOf, tw } from './tidewire'

export interface Question {
  readonly id: string
  readonly conversation: string
  readonly body: string
}

const CONTEXT_MESSAGES = 40

/** Stores a question and starts the assistant's reply. It returns why it would not, if so. */
export async function askAssistant({ id, conversation, body }: Question): Promise<{ error?: string }> {
  const actor = await actorOf(await headers())
  if (!actor) return { error: 'Sign in again to ask the assistant.' }
  // Reading as the user applies the membership rule, so it need not be repeated here.
  const { rows } = await tw.read(queries.conversation({ id: conversation }), { actor })
  if (rows.length === 0) return { error: 'You are no longer a member of this workspace.' }

  const replyId = crypto.randomUUID()
  await db.transaction(async (tx) => {
    const question = { id, conversationId: conversation, authorId: actor.id, body }
    const inserted = await tx.insert(messages).values(question).onConflictDoNothing().returning()
    // The client retries after a lost response. The question's id makes that harmless.
    if (inserted.length === 0) return
    const out = await tw.createStream<string>(`reply.${conversation}.${replyId}`, { lease: true })
    await tx.insert(messages).values({ id: replyId, conversationId: conversation, body: '', stream: out.name })
    after(() => writeReply(out, conversation, replyId))
  })
  return {}
}

async function turnsOf(conversation: string): Promise<Turn[]> {
  const latest = await db.query.messages.findMany({
    where: eq(messages.conversationId, conversation),
    orderBy: desc(messages.number),
    limit: CONTEXT_MESSAGES,
  })
  const written = latest.filter(({ body }) => body !== '').reverse()
  return written.map(({ authorId, body }) => ({ role: authorId ? 'user' : 'assistant', content: body }))
}

/** Streams a reply, and then saves it in its row, because the stream expires. */
async function writeReply(out: StreamWriter<string>, conversation: string, id: string): Promise<void> {
  await out.pipe(replyTo(await turnsOf(conversation), out.signal))
  const { values } = await tw.readStream<string>(out.name)
  await db
    .update(messages)
    .set({ body: values.join(''), stream: null })
    .where(eq(messages.id, id))
}
