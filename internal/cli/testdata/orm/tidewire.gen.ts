// Written by `tidewire types`. Do not edit.
// Options: --orm
import type * as tw from 'tidewire'
import { defineEntity } from 'tidewire'
import type { Json } from 'tidewire/orm'
import { defineMutation, defineQuery, registerEntities } from 'tidewire/orm'

registerEntities({
  person: { first_name: ['firstName'], joined_at: ['joinedAt', 'date'] },
  task: { created_at: ['createdAt', 'date'], due_at: ['dueAt', 'date'], extra_data: ['extraData'], line_2: ['line2'], list_id: ['listId'], owner_id: ['ownerId'], seen_times: ['seenTimes', 'date'], short_code: ['shortCode'], start_day: ['startDay'] },
  task_note: { note_id: ['noteId'], note_text: ['noteText'], task_id: ['taskId'], written_at: ['writtenAt', 'date'] },
})

/** A record of person. */
export interface PersonRecord {
  readonly id: number
  readonly firstName: string
  readonly joinedAt: Date
}
export const personRecord = /* @__PURE__ */ defineEntity<PersonRecord>('person')

/** A record of task. */
export interface TaskRecord {
  readonly id: number
  readonly listId: number
  readonly title: string
  readonly line2: string | null
  readonly shortCode: string | null
  readonly ownerId: number | null
  readonly dueAt: Date | null
  readonly createdAt: Date
  readonly startDay: string | null
  readonly extraData: Json
  readonly seenTimes: Array<Date>
}
export const taskRecord = /* @__PURE__ */ defineEntity<TaskRecord>('task')

/** A record of task_note. */
export interface Task_noteRecord {
  readonly noteId: number
  readonly taskId: number
  readonly noteText: string
  readonly writtenAt: Date
}
export const task_noteRecord = /* @__PURE__ */ defineEntity<Task_noteRecord>('task_note')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly person: PersonRecord
  readonly task: TaskRecord
  readonly task_note: Task_noteRecord
}

/** A row of tasks. */
export interface TasksRow {
  readonly id: number
  readonly listId: number
  readonly title: string
  readonly line2: string | null
  readonly shortCode: string | null
  readonly ownerId: number | null
  readonly dueAt: Date | null
  readonly createdAt: Date
  readonly startDay: string | null
  readonly extraData: Json
  readonly seenTimes: Array<Date>
  readonly noteCount: number
  readonly taskNotes: Array<{ readonly noteId: number; readonly taskId: number; readonly noteText: string; readonly writtenAt: Date }>
  readonly taskOwner: { readonly id: number; readonly firstName: string; readonly joinedAt: Date } | null
}
export const tasks = /* @__PURE__ */ defineQuery<{ listId: number; madeAfter?: Date | null; filter?: tw.Filter<{ createdAt: Date; dueAt: Date | null; id: number; line2: string | null }, { taskNotes: { writtenAt: Date }; taskOwner: { firstName: string } }>; sort?: tw.Sort<'createdAt' | 'dueAt' | 'taskOwner.joinedAt'>; limit?: number; from?: object; reverse?: boolean }, TasksRow>('tasks', { fingerprint: '6a8a1876818d', reserved: ['filter', 'sort'], names: { input: { list_id: ['listId'], made_after: ['madeAfter', 'date'] }, row: { created_at: ['createdAt', 'date'], due_at: ['dueAt', 'date'], extra_data: ['extraData'], line_2: ['line2'], list_id: ['listId'], note_count: ['noteCount'], owner_id: ['ownerId'], seen_times: ['seenTimes', 'date'], short_code: ['shortCode'], start_day: ['startDay'], task_notes: ['taskNotes', { note_id: ['noteId'], note_text: ['noteText'], task_id: ['taskId'], written_at: ['writtenAt', 'date'] }], task_owner: ['taskOwner', { first_name: ['firstName'], joined_at: ['joinedAt', 'date'] }] }, paged: true } })

/** A row of notes. */
export interface NotesRow {
  readonly noteId: number
  readonly taskId: number
  readonly noteText: string
  readonly writtenAt: Date
}
export const notes = /* @__PURE__ */ defineQuery<tw.NoInput, NotesRow>('notes', { fingerprint: 'c098a1eebd3c', names: { input: {}, row: { note_id: ['noteId'], note_text: ['noteText'], task_id: ['taskId'], written_at: ['writtenAt', 'date'] } } })

/** A row of latest. */
export interface LatestRow {
  readonly listId: number
  readonly madeLast: Date
}
export const latest = /* @__PURE__ */ defineQuery<tw.NoInput, LatestRow>('latest', { fingerprint: '9149f61eff8a', names: { input: {}, row: { list_id: ['listId'], made_last: ['madeLast', 'date'] } } })

export const addTask = /* @__PURE__ */ defineMutation<{ dueAt?: Date | null; extraData?: tw.JsonInput | null; listId: number; shortCode?: string | null; title: string; id?: string }, TaskRecord, Entities>('addTask', { write: { of: 'task', key: ['id'], insert: { due_at: '$due_at', extra_data: '$extra_data', list_id: '$list_id', short_code: '$short_code', title: '$title' }, defaults: { created_at: '$now', due_at: null, extra_data: null, line_2: null, owner_id: null, seen_times: [], short_code: null, start_day: null } }, input: [{"name":"short_code","type":"text","optional":true,"length":{"max":"4"}}], fingerprint: 'db04231ca095', names: { input: { due_at: ['dueAt', 'date'], extra_data: ['extraData'], list_id: ['listId'], short_code: ['shortCode'] }, result: { created_at: ['createdAt', 'date'], due_at: ['dueAt', 'date'], extra_data: ['extraData'], line_2: ['line2'], list_id: ['listId'], owner_id: ['ownerId'], seen_times: ['seenTimes', 'date'], short_code: ['shortCode'], start_day: ['startDay'] } } })

export const editTask = /* @__PURE__ */ defineMutation<{ id: number | string; dueAt?: Date | null; line2?: string | null }, null, Entities>('editTask', { write: { of: 'task', key: ['id'], update: { due_at: '$due_at', line_2: '$line_2' } }, conflict: 'server-wins', fingerprint: '9867f9c909f2', names: { input: { due_at: ['dueAt', 'date'], line_2: ['line2'] }, result: {} } })

export const addNotes = /* @__PURE__ */ defineMutation<{ taskId: number | string; noteList: ReadonlyArray<{ noteText: string; writtenAt: Date }> }, { readonly newNotes: Array<Task_noteRecord | null> }, Entities>('addNotes', { steps: [{ of: 'task_note', key: ['note_id'], name: 'new_notes', each: 'note_list', insert: { note_text: '$item.note_text', task_id: '$task_id', written_at: '$item.written_at' } }], input: [{"name":"note_list","list":true,"members":[{"name":"note_text","type":"text","length":{"min":"1"}}]}], fingerprint: '8fa2260050b3', names: { input: { note_list: ['noteList', { note_text: ['noteText'], written_at: ['writtenAt', 'date'] }], task_id: ['taskId'] }, result: { new_notes: ['newNotes', { note_id: ['noteId'], note_text: ['noteText'], task_id: ['taskId'], written_at: ['writtenAt', 'date'] }] } } })

export const dropNote = /* @__PURE__ */ defineMutation<{ noteId: number | string }, null, Entities>('dropNote', { write: { of: 'task_note', key: ['note_id'], delete: true }, fingerprint: 'aee77f89175e', names: { input: { note_id: ['noteId'] }, result: {} } })

export const postpone = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'postpone', { dueAt: string | Date; listId: number | string }>, tw.DeclaredResult<MutationTypes, 'postpone', Array<{ readonly id: number; readonly dueAt: Date | null }>>, Entities>('postpone', { fingerprint: 'acad5148291d', names: { input: { due_at: ['dueAt', 'date'], list_id: ['listId'] }, result: { due_at: ['dueAt', 'date'] } } })

export const send_mail = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'send_mail', { mail_to: string; [other: string]: unknown }>, tw.DeclaredResult<MutationTypes, 'send_mail'>, Entities>('send_mail', { input: [{"name":"mail_to","type":"text"}] })

/** Augment this interface to give an `input` or a `result` to mutations with `sql` or `call`. */
export interface MutationTypes {}

/** The mutations of the backend, for `handler<Context, Calls>`. */
export interface Calls {
  readonly send_mail: typeof send_mail
}

/** The events of the webhook `committed`, for `handler<Context, Calls, Committed>`. */
export type Committed =
  | tw.CommittedRecords<'addTask', tw.MutationDefinition<{ due_at?: string | null; extra_data?: tw.JsonInput | null; list_id: number; short_code?: string | null; title: string; id?: string }, unknown>, tw.CommittedRecord<'task', number, { readonly id: number; readonly list_id: number; readonly title: string; readonly line_2: string | null; readonly short_code: string | null; readonly owner_id: number | null; readonly due_at: string | null; readonly created_at: string; readonly start_day: string | null; readonly extra_data: unknown; readonly seen_times: readonly string[] }>>
  | tw.CommittedResult<'postpone', tw.MutationDefinition<{ due_at: string | Date; list_id: number | string }, ReadonlyArray<{ readonly id: number; readonly due_at: string | null }>>>
