import { useLiveQuery } from 'tidewire/react'
import { restoreVersion, saveVersion } from '@/server/versions'
import { versions } from '@/tidewire.gen'
import { AuthForm } from './AuthForm'
import { Time } from './Time'

/** A version is a copy of what the server has, so both actions wait until the note is saved. */
export function Versions({ conversation, saved }: { conversation: string; saved: boolean }) {
  const { rows } = useLiveQuery(versions({ conversation }))
  return (
    <>
      <button type="button" className="plain" popoverTarget="versions">
        Versions
      </button>
      <div id="versions" className="card" popover="auto">
        <h2>Versions of the note</h2>
        <p className="muted">A restore changes the note for everyone, and keeps what it replaces.</p>
        {rows.map(({ id, label, createdAt }) => (
          <AuthForm key={id} className="row" onSubmit={() => restoreVersion(id)}>
            <span>
              {label}
              <small>
                <Time at={createdAt} />
              </small>
            </span>
            <button type="submit" disabled={!saved}>
              Restore
            </button>
          </AuthForm>
        ))}
        <AuthForm onSubmit={() => saveVersion(conversation)}>
          <button type="submit" className="primary" disabled={!saved}>
            Save this version
          </button>
        </AuthForm>
      </div>
    </>
  )
}
