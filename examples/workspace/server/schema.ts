import {
  bigint,
  boolean,
  customType,
  index,
  integer,
  json,
  pgTable,
  primaryKey,
  text,
  timestamp,
  uuid,
} from 'drizzle-orm/pg-core'
import { organizationId, userId } from './auth-schema'

export * from './auth-schema'

const bytea = customType<{ data: Uint8Array }>({ dataType: () => 'bytea' })
const time = () => timestamp({ withTimezone: true }).notNull()

const conversationId = () =>
  uuid()
    .notNull()
    .references(() => conversations.id, { onDelete: 'cascade' })

export const conversations = pgTable(
  'conversations',
  { id: uuid().primaryKey(), organizationId: organizationId(), title: text().notNull() },
  (table) => [index('conversations_by_organization').on(table.organizationId, table.id)],
)

export const messages = pgTable(
  'messages',
  {
    id: uuid().primaryKey(),
    number: integer().generatedAlwaysAsIdentity(),
    conversationId: conversationId(),
    authorId: userId(),
    body: text().notNull(),
    createdAt: time().defaultNow(),
  },
  (table) => [index('messages_by_conversation').on(table.conversationId, table.number)],
)

// The questions to the assistant and its replies. All columns but the last are the chat library's.
export const turns = pgTable(
  'turns',
  {
    id: text().primaryKey(),
    chat: conversationId(),
    position: integer().notNull(),
    author: userId(),
    message: json().notNull(),
    status: text().notNull(),
    stream: text(),
    claim: text(),
    version: integer().notNull(),
    createdAt: time().defaultNow(),
  },
  (table) => [index('turns_by_chat').on(table.chat, table.position)],
)

// A marker has the time of the newest message that a user has seen.
export const markers = pgTable(
  'markers',
  { conversationId: conversationId(), userId: userId(), seen: time() },
  (table) => [primaryKey({ columns: [table.conversationId, table.userId] })],
)

// A link's id is its secret.
export const links = pgTable('links', { id: text().primaryKey(), conversationId: conversationId(), expiresAt: time() })

export const noteVersions = pgTable('note_versions', {
  id: integer().primaryKey().generatedAlwaysAsIdentity(),
  conversationId: conversationId(),
  label: text().notNull(),
  data: bytea().notNull(),
  createdAt: time().defaultNow(),
})

// Tidewire stores the edits of each conversation's note here, and compacts them.
export const noteUpdates = pgTable(
  'note_updates',
  {
    id: bigint({ mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
    conversationId: conversationId(),
    data: bytea().notNull(),
  },
  (table) => [index('note_updates_by_conversation').on(table.conversationId, table.id)],
)

// This table has each user's latest webhook event.
export const visits = pgTable('visits', {
  userId: userId().primaryKey(),
  online: boolean().notNull(),
  at: time(),
  partition: integer().notNull(),
  seq: bigint({ mode: 'number' }).notNull(),
})
