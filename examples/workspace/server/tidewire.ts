import { headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { createBackend } from 'tidewire/server'
import * as Y from 'yjs'
import { conversation, conversationRecord, messages } from '@/tidewire.gen'
import { auth } from './auth'

export const server = { url: process.env.TIDEWIRE_URL, key: process.env.TIDEWIRE_KEY }

export const tw = createBackend({ ...server, secret: process.env.APP_SECRET, yjs: Y })

/** Returns the user of a session cookie. `connect` and `tw.read` both take this shape. */
export async function actorOf(from: Headers) {
  const session = await auth.api.getSession({ headers: from })
  return session && { id: session.user.id, claims: { name: session.user.name, email: session.user.email } }
}

export async function requireActor() {
  return (await actorOf(await headers())) ?? redirect('/sign-in')
}

/** Returns the request's user if they may write in a conversation. Tidewire's rules decide that. */
export async function writerOf(from: Headers, id: string) {
  const actor = await actorOf(from)
  return actor && (await tw.can(conversationRecord(id), 'update', { actor })) ? actor : null
}

/** Reads what a user may see of a conversation. The page then gets only later changes. */
export async function readConversation(id: string, actor: { id: string; claims: object }) {
  const [row, chat] = await Promise.all([
    tw.read(conversation({ id }), { actor }),
    tw.read(messages({ conversation: id }), { actor }),
  ])
  return { conversation: row, messages: chat }
}
