import { db, sessions } from '@/server/db'

/** Signs in whoever the path names, in place of a real login. */
export async function GET(_: Request, { params }: { params: Promise<{ user: string }> }) {
  const { user } = await params
  const [session] = await db.insert(sessions).values({ userId: user }).returning()
  const headers = { location: '/', 'set-cookie': `session=${session?.id}; Path=/; HttpOnly; SameSite=Lax` }
  return new Response(null, { status: 303, headers })
}
