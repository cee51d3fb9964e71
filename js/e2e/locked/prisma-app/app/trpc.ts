import { QueryClient } from '@tanstack/react-query'
import { createTRPCClient, httpBatchLink } from '@trpc/client'
import { createTRPCOptionsProxy } from '@trpc/tanstack-react-query'
import type { Router } from '@/server/router'

export const queryClient = new QueryClient()
const link = httpBatchLink({ url: '/api/trpc' })
export const trpc = createTRPCOptionsProxy<Router>({ client: createTRPCClient<Router>({ links: [link] }), queryClient })
