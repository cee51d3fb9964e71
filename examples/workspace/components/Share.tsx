import { local } from 'tidewire/local'
import { useLiveQuery, useMutation } from 'tidewire/react'
import { links, revoke, share } from '@/tidewire.gen'
import { Time } from './Time'

const WEEK_MS = 7 * 24 * 3600 * 1000

export function Share({ conversation }: { conversation: string }) {
  // The server chooses a link's secret, so an optimistic row has none yet.
  const rows = useLiveQuery(links({ conversation })).rows.filter((link) => !local.isPending(link))
  const create = useMutation(share)
  const remove = useMutation(revoke)
  return (
    <>
      <button type="button" popoverTarget="share">
        Share
      </button>
      <div id="share" className="card" popover="auto">
        <h2>Share this conversation</h2>
        <p className="muted">Anyone with a link can read its messages and its note for a week.</p>
        {rows.map(({ id, expiresAt }) => (
          <div key={id} className="row">
            <input aria-label="Link" readOnly value={`${location.origin}/s/${id}`} onFocus={(e) => e.target.select()} />
            <small>
              Expires <Time at={expiresAt} />
            </small>
            <button type="button" className="plain" onClick={() => remove({ id })}>
              Revoke
            </button>
          </div>
        ))}
        <button
          type="button"
          className="primary"
          disabled={!!create.pending}
          onClick={() => create({ conversation, until: new Date(Date.now() + WEEK_MS) })}
        >
          Create link
        </button>
      </div>
    </>
  )
}
