import { initTRPC, TRPCError } from '@trpc/server'
import { z } from 'zod'
import { isMember } from './auth'
import { prisma } from './db'

const t = initTRPC.create()

const inTeam = t.procedure.input(z.object({ teamId: z.number() })).use(async ({ input, next }) => {
  if (await isMember(input.teamId)) return next()
  throw new TRPCError({ code: 'FORBIDDEN', message: 'You are not in this team.' })
})

export const router = t.router({
  list: inTeam.query(({ input }) => prisma.task.findMany({ where: input, orderBy: { id: 'asc' } })),
  count: inTeam.query(({ input }) => prisma.task.count({ where: input })),
  create: inTeam.input(z.object({ title: z.string() })).mutation(({ input }) => prisma.task.create({ data: input })),
})
export type Router = typeof router
