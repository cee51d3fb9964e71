'use client'
import { type DehydratedState, hydrate, QueryClient, useMutation, useQuery } from '@tanstack/react-query'
import { createTRPCClient, httpBatchLink, httpBatchStreamLink } from '@trpc/client'
import { createTRPCOptionsProxy } from '@trpc/tanstack-react-query'
import { useEffect, useState, useSyncExternalStore } from 'react'
import { keepFresh } from 'tidewire/refetch'
import type { Notes } from '@/server/notes'

type Props = { id: string; url: string; state: DehydratedState }

function connect({ id, url, state }: Props) {
  const queryClient = new QueryClient({ defaultOptions: { queries: { staleTime: 60_000, retry: false } } })
  const fresh = keepFresh(url, queryClient)
  hydrate(queryClient, state)
  const options = { url: `/api/notes/${id}`, fetch: fresh.fetch }
  const methodOverride = id === 'post' ? 'POST' : undefined
  const link = id === 'stream' ? httpBatchStreamLink(options) : httpBatchLink({ ...options, methodOverride })
  const trpc = createTRPCOptionsProxy<Notes>({ client: createTRPCClient<Notes>({ links: [link] }), queryClient })
  return { queryClient, fresh, trpc }
}

export function Note(props: Props) {
  const { id } = props
  const [{ queryClient, fresh, trpc }] = useState(() => connect(props))
  const { data, error } = useQuery(trpc.note.queryOptions(id), queryClient)
  const { data: slow } = useQuery(trpc.slow.queryOptions(undefined, { enabled: id === 'stream' }), queryClient)
  const { mutate: save } = useMutation(trpc.save.mutationOptions(), queryClient)
  const readState = () => fresh.stateOf(trpc.note.queryKey(id))
  const state = useSyncExternalStore(fresh.subscribe, readState, () => undefined)
  // As many forms do, this one copies each new answer into its field.
  const [body, setBody] = useState('')
  useEffect(() => setBody(data?.body ?? ''), [data])
  return (
    <form>
      <p>{error?.message ?? (data === null ? 'ended' : data?.title)}</p>
      <textarea aria-label="Body" value={body} onChange={({ target }) => setBody(target.value)} />
      <button type="button" onClick={() => save({ id, body })}>
        Save
      </button>
      <small>{state}</small> <output>{slow}</output>
    </form>
  )
}
