// Writes a past and a future time to a SQLite file, in each way that Prisma and Drizzle store one.
import { PrismaLibSQL } from '@prisma/adapter-libsql'
import { PrismaClient } from '@prisma/client'
import { createClient } from '@libsql/client'
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/libsql'
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core'

const url = `file:${process.argv[2]}`
const halfHour = 30 * 60 * 1000
const waitForLocks = 'PRAGMA busy_timeout = 60000'

function rows(form) {
  return [
    { id: `past ${form}`, at: new Date(Date.now() - halfHour) },
    { id: `future ${form}`, at: new Date(Date.now() + halfHour) },
  ]
}

// Prisma stored milliseconds before it had adapters.
for (const [form, options] of Object.entries({ default: {}, ms: { timestampFormat: 'unixepoch-ms' } })) {
  const prisma = new PrismaClient({ adapter: new PrismaLibSQL({ url }, options) })
  await prisma.$queryRawUnsafe(waitForLocks)
  for (const data of rows(form)) await prisma.prismaLink.create({ data })
  await prisma.$disconnect()
}

const db = drizzle(createClient({ url }))
await db.run(sql.raw(waitForLocks))
for (const [form, mode] of Object.entries({ default: 'timestamp', ms: 'timestamp_ms' })) {
  const links = sqliteTable('DrizzleLink', { id: text().primaryKey(), at: integer({ mode }).notNull() })
  await db.insert(links).values(rows(form))
}
