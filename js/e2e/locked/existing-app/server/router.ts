import { initTRPC, TRPCError } from '@trpc/server'
import { and, eq, inArray } from 'drizzle-orm'
import superjson from 'superjson'
import { z } from 'zod'
import { getSession } from './auth'
import { db, members, tasks } from './db'

const t = initTRPC.context<{ headers: Headers }>().create({ transformer: superjson })

/** A procedure that knows the teams of the user who is signed in. */
const signedIn = t.procedure.use(async ({ ctx, next }) => {
  const session = await getSession(ctx.headers)
  if (!session) throw new TRPCError({ code: 'UNAUTHORIZED' })
  const own = await db.select().from(members).where(eq(members.userId, session.userId))
  return next({ ctx: { teams: own.map(({ teamId }) => teamId) } })
})

export const appRouter = t.router({
  tasks: {
    list: signedIn.input(z.strictObject({ teamId: z.number() })).query(({ ctx, input }) => {
      const isShown = and(eq(tasks.teamId, input.teamId), inArray(tasks.teamId, ctx.teams))
      return db.select().from(tasks).where(isShown).orderBy(tasks.createdAt)
    }),
    create: signedIn
      .input(z.strictObject({ teamId: z.number(), title: z.string() }))
      .mutation(async ({ ctx, input }) => {
        if (!ctx.teams.includes(input.teamId)) throw new TRPCError({ code: 'FORBIDDEN' })
        if (input.title.length > 40) throw new TRPCError({ code: 'BAD_REQUEST', message: 'The title is too long.' })
        const [task] = await db.insert(tasks).values(input).returning()
        return task
      }),
    setDone: signedIn.input(z.strictObject({ id: z.number(), done: z.boolean() })).mutation(async ({ ctx, input }) => {
      const isOwn = and(eq(tasks.id, input.id), inArray(tasks.teamId, ctx.teams))
      await db.update(tasks).set({ done: input.done }).where(isOwn)
    }),
  },
})
export type AppRouter = typeof appRouter
