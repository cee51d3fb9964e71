'use client'
import { QueryClientProvider } from '@tanstack/react-query'
import { TaskList } from './task-list'
import { queryClient } from './trpc'

export default function Page() {
  return (
    <QueryClientProvider client={queryClient}>
      <TaskList teamId={1} />
    </QueryClientProvider>
  )
}
