import { fetchRequestHandler } from '@trpc/server/adapters/fetch'
import { router } from '@/server/router'

const options = { endpoint: '/api/trpc', router }
const handler = (req: Request) => fetchRequestHandler({ ...options, req })

export { handler as GET, handler as POST }
