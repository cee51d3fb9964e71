import { useConnection, useOutbox } from 'tidewire/react'
import { useDraft } from './draft'

export function SyncStatus() {
  const { status } = useConnection()
  const { pending, failed } = useOutbox()
  const unsaved = pending.length + (useDraft() ? 1 : 0)
  return (
    <footer aria-live="polite">
      {status === 'connected' ? 'Connected' : 'Offline'} · {unsaved ? `${unsaved} unsaved` : 'nothing to save'}
      {failed.map(({ key, error, retry, discard }) => (
        <p key={key} className="controls">
          A change was rejected: {error.message}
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
