// The server empties the open queries of a removed member. But the router and the client remember
// closed pages, and the device has copies of notes. This module follows `workspaces` for those.
import { useEffect } from 'react'
import type { InitialRows } from 'tidewire'
import { useLiveQuery } from 'tidewire/react'
import { discardDocument, saveDocuments } from 'tidewire/yjs'
import { conversation, noteDocument, workspaces } from '@/tidewire.gen'
import type { User } from './client'

/** Whether the page has learned that the user is no member of a workspace. This works offline. */
export function useIsOutside(workspace: string | undefined): boolean {
  const { rows, status } = useLiveQuery(workspace && workspaces())
  return !!workspace && status !== 'loading' && !rows.some(({ id }) => id === workspace)
}

/** Returns a conversation, unless the row is only remembered from a workspace that was lost. */
export function useConversation(id: string | undefined, me: User, initial?: InitialRows) {
  const { rows, status } = useLiveQuery(id && conversation({ id }), { initial })
  const row = rows.at(0)
  const isOutside = useIsOutside(me.isGuest ? undefined : row?.organizationId)
  return isOutside && status !== 'live' ? undefined : row
}

/** In localStorage, this prefix and a note's name are the key of the note's workspace. */
const notesOf = (me: User) => `workspace of note ${me.id} `

/** Records that the device has a copy of a conversation's note. */
export function useRecordNote(me: User, conversation: string, workspace: string): void {
  const key = me.isGuest ? undefined : notesOf(me) + noteDocument({ id: conversation })
  useEffect(() => {
    if (key) localStorage.setItem(key, workspace)
  }, [key, workspace])
}

async function discardNotesOutside(workspaces: readonly string[], prefix: string): Promise<void> {
  const lost = Object.entries(localStorage)
    .filter(([key, workspace]) => key.startsWith(prefix) && !workspaces.includes(workspace))
    .map(([key]) => key.slice(prefix.length))
  if (lost.length === 0) return
  // A copy with unsaved edits stays, so that they are sent if the user joins again.
  const unsaved = await saveDocuments({ timeoutMs: 0 })
  for (const note of lost.filter((note) => !unsaved.includes(note))) {
    await discardDocument(note)
    localStorage.removeItem(prefix + note)
  }
}

/** Deletes the notes of lost workspaces from the device, also after a removal with no page open. */
export function useDiscardLostNotes(me: User): void {
  const { rows, status } = useLiveQuery(workspaces())
  const prefix = notesOf(me)
  useEffect(() => {
    const ids = rows.map(({ id }) => id)
    if (status === 'live') void discardNotesOutside(ids, prefix)
  }, [rows, status, prefix])
}
