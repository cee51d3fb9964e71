'use client'
import { useMutation, useQuery } from '@tanstack/react-query'
import { queryClient, trpc } from './trpc'

export default function Page() {
  const { data: tasks = [], error } = useQuery(trpc.list.queryOptions({ teamId: 1 }), queryClient)
  const { data: count } = useQuery(trpc.count.queryOptions({ teamId: 1 }), queryClient)
  const onSuccess = () => queryClient.invalidateQueries()
  const { mutate: create } = useMutation(trpc.create.mutationOptions({ onSuccess }), queryClient)
  if (error) return <main>{error.message}</main>
  return (
    <main>
      <h1>{count} tasks</h1>
      {tasks.map(({ id, title }) => (
        <p key={id}>{title}</p>
      ))}
      <form action={(form) => create({ teamId: 1, title: String(form.get('title')) })}>
        <input name="title" aria-label="New task" />
      </form>
    </main>
  )
}
