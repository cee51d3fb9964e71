import { prisma } from '@/server/db'

/** Signs in whoever the path names, in place of a real login. */
export async function GET(_: Request, { params }: { params: Promise<{ user: string }> }) {
  const session = await prisma.session.create({ data: { userId: (await params).user } })
  const headers = { location: '/', 'set-cookie': `session=${session.id}; Path=/; HttpOnly; SameSite=Lax` }
  return new Response(null, { status: 303, headers })
}
