import { template } from '@/server/note'
import { actorOf, tw } from '@/server/tidewire'
import { recordVisit } from '@/server/visits'

export const POST = tw.handler({
  connect: ({ headers }) => actorOf(headers),
  seed: template,
  webhook: recordVisit,
})
