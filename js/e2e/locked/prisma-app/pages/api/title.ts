import type { NextApiRequest, NextApiResponse } from 'next'
import { live, prisma } from '@/server/db'

export default live(async (_: NextApiRequest, response: NextApiResponse) => {
  response.json(await prisma.note.findUnique({ where: { id: 'heading' } }))
})
