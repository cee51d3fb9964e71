import { type CSSProperties, useEffect, useState } from 'react'
import { type Draft, saveDraft, setDraft, useDraft } from './draft'
import type { UserRecord } from './tidewire.gen'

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

/** A field that creates something on Enter. */
export function Create({ label, onCreate }: { label: string; onCreate: (text: string) => void }) {
  const [text, setText] = useState('')
  return (
    <form
      className="create"
      onSubmit={(event) => {
        event.preventDefault()
        if (text.trim()) onCreate(text.trim())
        setText('')
      }}
    >
      <input
        aria-label={label}
        placeholder={`+ ${label}`}
        value={text}
        onChange={({ target }) => setText(target.value)}
      />
    </form>
  )
}

type EditableProps = Omit<Draft, 'text'> & { label: string }

/** Text that follows the server until the user types, and is saved when the user leaves it. */
export function Editable({ label, row, column }: EditableProps) {
  const draft = useDraft()
  const own = draft?.row.id === row.id && draft.column === column ? draft : undefined
  // React reports no blur when it removes the field, as when the user goes back.
  useEffect(() => saveDraft, [])
  const { id, title, body } = own?.row ?? row
  return (
    <textarea
      name={label}
      aria-label={label}
      placeholder={label}
      value={own?.text ?? row[column]}
      onChange={({ target }) => setDraft({ row: { id, title, body }, column, text: target.value })}
      onBlur={saveDraft}
    />
  )
}
