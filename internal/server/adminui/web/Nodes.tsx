import type { ReactNode } from 'react'
import { usePoll } from './api.js'
import { Badge, Card, dateTime, duration, ListTable, number } from './parts.js'
import type { ClusterNode, CommittedStatus, List, TraceEvent, WebhookStatus } from './types.js'

const ofWebhooks = (show: (status: WebhookStatus) => ReactNode) => (n: ClusterNode) =>
  n.webhooks ? show(n.webhooks) : '–'

const ofCommitted = (show: (status: CommittedStatus) => ReactNode) => (n: ClusterNode) =>
  n.committed ? show(n.committed) : '–'

function committedState({ error, setAside, delayed, lastFailure }: CommittedStatus) {
  if (error) return <Badge tone="critical">unavailable</Badge>
  if (setAside || delayed) return <Badge tone="critical">delayed</Badge>
  return lastFailure ? <Badge tone="warning">retrying</Badge> : <Badge tone="good">ok</Badge>
}

function nodeState({ reachable, stoodDown }: ClusterNode) {
  if (!reachable) return <Badge tone="critical">unreachable</Badge>
  if (!stoodDown) return <Badge tone="good">up</Badge>
  return (
    <span>
      <Badge tone="critical">sends clients away</Badge> {stoodDown}
    </span>
  )
}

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
            State: nodeState,
            'Replication lag': (n) => (n.lagMs === undefined ? '–' : duration(n.lagMs)),
            Connections: count('connections'),
            Channels: count('channels'),
            'Live results': count('results'),
            Build: (n) => n.build ?? '–',
            Version: (n) => n.version ?? '–',
          }}
        />
      </Card>
      {nodes.data?.items.some((n) => n.webhooks) && (
        <Card title="Webhooks">
          <ListTable
            list={nodes}
            empty="No nodes."
            columns={{
              Node: (n) => n.name,
              State: ofWebhooks((w) =>
                w.failing ? <Badge tone="critical">failing</Badge> : <Badge tone="good">ok</Badge>,
              ),
              Partitions: ofWebhooks((w) => number(w.partitions)),
              Backlog: ofWebhooks((w) => number(w.backlog)),
              Oldest: ofWebhooks((w) => (w.backlog ? duration(w.backlogSeconds * 1000) : '–')),
              Delivered: ofWebhooks((w) => number(w.delivered)),
              Dropped: ofWebhooks((w) => number(w.dropped)),
              'Last error': ofWebhooks((w) => (w.lastErrorAt ? `${dateTime(w.lastErrorAt)}: ${w.lastError}` : '–')),
            }}
          />
        </Card>
      )}
      {nodes.data?.items.some((n) => n.committed) && (
        <Card title="Committed events">
          <ListTable
            list={nodes}
            empty="No nodes."
            columns={{
              'Seen by': (n) => n.name,
              State: ofCommitted(committedState),
              Backlog: ofCommitted((c) => number(c.backlog)),
              Oldest: ofCommitted((c) => (c.backlog ? duration(c.backlogSeconds * 1000) : '–')),
              'Set aside': ofCommitted((c) => number(c.setAside)),
              'Last error': ofCommitted((c) => c.error ?? c.lastFailure ?? '–'),
            }}
          />
        </Card>
      )}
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
            Node: (e) => e.node,
            Address: (e) => e.address,
            Count: (e) => number(e.count),
          }}
        />
      </Card>
    </>
  )
}
