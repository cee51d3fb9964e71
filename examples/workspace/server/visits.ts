import { and, eq, lt } from 'drizzle-orm'
import type { WebhookEvent } from 'tidewire/server'
import { db } from './db'
import { users, visits } from './schema'

/** Records who is online. An event can arrive twice, so only a newer one changes a row. */
export async function recordVisit(event: WebhookEvent): Promise<void> {
  const { partition, seq } = event
  const isOlder = lt(visits.seq, seq)
  if (event.type === 'reset') {
    await db
      .update(visits)
      .set({ online: false, seq })
      .where(and(eq(visits.partition, partition), isOlder))
  }
  if (event.type === 'connected' || event.type === 'disconnected') {
    // A guest is no user, and a failed event would hold up the later ones.
    if ((await db.$count(users, eq(users.id, event.actor))) === 0) return
    const visit = { online: event.type === 'connected', at: new Date(event.time), partition, seq }
    await db
      .insert(visits)
      .values({ userId: event.actor, ...visit })
      .onConflictDoUpdate({ target: visits.userId, set: visit, setWhere: isOlder })
  }
}
