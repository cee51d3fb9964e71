import type { ReactNode } from 'react'
import { heading } from '@/server/notes'

export const dynamic = 'force-dynamic'

export default async function Layout({ children }: { children: ReactNode }) {
  return <main title={await heading()}>{children}</main>
}
