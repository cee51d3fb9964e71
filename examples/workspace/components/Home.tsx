'use client'

import { useRouter } from 'next/navigation'
import { useLiveQuery } from 'tidewire/react'
import { myInvitations } from '@/tidewire.gen'
import { AuthForm, NOT_BLANK } from './AuthForm'
import { authClient } from './client'

export function Home({ name }: { name: string }) {
  const { rows } = useLiveQuery(myInvitations())
  const router = useRouter()

  async function create(field: (name: string) => string) {
    const result = await authClient.organization.create({ name: field('name'), slug: crypto.randomUUID() })
    if (result.data) router.push(`/w/${result.data.id}`)
    return result
  }

  return (
    <main className="page">
      <h1>Welcome, {name}</h1>
      <p className="muted">Open a conversation, or bring your team together in a new workspace.</p>
      {rows.map(({ id, workspace }) => (
        <AuthForm
          key={id}
          className="card row"
          onSubmit={() => authClient.organization.acceptInvitation({ invitationId: id })}
        >
          <span>
            You are invited to <strong>{workspace?.name}</strong>.
          </span>
          <button type="submit" className="primary">
            Join
          </button>
        </AuthForm>
      ))}
      <AuthForm className="card row" onSubmit={create}>
        <input name="name" aria-label="Workspace name" placeholder="Workspace name" maxLength={60} {...NOT_BLANK} />
        <button type="submit">Create workspace</button>
      </AuthForm>
    </main>
  )
}
