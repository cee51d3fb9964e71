import { local } from 'tidewire/local'
import { useLiveQuery, useMutation } from 'tidewire/react'
import { links, membership, revoke, share } from '@/tidewire.gen'
import { Time } from './Time'

const WEEK_MS = 7 * 24 * 3600 * 1000

export function Share({ conversation, workspace }: { conversation: string; workspace: string }) {
  const [member] = useLiveQuery(membership({ workspace })).rows
  // The server chooses a link's secret, so the optimistic row of the user's own link has none yet.
  const rows = useLiveQuery(links({ conversation })).rows.filter(
    (link) => link.own?.secret || link.memberId !== member?.id,
  )
  const create = useMutation(share)
  const remove = useMutation(revoke)
  return (
    <>
      <button type="button" popoverTarget="share">
        Share
      </button>
      <div id="share" className="card" popover="auto">
        <h2>Share this conversation</h2>
        <p className="muted">
          Anyone with a link can read its messages and its note for a week, or until the link’s creator is removed.
        </p>
        {rows.map(({ id, expiresAt, own }) => (
          <div key={id} className="row">
            {own ? (
              <input
                aria-label="Link"
                readOnly
                value={`${location.origin}/s/${own.secret}`}
                onFocus={(e) => e.target.select()}
              />
            ) : (
              <span>A colleague’s link</span>
            )}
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
          disabled={!member || create.pending}
          onClick={() =>
            create({ id: local.id(), conversation, member: member.id, until: new Date(Date.now() + WEEK_MS) })
          }
        >
          Create link
        </button>
      </div>
    </>
  )
}
