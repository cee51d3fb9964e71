import { headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { createBackend } from 'tidewire/server'
import { auth } from './auth'

export const tw = createBackend({
  url: process.env.TIDEWIRE_URL,
  key: process.env.TIDEWIRE_KEY,
  secret: process.env.APP_SECRET,
})

/** Returns the user of a session cookie. `connect` and `tw.read` both take this shape. */
export async function actorOf(from: Headers) {
  const session = await auth.api.getSession({ headers: from })
  return session && { id: session.user.id, claims: { name: session.user.name, email: session.user.email } }
}

export async function requireActor() {
  return (await actorOf(await headers())) ?? redirect('/sign-in')
}
