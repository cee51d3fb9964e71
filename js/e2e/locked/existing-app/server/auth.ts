import { eq } from 'drizzle-orm'
import { db, sessions } from './db'

/** Returns the session of a request's cookie, or null. */
export async function getSession(headers: Headers) {
  const id = /\bsession=([\da-f-]{36})/.exec(headers.get('cookie') ?? '')?.[1]
  const [session] = id ? await db.select().from(sessions).where(eq(sessions.id, id)) : []
  return session ?? null
}
