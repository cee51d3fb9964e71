import { isMember } from './auth'
import { prisma } from './db'

export async function countTasks(): Promise<number> {
  return (await isMember(1)) ? prisma.task.count({ where: { teamId: 1 } }) : 0
}
