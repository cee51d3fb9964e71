import { type CSSProperties, type KeyboardEvent, useEffect } from 'react'
import {
  fieldOf,
  finishEditing,
  isEditing,
  saveDraft,
  setDraft,
  startEditing,
  type TextColumn,
  useDrafts,
} from './draft'
import type { IssueRow, UserRecord } from './tidewire.gen'

export const PRIORITIES = ['Low', 'Normal', 'High', 'Urgent']

export const tint = (hue: number) => ({ '--hue': hue }) as CSSProperties

export const date = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' })

export function Avatar({ user }: { user: UserRecord | null }) {
  const name = user?.name ?? 'Unassigned'
  return (
    <span
      className={user ? 'avatar tint' : 'avatar'}
      style={tint(name.charCodeAt(0) * 67)}
      role="img"
      aria-label={name}
      title={name}
    >
      {user?.name[0]}
    </span>
  )
}

interface CreateProps {
  readonly label: string
  /** The page that the field belongs to, as the hash of a URL. Each has a draft of its own. */
  readonly page: string
  readonly onCreate: (text: string) => void
}

/** A field that creates something on Enter. */
export function Create({ label, page, onCreate }: CreateProps) {
  const field = `${label} ${page}`
  const text = useDrafts().get(field)?.text ?? ''
  return (
    <form
      className="create"
      onSubmit={(event) => {
        event.preventDefault()
        if (text.trim()) onCreate(text.trim())
        setDraft(field, null)
      }}
    >
      <input
        aria-label={label}
        placeholder={`+ ${label}`}
        value={text}
        onChange={({ target }) => setDraft(field, target.value ? { label, page, text: target.value } : null)}
      />
    </form>
  )
}

/** Text that follows the server until the user types, and is saved when the user leaves it. */
export function Editable({ label, row, column }: { label: string; row: IssueRow; column: TextColumn }) {
  const field = fieldOf(row.id, column)
  const draft = useDrafts().get(field)
  const isOneLine = column === 'title'
  // React reports no blur when it removes the field, as when the user goes back.
  useEffect(() => finishEditing, [])

  function change(typed: string) {
    const text = isOneLine ? typed.replaceAll('\n', ' ') : typed
    const base = draft?.base ?? { id: row.id, column, text: row[column] }
    startEditing(field)
    setDraft(field, { label, page: `#/${row.project_id}/${row.id}`, text, base })
  }

  function leaveOnEnter(event: KeyboardEvent<HTMLElement>) {
    if (event.key !== 'Enter' || event.nativeEvent.isComposing) return
    event.preventDefault()
    event.currentTarget.blur()
  }

  return (
    <>
      <textarea
        name={label}
        aria-label={label}
        placeholder={label}
        value={draft?.text ?? row[column]}
        onChange={({ target }) => change(target.value)}
        onKeyDown={isOneLine ? leaveOnEnter : undefined}
        onBlur={finishEditing}
      />
      {draft && !isEditing(field) && (
        <p className="controls">
          <small>This was typed in another tab, and is not saved yet.</small>
          <button type="button" onClick={() => saveDraft(field)}>
            Save
          </button>
        </p>
      )}
    </>
  )
}
