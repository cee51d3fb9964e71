// The reads of the page `/notes`, whose setup is wrong in a different way for each note.
import { initTRPC, TRPCError } from '@trpc/server'
import { Pool } from 'pg'
import { cache } from 'react'
import { z } from 'zod'
import { isMember } from './auth'
// The guide adds `live`.
import { live, prisma } from './db'

const untraced = new Pool({ connectionString: process.env.DATABASE_URL })
const copy = live.trace(new Pool({ connectionString: process.env.DATABASE_URL?.replace('/postgres?', '/copy?') }))
const BY_ID = 'SELECT id, title, body FROM "Note" WHERE id = $1'

type Note = { id: string; title: string; body: string }

let packet: Promise<void> | undefined

/** Resolves for many requests in one tick, as a session store does whose replies share a packet. */
function readSession(): Promise<void> {
  packet ??= new Promise((resolve) => setTimeout(resolve, 200)).then(() => {
    packet = undefined
  })
  return packet
}

async function readNote(id: string): Promise<Note | null> {
  if (id === 'only-pool') return (await untraced.query(BY_ID, [id])).rows[0]
  if (!(await isMember(1))) throw new TRPCError({ code: 'FORBIDDEN', message: 'You are not in this team.' })
  if (id === 'second-pool') return (await untraced.query(BY_ID, [id])).rows[0]
  if (id === 'other-database') return (await copy.query(BY_ID, [id])).rows[0]
  if (id === 'merged') await readSession()
  const select = { id: true, title: true, body: true }
  if (id === 'time') return prisma.note.findFirst({ where: { id, ends: { gt: new Date() } }, select })
  return prisma.note.findUnique({ where: { id }, select })
}

/** The layout and the page share this read. */
export const heading = cache(async () => (await prisma.note.findUnique({ where: { id: 'heading' } }))?.title)

const t = initTRPC.create()

export const notes = t.router({
  note: t.procedure.input(z.string()).query(({ input }) => readNote(input)),
  slow: t.procedure.query(() => new Promise<string>((resolve) => setTimeout(resolve, 3000, 'slow'))),
  save: t.procedure
    .input(z.object({ id: z.string(), body: z.string() }))
    .mutation(({ input: { id, body } }) => prisma.note.update({ where: { id }, data: { body } })),
})
export type Notes = typeof notes
