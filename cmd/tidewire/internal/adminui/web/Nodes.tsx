import { usePoll } from './api.js'
import { Badge, Card, dateTime, duration, ListTable, number } from './parts.js'
import type { ClusterNode, List, TraceEvent } from './types.js'

export function Nodes() {
  const nodes = usePoll<List<ClusterNode>>('nodes')
  const audit = usePoll<List<TraceEvent>>('audit')
  const count = (name: 'connections' | 'channels' | 'results') => (n: ClusterNode) =>
    n.reachable ? number(n[name]) : '–'
  return (
    <>
      <Card title="Status">
        <ListTable
          list={nodes}
          empty="No nodes."
          columns={{
            Node: (n) => n.name,
            State: (n) => (n.reachable ? <Badge tone="good">up</Badge> : <Badge tone="critical">unreachable</Badge>),
            'Replication lag': (n) => (n.lagMs === undefined ? '–' : duration(n.lagMs)),
            Connections: count('connections'),
            Channels: count('channels'),
            'Live results': count('results'),
            Build: (n) => n.build ?? '–',
          }}
        />
      </Card>
      <Card title="Audit log">
        <ListTable
          list={audit}
          empty="No operator has read data or changed anything."
          columns={{
            Request: (e) => (
              <code>
                {e.type} {e.name}
              </code>
            ),
            Time: (e) => dateTime(e.time),
            Key: (e) => e.actor,
            Address: (e) => e.address,
            Count: (e) => number(e.count),
          }}
        />
      </Card>
    </>
  )
}
