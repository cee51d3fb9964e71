import { fetchRequestHandler } from '@trpc/server/adapters/fetch'
import { appRouter } from '@/server/router'

function handler(req: Request) {
  const createContext = () => ({ headers: req.headers })
  return fetchRequestHandler({ endpoint: '/api/trpc', req, router: appRouter, createContext })
}

export { handler as GET, handler as POST }
