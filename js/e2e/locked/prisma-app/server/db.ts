import { PrismaPg } from '@prisma/adapter-pg'
import { PrismaClient } from './generated/client'

const connectionString = process.env.DATABASE_URL
const adapter = new PrismaPg({ connectionString })

// Next.js bundles this module more than once, and all copies use the first client.
const shared = globalThis as { prisma?: PrismaClient }
shared.prisma ??= new PrismaClient({ adapter })
export const { prisma } = shared
