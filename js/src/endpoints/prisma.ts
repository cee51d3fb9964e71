// Prisma merges the `findUnique` calls of one tick into one statement, and runs that for the first
// caller. Requests share a tick whenever one packet answers them all, as with sessions in Redis.
// The others would then get a ticket without that row, or none.
import { setImmediate } from 'node:timers/promises'
import { type Context, recordersOf } from './context.js'
import type { Recorder } from './recording.js'

/** The parts of Prisma's client that are needed to extend it. */
export interface PrismaClient {
  $extends(extension: object): object
}

interface Operation {
  readonly args: unknown
  query(args: unknown): Promise<unknown>
}

/** Returns a client that merges the calls of a live request only with that request's own. */
export function keepApart(context: Context, prisma: PrismaClient): object {
  const tasks = new WeakMap<Recorder, Promise<unknown>>()

  /** Resolves in a task that belongs to one request. */
  function taskOf(recorder: Recorder): Promise<unknown> {
    const task = tasks.get(recorder) ?? setImmediate().then(() => tasks.delete(recorder))
    tasks.set(recorder, task)
    return task
  }

  function run({ args, query }: Operation): Promise<unknown> {
    const recorder = recordersOf(context).find(({ isLive }) => isLive)
    return recorder ? taskOf(recorder).then(() => query(args)) : query(args)
  }

  return prisma.$extends({
    name: 'tidewire',
    query: { $allModels: { findUnique: run, findUniqueOrThrow: run } },
  })
}
