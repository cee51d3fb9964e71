import { fetchRequestHandler } from '@trpc/server/adapters/fetch'
import { live } from '@/server/db'
import { notes } from '@/server/notes'

async function handler(req: Request, { params }: { params: Promise<{ way: string }> }): Promise<Response> {
  const { way } = await params
  const options = { endpoint: `/api/notes/${way}`, router: notes, allowMethodOverride: true }
  const respond = (req: Request) => fetchRequestHandler({ ...options, req, onError: live.discard })
  const response = await (way === 'unwrapped' ? respond(req) : live(respond)(req))
  if (way === 'hidden-header') response.headers.delete('Tidewire-Ticket')
  return response
}

export { handler as GET, handler as POST }
