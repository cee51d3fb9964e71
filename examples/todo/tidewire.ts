// Written by `tidewire types`. Do not edit.
import type * as tw from 'tidewire'
import { defineEntity, defineMutation, defineQuery } from 'tidewire'

/** A record of todo. */
export interface TodoRecord {
  readonly id: number
  readonly title: string
  readonly done: boolean
}
export const todoRecord = /* @__PURE__ */ defineEntity<TodoRecord>('todo')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly todo: TodoRecord
}

/** A row of todos. */
export interface TodosRow {
  readonly id: number
  readonly title: string
  readonly done: boolean
}
export const todos = /* @__PURE__ */ defineQuery<tw.NoInput, TodosRow>('todos', { fingerprint: '7185608e035d' })

export const addTodo = /* @__PURE__ */ defineMutation<{ title: string; id?: string }, TodoRecord, Entities>('addTodo', { write: { of: 'todo', key: ['id'], insert: { done: false, title: '$title' } }, fingerprint: '414f0d25955d' })

export const changeTodo = /* @__PURE__ */ defineMutation<{ id: number | string; done?: boolean; title?: string }, null, Entities>('changeTodo', { write: { of: 'todo', key: ['id'], update: { done: '$done', title: '$title' } }, fingerprint: '5db8001f3943' })

export const deleteTodo = /* @__PURE__ */ defineMutation<{ id: number | string }, null, Entities>('deleteTodo', { write: { of: 'todo', key: ['id'], delete: true }, fingerprint: 'd3bdb84e71cc' })
