import { cookies } from 'next/headers'
import { prisma } from './db'

/** Reports whether the user of the request's cookie is in a team. */
export async function isMember(teamId: number): Promise<boolean> {
  const id = (await cookies()).get('session')?.value
  const session = id && (await prisma.session.findUnique({ where: { id } }))
  return !!session && !!(await prisma.member.findFirst({ where: { userId: session.userId, teamId } }))
}
