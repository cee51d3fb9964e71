// Written by `tidewire types`. Do not edit.
// Options: --local
import type * as tw from 'tidewire'
import { defineEntity, defineMutation, defineQuery } from 'tidewire'

/** A record of tag. */
export interface TagRecord {
  readonly id: number
  readonly task_id: number | string
  readonly name: string
}
export const tagRecord = /* @__PURE__ */ defineEntity<TagRecord>('tag')

/** A record of task. */
export interface TaskRecord {
  readonly id: number | string
  readonly org?: string
  readonly title: string
  readonly state: string
  readonly priority: number
}
export const taskRecord = /* @__PURE__ */ defineEntity<TaskRecord>('task')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly tag: TagRecord
  readonly task: TaskRecord
}

/** A row of tasks. */
export interface TasksRow {
  readonly id: number | string
  readonly org?: string
  readonly title: string
  readonly state: string
  readonly priority: number
  readonly tags: ReadonlyArray<{ readonly id: number; readonly task_id: number | string; readonly name: string }>
}
export const tasks = /* @__PURE__ */ defineQuery<{ filter?: tw.Filter<{ priority: number; state: string; title: string }, { tags: { name: string } }>; sort?: tw.Sort<'priority'> }, TasksRow>('tasks', { fingerprint: '8ba0940643bc', reserved: ['filter', 'sort'], shape: {"of":"task","key":["id"],"columns":["id","org","title","state","priority","tags"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"int","affinity":"integer"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{},"include":{"tags":{"kind":"many","id":"affebdc92577","on":{"task_id":"id"},"of":"tag","key":["id"],"columns":["id","task_id","name"],"where":{"engine":"sqlite","columns":{"task_id":{"type":"int","affinity":"integer"}},"where":{"op":"=","column":"task_id","param":"parent.id"}},"order":{"engine":"sqlite","columns":[{"name":"id","type":"int","affinity":"integer"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]}}}}, template: {"fingerprint":"f8ef797cea76","filter":{"priority":{"type":"int","affinity":"integer"},"state":{"type":"text","affinity":"text"},"title":{"type":"text","affinity":"text"}},"sort":{"priority":{"engine":"sqlite","columns":[{"name":"priority","type":"int","affinity":"integer"},{"name":"id","type":"int","affinity":"integer"}],"keys":[{"column":"priority","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]}}} })

/** A row of taskCount. */
export interface TaskCountRow {
  readonly total: number
}
export const taskCount = /* @__PURE__ */ defineQuery<{ filter?: tw.Filter<{ state: string }> }, TaskCountRow>('taskCount', { fingerprint: '8a7a9bcc8940', reserved: ['filter'] })

export const addTask = /* @__PURE__ */ defineMutation<{ priority: number; title: string; id?: string }, { readonly id: number; readonly org: string; readonly title: string; readonly state: string; readonly priority: number }, Entities>('addTask', { write: { of: 'task', key: ['id'], insert: { org: '$actor.org', priority: '$priority', state: 'open', title: '$title' } }, fingerprint: 'd5814958adbe' })

export const renameTask = /* @__PURE__ */ defineMutation<{ id: number | string; title?: string }, null, Entities>('renameTask', { write: { of: 'task', key: ['id'], update: { title: '$title' } }, fingerprint: '8ea578604989' })
