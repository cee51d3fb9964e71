import { notFound } from 'next/navigation'
import { TidewireError } from 'tidewire/server'
import { Conversation } from '@/components/Conversation'
import { readConversation, requireActor } from '@/server/tidewire'

export default async function Page({ params }: { params: Promise<{ id: string }> }) {
  const actor = await requireActor()
  const { id } = await params
  const initial = await readConversation(id, actor).catch((error) => {
    if (error instanceof TidewireError && error.code === 'INPUT_INVALID') notFound()
    throw error
  })
  return <Conversation id={id} me={{ id: actor.id, name: actor.claims.name }} initial={initial} />
}
