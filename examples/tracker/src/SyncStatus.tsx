import { useConnection, useLiveQuery, useOutbox } from 'tidewire/react'
import { useDraft } from './draft'
import { issue } from './tidewire.gen'

function IssueName({ id, title }: { id: string; title: string | undefined }) {
  const { rows } = useLiveQuery(issue({ id }))
  return <> to “{rows[0]?.title ?? title ?? id}”</>
}

/** Names the issue that a write concerns, if there is one. */
function Subject({ name, input }: { name: string; input: unknown }) {
  const fields = input as Partial<Record<'id' | 'issue' | 'issue_id' | 'title', string>>
  const id = name === 'createIssue' || name === 'editIssue' ? fields.id : (fields.issue ?? fields.issue_id)
  return id ? <IssueName id={id} title={fields.title} /> : null
}

export function SyncStatus() {
  const { status } = useConnection()
  const { pending, failed } = useOutbox()
  const unsaved = pending.length + (useDraft() ? 1 : 0)
  return (
    <footer aria-live="polite">
      {status === 'connected' ? 'Connected' : 'Offline'} · {unsaved ? `${unsaved} unsaved` : 'nothing to save'}
      {failed.map(({ key, name, input, error, retry, discard }) => (
        <p key={key} className="controls">
          <span>
            A change
            <Subject name={name} input={input} /> was rejected: {error.message}
          </span>
          <button type="button" onClick={() => retry()}>
            Try again
          </button>
          <button type="button" onClick={discard}>
            Discard
          </button>
        </p>
      ))}
    </footer>
  )
}
