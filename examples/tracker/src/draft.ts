import { useSyncExternalStore } from 'react'
import { basedOn } from 'tidewire'
import { client, me } from './session'
import { editIssue, type IssueRow } from './tidewire.gen'

/** The text in the field that has the cursor. It is stored, so that it outlives the page. */
export interface Draft {
  /** The issue as it was when the user began to type. */
  readonly row: Pick<IssueRow, 'id' | 'title' | 'body'>
  readonly column: 'title' | 'body'
  readonly text: string
}

const KEY = `draft of ${me}`
const listeners = new Set<() => void>()
let draft: Draft | null = JSON.parse(localStorage.getItem(KEY) ?? 'null')

function subscribe(listener: () => void) {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

export const useDraft = () => useSyncExternalStore(subscribe, () => draft)

export function setDraft(next: Draft | null): void {
  draft = next
  if (next) localStorage.setItem(KEY, JSON.stringify(next))
  else localStorage.removeItem(KEY)
  for (const listener of listeners) listener()
}

/** Moves the draft to the outbox. If a colleague has changed the text since, it is a conflict. */
export function saveDraft(): void {
  if (!draft) return
  const { row, column } = draft
  const text = draft.text.trim()
  const isValid = text !== '' || column === 'body'
  if (isValid && text !== row[column]) {
    client.mutate(basedOn(row, editIssue({ id: row.id, [column]: text })))
  }
  setDraft(null)
}
