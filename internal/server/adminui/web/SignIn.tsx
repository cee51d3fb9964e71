import { useEffect, useState } from 'react'
import { ApiError, call, describe, KEY_ITEM } from './api.js'
import { Alert } from './parts.js'
import type { Key } from './types.js'

async function signIn(secret: string): Promise<Key> {
  const key = await call<Key>('key', { headers: { Authorization: `Bearer ${secret}` } })
  if (key.role === 'backend') throw new ApiError(403, 'This key has the backend role, which cannot use the console.')
  sessionStorage.setItem(KEY_ITEM, secret)
  return key
}

export const LINK = '#link='

/** Exchanges the token of a `tidewire console` link for a session. */
async function redeemLink(): Promise<Key> {
  const headers = { Authorization: `Bearer ${location.hash.slice(LINK.length)}` }
  history.replaceState(null, '', '#/overview')
  return signIn((await call<{ token: string }>('console/session', { method: 'POST', headers })).token)
}

/** Tries the key of this tab, then the one that `tidewire dev` gives to local pages. */
async function resume(): Promise<Key | undefined> {
  const stored = sessionStorage.getItem(KEY_ITEM)
  const key = stored && (await signIn(stored).catch(() => undefined))
  if (key) return key
  const development = await fetch(`../dev.json${location.search}`)
  return development.ok ? signIn((await development.json()).key) : undefined
}

export function SignIn({ done, resumes }: { done(key: Key): void; resumes: boolean }) {
  const [resuming, setResuming] = useState(resumes)
  const [error, setError] = useState('')
  useEffect(() => {
    if (!resumes) return
    const attempt = location.hash.startsWith(LINK) ? redeemLink() : resume().catch(() => undefined)
    void attempt.catch((e) => setError(describe(e))).then((key) => (key ? done(key) : setResuming(false)))
  }, [done, resumes])
  if (resuming) return null
  return (
    <main className="sign-in">
      <form
        className="card"
        onSubmit={(event) => {
          event.preventDefault()
          signIn(String(new FormData(event.currentTarget).get('key')).trim()).then(done, (e) => setError(describe(e)))
        }}
      >
        <h1>Tidewire console</h1>
        <p className="muted">
          Enter one of the <code>backend_keys</code> with the role view, read or admin. It is kept in this tab only. Or
          run <code>tidewire console</code> for a one-time link.
        </p>
        <label>
          API key
          <input name="key" type="password" autoComplete="current-password" required />
        </label>
        <Alert text={error} />
        <button type="submit" className="primary">
          Sign in
        </button>
      </form>
    </main>
  )
}
