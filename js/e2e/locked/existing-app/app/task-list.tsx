'use client'
import { useMutation, useQuery } from '@tanstack/react-query'
import { TaskRow } from './task-row'
import { queryClient, trpc } from './trpc'

export function TaskList({ teamId }: { teamId: number }) {
  const onSuccess = () => queryClient.invalidateQueries(trpc.tasks.list.queryFilter())
  const { data: tasks = [] } = useQuery(trpc.tasks.list.queryOptions({ teamId }))
  const { mutate: create, error } = useMutation(trpc.tasks.create.mutationOptions({ onSuccess }))
  const { mutate: toggle } = useMutation(trpc.tasks.setDone.mutationOptions({ onSuccess }))
  return (
    <form action={(form) => void create({ teamId, title: String(form.get('title')) })}>
      {tasks.map((task) => (
        <TaskRow key={task.id} task={task} onToggle={toggle} />
      ))}
      <input name="title" aria-label="New task" />
      <output>{error?.message}</output>
    </form>
  )
}
