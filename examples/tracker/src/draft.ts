// Typed text that is not in the outbox yet. Each field has one draft in localStorage, so the draft
// outlives the page, and all tabs of an account show and continue the same text.
import { useSyncExternalStore } from 'react'
import { basedOn } from 'tidewire'
import { client, me } from './session'
import { editIssue } from './writes'

export type TextColumn = 'title' | 'body'

export interface Draft {
  /** The label of the field. */
  readonly label: string
  /** The page that has the field, as the hash of a URL. */
  readonly page: string
  readonly text: string
  /** For an issue's title or description: what that was when the user began to type. */
  readonly base?: { readonly id: string; readonly column: TextColumn; readonly text: string }
}

const PREFIX = `draft of ${me}: `
/** This key of sessionStorage names the field that is being edited in this tab. */
const EDITING = `editing as ${me}`

const listeners = new Set<() => void>()
let drafts = readDrafts()

function readDrafts(): ReadonlyMap<string, Draft> {
  const stored = Object.entries(localStorage).filter(([key]) => key.startsWith(PREFIX))
  return new Map(stored.sort().map(([key, json]) => [key.slice(PREFIX.length), JSON.parse(json)]))
}

function refresh(): void {
  drafts = readDrafts()
  for (const listener of listeners) listener()
}

addEventListener('storage', refresh)

function subscribe(listener: () => void) {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

/** Returns the account's drafts by the names of their fields. */
export const useDrafts = () => useSyncExternalStore(subscribe, () => drafts)

export function setDraft(field: string, draft: Draft | null): void {
  if (draft) localStorage.setItem(PREFIX + field, JSON.stringify(draft))
  else localStorage.removeItem(PREFIX + field)
  refresh()
}

/** Returns the name of the field for an issue's title or description. */
export const fieldOf = (issue: string, column: TextColumn) => `${column} ${issue}`

/** Moves an edit to the outbox. If a colleague has changed the text since, it is a conflict. */
export function saveDraft(field: string): void {
  const draft = drafts.get(field)
  if (!draft?.base) return
  const { id, column, text: before } = draft.base
  const text = column === 'title' ? draft.text.trim() : draft.text
  const isValid = text !== '' || column === 'body'
  if (isValid && text !== before) {
    client.mutate(basedOn({ id, [column]: before }, editIssue({ id, [column]: text })))
  }
  setDraft(field, null)
}

export const isEditing = (field: string) => sessionStorage.getItem(EDITING) === field

export const startEditing = (field: string) => sessionStorage.setItem(EDITING, field)

/** Saves what was typed in this tab, also before a reload. Another tab's draft may be half done. */
export function finishEditing(): void {
  const field = sessionStorage.getItem(EDITING)
  sessionStorage.removeItem(EDITING)
  if (field) saveDraft(field)
}
