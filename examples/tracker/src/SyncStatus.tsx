import { useEffect } from 'react'
import { useConnection, useOutbox } from 'tidewire/react'
import { setDraft, useDrafts } from './draft'
import { Rejected } from './Rejected'
import { isHarmless } from './writes'

/** Leads back to each draft. One whose field is gone can still be copied from here. */
function Drafts() {
  const drafts = useDrafts()
  if (drafts.size === 0) return null
  return (
    <details>
      <summary>{drafts.size === 1 ? '1 draft' : `${drafts.size} drafts`}</summary>
      {[...drafts].map(([field, { label, page, text }]) => (
        <div key={field} className="controls">
          <a href={page}>{label}</a>
          <blockquote>{text}</blockquote>
          <button type="button" onClick={() => setDraft(field, null)}>
            Discard
          </button>
        </div>
      ))}
    </details>
  )
}

export function SyncStatus() {
  const { status } = useConnection()
  const { pending, failed } = useOutbox()
  useEffect(() => {
    for (const write of failed.filter(isHarmless)) write.discard()
  }, [failed])
  const rejected = failed.filter((write) => !isHarmless(write))
  const unsaved = pending.length + rejected.length + useDrafts().size
  return (
    <footer>
      <span aria-live="polite">
        {status === 'connected' ? 'Connected' : 'Offline'} · {unsaved ? `${unsaved} unsaved` : 'nothing to save'}
      </span>
      <Drafts />
      {rejected.map((write) => (
        <Rejected key={write.key} write={write} />
      ))}
    </footer>
  )
}
