import { call, type Polled, usePoll } from './api.js'
import { Action, ActorLink, Badge, Card, dateTime, duration, Loaded, number } from './parts.js'
import type { List, TraceEvent } from './types.js'

function TokenTime({ name, value }: { name: string; value: string | undefined }) {
  const time = /^token\.(exp|nbf)$/.test(name) && new Date(Number(value) * 1000).toJSON()
  return time ? <span className="muted"> ({time})</span> : null
}

function Entry({ event }: { event: TraceEvent }) {
  const isBackend = event.type === 'ticket'
  return (
    <li>
      <p className="row">
        <span className="muted">{dateTime(event.time)}</span>
        {isBackend ? <span className="muted">backend</span> : <ActorLink id={event.actor} />}
        {event.unverified && event.actor && <Badge tone="muted">unverified</Badge>}
        <span>
          {event.type} <b>{event.name}</b>
        </span>
        {event.code && <Badge tone="critical">{event.code}</Badge>}
        {(event.unverified || isBackend) && event.address && <span className="muted">from {event.address}</span>}
        {event.count > 1 && <span className="muted">{number(event.count)} times</span>}
        {event.durationMs && <span className="muted">{duration(event.durationMs)}</span>}
        {event.bytes && <span className="muted">{number(event.bytes)} bytes</span>}
      </p>
      {event.message && <p className="muted">{event.detail ?? event.message}</p>}
      {event.rule && <pre>{event.rule}</pre>}
      {event.operands?.map(({ name, value, missing }) => (
        <p key={name}>
          <code>{name}</code>{' '}
          {missing ? <b className="critical">is missing</b> : <code>= {value ?? '(needs the read role)'}</code>}
          <TokenTime name={name} value={value} />
        </p>
      ))}
    </li>
  )
}

export function Events({ list, empty }: { list: Polled<List<TraceEvent>>; empty: string }) {
  return (
    <Loaded list={list} empty={empty}>
      {(items) => (
        <ol className="entries">
          {items.map((e) => (
            <Entry key={[e.node, e.time, e.type, e.name, e.connection].join()} event={e} />
          ))}
        </ol>
      )}
    </Loaded>
  )
}

export function Trace({ subject }: { subject: string }) {
  const path = `trace?${subject}`
  const list = usePoll<List<TraceEvent> & { remainingMs: number }>(path)
  const minutes = Math.ceil((list.data?.remainingMs ?? 0) / 60_000)
  const start = async () => list.set(await call(path, { method: 'POST' }))
  return (
    <Card title="Trace" tools={<Action label={minutes ? 'Extend trace' : 'Start trace'} run={start} />}>
      <p className="muted">
        {minutes
          ? `Recording commands and replies; ${minutes} min left.`
          : 'Rejections are always recorded. A trace adds all commands and replies for 5 minutes.'}
      </p>
      <Events list={list} empty="No events." />
    </Card>
  )
}
