'use client'

import { useLiveQuery } from 'tidewire/react'
import { invited, type PeopleRow, people } from '@/tidewire.gen'
import { AuthForm } from './AuthForm'
import { Avatar } from './Avatar'
import { authClient } from './client'
import { Gone } from './Gone'
import { useIsOutside } from './membership'
import { Time } from './Time'

function lastSeen({ visit }: PeopleRow) {
  if (!visit) return ''
  if (visit.online) return 'Online'
  return (
    <>
      Last seen <Time at={visit.at} />
    </>
  )
}

/** Better Auth changes the memberships. This page only shows its tables. */
export function People({ workspace, me }: { workspace: string; me: string }) {
  const { rows, status } = useLiveQuery(people({ workspace }))
  const invitations = useLiveQuery(invited({ workspace }))
  const isOutside = useIsOutside(workspace)
  // Until the server answers, the rows may be remembered from before a removal.
  if (isOutside && status !== 'live') return <Gone />
  if (status === 'loading') return <main className="page" />
  if (rows.length === 0) return <Gone />

  const isOwner = rows.some((member) => member.userId === me && member.role === 'owner')
  const invite = (email: string) =>
    authClient.organization.inviteMember({ organizationId: workspace, email, role: 'member' })
  const remove = (id: string) =>
    authClient.organization.removeMember({ organizationId: workspace, memberIdOrEmail: id })
  return (
    <main className="page">
      <h1>People</h1>
      <p className="muted">Members share all conversations and notes of this workspace.</p>
      <ul className="card people">
        {rows.map((member) => (
          <li key={member.id}>
            <Avatar name={member.user?.name ?? ''} />
            <span>
              <strong>{member.user?.name}</strong>
              <small>{member.user?.email}</small>
            </span>
            <small data-online={member.visit?.online}>{lastSeen(member)}</small>
            {member.role === 'owner' && <small className="badge">Owner</small>}
            {member.role !== 'owner' && isOwner && (
              <AuthForm onSubmit={() => remove(member.id)}>
                <button type="submit">Remove</button>
              </AuthForm>
            )}
          </li>
        ))}
        {invitations.rows.map(({ id, email }) => (
          <li key={id}>
            <span className="muted">{email}</span>
            <small className="badge">Invited</small>
          </li>
        ))}
      </ul>
      {isOwner && (
        <AuthForm className="card row" onSubmit={(field) => invite(field('email'))}>
          <input name="email" type="email" aria-label="Email" placeholder="Email of a colleague" required />
          <button type="submit" className="primary">
            Invite
          </button>
        </AuthForm>
      )}
    </main>
  )
}
