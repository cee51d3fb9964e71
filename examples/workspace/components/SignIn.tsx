'use client'

import { useState } from 'react'
import { AuthForm, NOT_BLANK } from './AuthForm'
import { authClient } from './client'

/** With `isReturning`, the form replaces a page whose session has ended, and leads back to it. */
export function SignIn({ isReturning = false }: { isReturning?: boolean }) {
  const [isNew, setNew] = useState(!isReturning)

  async function enter(field: (name: string) => string) {
    const account = { email: field('email'), password: field('password') }
    const result = await (isNew
      ? authClient.signUp.email({ ...account, name: field('name') })
      : authClient.signIn.email(account))
    if (result.error) return result
    if (isReturning && !isNew) location.reload()
    else location.assign('/')
    return result
  }

  return (
    <main className="sign-in">
      <AuthForm className="card" onSubmit={enter}>
        <h1 className="brand">Workspace</h1>
        <p className="muted">
          {isReturning
            ? 'You are signed out. Sign in to continue.'
            : 'Your team’s conversations, notes and assistant, in one place.'}
        </p>
        {isNew && (
          <label>
            Name <input name="name" autoComplete="name" {...NOT_BLANK} />
          </label>
        )}
        <label>
          Email <input name="email" type="email" autoComplete="email" required />
        </label>
        <label>
          Password <input name="password" type="password" minLength={8} required />
        </label>
        <button type="submit" className="primary">
          {isNew ? 'Create account' : 'Sign in'}
        </button>
        <button type="button" className="plain" onClick={() => setNew(!isNew)}>
          {isNew ? 'I have an account' : 'Create an account'}
        </button>
      </AuthForm>
    </main>
  )
}
