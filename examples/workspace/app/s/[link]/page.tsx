import { eq } from 'drizzle-orm'
import { SignJWT } from 'jose'
import { Gone } from '@/components/Gone'
import { Guest } from '@/components/Guest'
import { db } from '@/server/db'
import { links } from '@/server/schema'
import { readConversation, tw } from '@/server/tidewire'
import { shared } from '@/tidewire.gen'

// The address is a secret, so other sites and search engines must not learn it.
export const metadata = { referrer: 'same-origin', robots: 'noindex' }

/** Exchanges a link's secret for a token with its id. The rules decide what that shows. */
export default async function Page({ params }: { params: Promise<{ link: string }> }) {
  const { link: secret } = await params
  const link = await db.query.links.findFirst({ where: eq(links.secret, secret) })
  if (!link) return <Gone />
  const actor = { id: `guest-${crypto.randomUUID()}`, claims: { name: 'Guest', link: link.id } }
  const [row] = (await tw.read(shared(), { actor })).rows
  if (!row) return <Gone />
  const token = await new SignJWT({ sub: actor.id, ...actor.claims })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('7d')
    .sign(new TextEncoder().encode(process.env.GUEST_SECRET))
  const me = { id: actor.id, name: actor.claims.name, isGuest: true }
  return <Guest token={token} id={row.id} me={me} initial={await readConversation(row.id, actor)} />
}
