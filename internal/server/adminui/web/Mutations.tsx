import { useContext } from 'react'
import { Role, usePoll } from './api.js'
import { Events } from './Events.js'
import { Card, ListTable, mean, number } from './parts.js'
import type { List, Mutation, TraceEvent } from './types.js'
import { Writes } from './Writes.js'

export function Mutations() {
  const list = usePoll<List<Mutation>>('mutations')
  const failures = usePoll<List<TraceEvent>>('rejections?type=mutate&limit=50')
  const mayRead = useContext(Role) !== 'view'
  return (
    <>
      <Card title="Calls since start">
        <ListTable
          list={list}
          empty="No mutations are declared."
          columns={{
            Mutation: (m) => m.name,
            Calls: (m) => number(m.calls),
            Rejected: (m) => number(m.rejected),
            Failed: (m) => number(m.failed),
            'Mean time': (m) => mean(m.timeMs, m.calls),
          }}
        />
      </Card>
      <Card title="Recent rejections and failures">
        <Events list={failures} empty="No rejections or failures." />
      </Card>
      {mayRead ? <Writes /> : <p className="muted">Listing applied mutations needs a key with the read role.</p>}
    </>
  )
}
