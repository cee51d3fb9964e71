// The tables of the issue tracker, as Drizzle sees them.
import { relations } from 'drizzle-orm'
import { bigint, integer, pgTable, text } from 'drizzle-orm/pg-core'

export const person = pgTable('person', { id: integer().primaryKey(), name: text() })
export const label = pgTable('label', { id: integer().primaryKey(), name: text() })
export const member = pgTable('member', { person_id: integer(), project_id: integer() })
export const issueLabel = pgTable('issue_label', { issue_id: integer(), label_id: integer() })
export const issue = pgTable('issue', {
  id: integer().primaryKey(),
  project_id: integer(),
  title: text(),
  body: text(),
  state: text(),
  points: integer(),
  assignee_id: integer(),
  creator_id: integer(),
  stamp: bigint({ mode: 'number' }),
})

export const issueRelations = relations(issue, ({ one, many }) => ({
  assignee: one(person, { fields: [issue.assignee_id], references: [person.id] }),
  creator: one(person, { fields: [issue.creator_id], references: [person.id] }),
  labels: many(issueLabel),
}))

export const issueLabelRelations = relations(issueLabel, ({ one }) => ({
  issue: one(issue, { fields: [issueLabel.issue_id], references: [issue.id] }),
  label: one(label, { fields: [issueLabel.label_id], references: [label.id] }),
}))
