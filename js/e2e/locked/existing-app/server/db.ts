import { drizzle } from 'drizzle-orm/node-postgres'
import { boolean, integer, pgTable, serial, text, timestamp, uuid } from 'drizzle-orm/pg-core'

export const sessions = pgTable('sessions', { id: uuid().primaryKey().defaultRandom(), userId: text().notNull() })

export const members = pgTable('members', { userId: text().notNull(), teamId: integer().notNull() })

export const tasks = pgTable('tasks', {
  id: serial().primaryKey(),
  teamId: integer().notNull(),
  title: text().notNull(),
  done: boolean().notNull().default(false),
  createdAt: timestamp().notNull().defaultNow(),
})
export type Task = typeof tasks.$inferSelect

export const db = drizzle(process.env.DATABASE_URL ?? '', { casing: 'snake_case' })
