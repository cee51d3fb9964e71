import { url, usePoll } from './api.js'
import { ActorLink, Badge, Card, dateTime, duration, Loaded } from './parts.js'
import type { Blocker, List, Operation } from './types.js'

const PHASES: Record<string, string> = {
  server: 'in the server',
  queue: 'behind earlier writes',
  guard: 'in the guard',
  connection: 'waiting for a connection',
  lock: 'waiting for a lock',
  database: 'in the database',
  backend: 'in the backend',
}

function BlockedBy({ blocker: b }: { blocker: Blocker }) {
  const facts = [
    b.application,
    b.role && `role ${b.role}`,
    b.command,
    b.waiting ? 'itself waiting' : b.state,
    b.seconds && `open for ${b.seconds} s`,
  ]
  return (
    <p>
      Blocked {b.table && `in ${b.table} `}by <b>{b.process ? `process ${b.process}` : 'a prepared transaction'}</b>{' '}
      <span className="muted">{facts.filter(Boolean).join(', ')}</span>
    </p>
  )
}

function Status({ of: { phase, outcome } }: { of: Operation }) {
  if (phase) return <Badge tone="warning">{PHASES[phase] ?? phase}</Badge>
  return <Badge tone={outcome === 'ok' ? 'good' : 'critical'}>{outcome}</Badge>
}

function Entry({ operation }: { operation: Operation }) {
  const phases = Object.entries(operation.phasesMs)
    .sort(([, a], [, b]) => b - a)
    .map(([phase, ms]) => `${duration(ms)} ${PHASES[phase] ?? phase}`)
  return (
    <li>
      <p className="row">
        <span className="muted">{dateTime(operation.began)}</span>
        {operation.actors?.map((id) => (
          <ActorLink key={id} id={id} />
        ))}
        <span>
          {operation.kind} <b>{operation.name}</b>
        </span>
        <span>{duration(operation.durationMs)}</span>
        <Status of={operation} />
      </p>
      <p className="muted">
        {phases.join(', ')}, on node {operation.node}
      </p>
      {operation.inputs && <pre>{operation.inputs.join('\n')}</pre>}
      {operation.blockers?.map((blocker) => (
        <BlockedBy key={blocker.process} blocker={blocker} />
      ))}
    </li>
  )
}

/** The slow operations of one actor, or of all. Those that still run come first. */
export function Operations({ actor = '' }: { actor?: string }) {
  const list = usePoll<List<Operation>>(url`operations?actor=${actor}`)
  return (
    <Card title="Slow operations">
      <Loaded list={list} empty="Nothing has taken over a second.">
        {(items) => (
          <ol className="entries">
            {items.map((o) => (
              <Entry key={[o.node, o.began, o.kind, o.name, o.actors].join()} operation={o} />
            ))}
          </ol>
        )}
      </Loaded>
    </Card>
  )
}
