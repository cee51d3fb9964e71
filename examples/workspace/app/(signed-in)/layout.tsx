import type { ReactNode } from 'react'
import { Session } from '@/components/Session'
import { Sidebar } from '@/components/Sidebar'
import { requireActor, tw } from '@/server/tidewire'
import { workspaces } from '@/tidewire.gen'

export default async function Layout({ children }: { children: ReactNode }) {
  const actor = await requireActor()
  return (
    <Session>
      <div className="shell">
        <Sidebar me={{ id: actor.id, name: actor.claims.name }} initial={await tw.read(workspaces(), { actor })} />
        {children}
      </div>
    </Session>
  )
}
