import type { Task } from '@/server/db'

export function TaskRow({ task, onToggle }: { task: Task; onToggle(input: { id: number; done: boolean }): void }) {
  return (
    <label style={{ display: 'block' }}>
      <input type="checkbox" checked={task.done} onChange={() => onToggle({ id: task.id, done: !task.done })} />
      {task.title} <time>{task.createdAt.toISOString()}</time>
    </label>
  )
}
