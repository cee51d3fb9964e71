// Written by `tidewire types`. Do not edit.
// Options: --local
import type * as tw from 'tidewire'
import { defineEntity, defineMutation, defineQuery } from 'tidewire'

/** A record of todo. */
export interface TodoRecord {
  readonly id: string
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
  readonly id: string
  readonly title: string
  readonly done: boolean
}
export const todos = /* @__PURE__ */ defineQuery<tw.NoInput, TodosRow>('todos', { fingerprint: 'bbf58b3096bd', shape: {"of":"todo","key":["id"],"columns":["id","title","done"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{}}, template: {"fingerprint":"5013ab11850e"} })

export const addTodo = /* @__PURE__ */ defineMutation<{ id: string; title: string }, { readonly id: string; readonly title: string; readonly done: boolean }, Entities>('addTodo', { write: { of: 'todo', key: ['id'], insert: { done: false, id: '$id', title: '$title' } }, fingerprint: '8a79b3bceff3' })

export const setDone = /* @__PURE__ */ defineMutation<{ id: string; done?: boolean }, null, Entities>('setDone', { write: { of: 'todo', key: ['id'], update: { done: '$done' } }, fingerprint: '315b4888a61e' })
