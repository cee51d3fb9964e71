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
import { members, organizationId, userId } from './auth-schema'

export * from './auth-schema'

const bytea = customType<{ data: Uint8Array }>({ dataType: () => 'bytea' })
const time = () => timestamp({ withTimezone: true }).notNull()

const conversationId = () =>
  uuid()
    .notNull()
    .references(() => conversations.id, { onDelete: 'cascade' })

export const conversations = pgTable(
  'conversations',
  {
    id: uuid().primaryKey(),
    organizationId: organizationId(),
    title: text().notNull(),
    createdAt: time().defaultNow(),
  },
  (table) => [index('conversations_by_organization').on(table.organizationId, table.id)],
)

// A message to the team has a body. The chat library writes the other rows: the questions to the
// assistant, and its replies.
export const messages = pgTable(
  'messages',
  {
    id: text().primaryKey(),
    chat: conversationId(),
    author: userId(),
    createdAt: time().defaultNow(),
    body: text(),
    message: json(),
    position: integer(),
    status: text(),
    stream: text(),
    claim: text(),
    version: integer(),
  },
  (table) => [index('messages_by_chat').on(table.chat, table.createdAt, table.id)],
)

// The chat library keeps attachments here, so that a conversation opens without them.
export const files = pgTable(
  'files',
  { chat: conversationId(), id: text().notNull(), content: text().notNull() },
  (table) => [primaryKey({ columns: [table.chat, table.id] })],
)

// A marker has the time of the newest message that a user has seen.
export const markers = pgTable(
  'markers',
  { conversationId: conversationId(), userId: userId(), seen: time() },
  (table) => [primaryKey({ columns: [table.conversationId, table.userId] })],
)

// A link is deleted with its creator's membership, so joining again does not bring it back.
export const links = pgTable('links', {
  id: uuid().primaryKey(),
  secret: text().notNull().unique(),
  conversationId: conversationId(),
  memberId: text()
    .notNull()
    .references(() => members.id, { onDelete: 'cascade' }),
  expiresAt: time(),
})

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
