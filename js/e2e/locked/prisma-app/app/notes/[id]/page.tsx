import { dehydrate, QueryClient } from '@tanstack/react-query'
import { createTRPCOptionsProxy } from '@trpc/tanstack-react-query'
import { isMember } from '@/server/auth'
import { live } from '@/server/db'
import { heading, notes } from '@/server/notes'
import { Fresh } from '../../fresh'
import { Note } from './note'

export default async function Page({ params }: { params: Promise<{ id: string }> }) {
  const { id } = await params
  const { value, ticket } = await live.track(async () => (await isMember(1)) && heading())
  const queryClient = new QueryClient()
  const trpc = createTRPCOptionsProxy({ router: notes, ctx: {}, queryClient })
  if (id === 'prefetched') await queryClient.prefetchQuery(trpc.note.queryOptions(id))
  return (
    <>
      <h1>{value}</h1>
      <Fresh ticket={ticket} />
      <Note
        id={id}
        url={String(process.env[id === 'wrong-port' ? 'WRONG_URL' : 'PUBLIC_URL'])}
        state={dehydrate(queryClient)}
      />
    </>
  )
}
