'use server'

import { eq } from 'drizzle-orm'
import { headers } from 'next/headers'
import * as Y from 'yjs'
import { noteDocument } from '@/tidewire.gen'
import { db } from './db'
import { noteVersions } from './schema'
import { tw, writerOf } from './tidewire'

const GONE = { error: { message: 'You can no longer edit this note.' } }

const noteOf = (id: string) => tw.document(noteDocument({ id }))

async function keep(conversationId: string, label: string): Promise<void> {
  const data = Y.encodeStateAsUpdate(await noteOf(conversationId).read())
  await db.insert(noteVersions).values({ conversationId, label, data })
}

export async function saveVersion(conversation: string) {
  const actor = await writerOf(await headers(), conversation)
  if (!actor) return GONE
  await keep(conversation, `Saved by ${actor.claims.name}`)
  return { error: null }
}

/** Restores a version, after keeping what it replaces. Open editors merge it like any edit. */
export async function restoreVersion(id: number) {
  const version = await db.query.noteVersions.findFirst({ where: eq(noteVersions.id, id) })
  const actor = version && (await writerOf(await headers(), version.conversationId))
  if (!actor) return GONE
  await keep(version.conversationId, `Before ${actor.claims.name}’s restore`)
  await noteOf(version.conversationId).restore(version.data, { as: actor })
  return { error: null }
}
