// The client's side of tidewire.yaml. In an application, `tidewire types` generates such a file.
import { defineChannel, defineMutation, defineQuery } from 'tidewire'

export type Lane = 'todo' | 'doing' | 'done'

/** The id of a new task is a temporary string until the database has chosen one. */
export type Task = { id: number | string; project_id: number; title: string; lane: Lane }

export const projects = defineQuery<void, { id: number; reply: string | null }>('projects')
export const members = defineQuery<void, { project_id: number; user_id: string; role: string }>('members')
export const tasks = defineQuery<void, Task>('tasks')
export const lanes = defineQuery<void, { lane: Lane; count: number }>('lanes')

const task = { of: 'task', key: ['id'] }
export const addTask = defineMutation<Omit<Task, 'id'>>('addTask', {
  write: { ...task, insert: { project_id: '$project_id', title: '$title', lane: '$lane' } },
})
export const moveTask = defineMutation<Pick<Task, 'id' | 'lane'>>('moveTask', {
  write: { ...task, update: { lane: '$lane' } },
})

export const chat = defineChannel('chat.{id}').types<{ message: { text: string }; state: { typing: boolean } }>()
