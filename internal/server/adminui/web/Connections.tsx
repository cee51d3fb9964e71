import { useContext, useState } from 'react'
import { call, Role, url, usePoll } from './api.js'
import { Events, Trace } from './Events.js'
import { Operations } from './Operations.js'
import {
  Action,
  ActorLink,
  Badge,
  Card,
  dateTime,
  ExplainLink,
  Facts,
  Link,
  ListTable,
  Loaded,
  number,
  Pager,
  Table,
  time,
} from './parts.js'
import type { ClusterNode, Connection, List, Subscription, TraceEvent } from './types.js'

function Client({ of }: { of: Connection }) {
  if (!of.backend) return <ActorLink id={of.actor} />
  return <span className="muted">{of.protocol === 'sse' ? 'API key (live tail)' : 'API key'}</span>
}

function State({ of }: { of: Connection }) {
  if (of.closed) return <Badge tone="critical">slow, closed</Badge>
  return of.slowAt ? <Badge tone="warning">slow at {time(of.slowAt)}</Badge> : <Badge tone="good">connected</Badge>
}

function SubscriptionState({ of }: { of: Subscription }) {
  if (of.rejected) return <Badge tone="critical">rejected, waiting for access</Badge>
  if (of.missingClaims) return <Badge tone="warning">missing claim: {of.missingClaims.join(', ')}</Badge>
  return of.behind ? <Badge tone="warning">catching up</Badge> : '–'
}

const KINDS = ['channel', 'query', 'document', 'stream', 'object', 'ticket'] as const

const kindOf = (subscription: Subscription) => KINDS.find((kind) => subscription[kind] !== undefined)

function SubscriptionName({ of }: { of: Subscription }) {
  if (of.query)
    return (
      <span>
        <Link to="queries" name={of.query} /> {of.input && <code>{of.input}</code>}{' '}
        {of.asActor && <ExplainLink query={of.query} of={of} />}
      </span>
    )
  if (of.channel) return <Link to="channels" name={of.channel} />
  if (of.ticket) return <a href="#/endpoints">{of.route ?? 'Live endpoint'}</a>
  return of.document ?? of.stream ?? of.object
}

export function ConnectionList({ filter }: { filter: string }) {
  const [after, setAfter] = useState('')
  const list = usePoll<List<Connection>>(url`connections?limit=25&after=${after}&` + filter)
  return (
    <>
      <ListTable
        list={list}
        empty="No connections."
        columns={{
          Actor: (c) => <Client of={c} />,
          Connection: (c) => <Link to="connections" name={c.id} />,
          State: (c) => <State of={c} />,
          Protocol: (c) => c.protocol,
          Since: (c) => dateTime(c.since),
          Subscriptions: (c) => number(c.subscriptionCount),
          'Queued bytes': (c) => number(c.queuedBytes),
        }}
      />
      <Pager after={after} next={list.data?.next} go={setAfter} />
    </>
  )
}

const TRANSPORTS = {
  websocket: 'WebSocket',
  'http-stream': 'HTTP streaming',
  'http-poll': 'Long polling',
  sse: 'Server-sent events',
  'go-ws': 'go-ws',
}

function Transports() {
  const nodes = usePoll<List<ClusterNode>>('nodes')
  // A node that is unreachable, or of an earlier version, does not divide its connections.
  const count = (name: string) => (n: ClusterNode) =>
    n.reachable && (n.transports || !n.connections) ? number(n.transports?.[name] ?? 0) : '–'
  const counts = Object.fromEntries(Object.entries(TRANSPORTS).map(([name, title]) => [title, count(name)]))
  return (
    <Card title="Transports">
      <ListTable list={nodes} empty="No nodes." columns={{ Node: (n) => n.name, ...counts }} />
    </Card>
  )
}

export function Connections() {
  const [slow, setSlow] = useState('false')
  const rejections = usePoll<List<TraceEvent>>('rejections?limit=25')
  return (
    <>
      <Card title="Clients">
        <form
          className="row fields"
          onSubmit={(event) => {
            event.preventDefault()
            location.hash = url`/actors/${String(new FormData(event.currentTarget).get('actor')).trim()}`
          }}
        >
          <label>
            Actor id
            <input name="actor" required />
          </label>
          <button type="submit">Look up</button>
          <label>
            Show
            <select value={slow} onChange={(e) => setSlow(e.target.value)}>
              <option value="false">All connections</option>
              <option value="true">Slow consumers</option>
            </select>
          </label>
        </form>
        <ConnectionList key={slow} filter={`slow=${slow}`} />
      </Card>
      <Transports />
      <Card title="Recent rejections">
        <Events list={rejections} empty="No rejections." />
      </Card>
    </>
  )
}

function Details({ of: c }: { of: Connection }) {
  const close = useContext(Role) === 'admin' && !c.closed && (
    <Action
      label="Close connection"
      question="Close this connection? The client may reconnect."
      done="Closed."
      run={() => call(url`connections/${c.id}`, { method: 'DELETE' })}
    />
  )
  return (
    <Card title={`Connection ${c.id}`} tools={close}>
      <Facts
        of={{
          Actor: <Client of={c} />,
          State: <State of={c} />,
          Protocol: c.protocol,
          Session: c.session || '–',
          Node: c.node,
          Since: dateTime(c.since),
          'Queued bytes': number(c.queuedBytes),
          Claims: c.claims?.join(', ') ?? 'none',
          Subscriptions: number(c.subscriptionCount),
        }}
      />
      {c.subscriptions && (
        <Table
          rows={c.subscriptions}
          columns={{
            Subscription: (s) => <SubscriptionName of={s} />,
            Type: kindOf,
            Queued: (s) => number(s.queued),
            Missed: (s) => number(s.missed),
            Notes: (s) => <SubscriptionState of={s} />,
          }}
        />
      )}
    </Card>
  )
}

export function ClientDetail({ kind, name }: { kind: 'actor' | 'connection'; name: string }) {
  const list = usePoll<List<Connection>>(url`${kind}s/${name}`)
  const isAdmin = useContext(Role) === 'admin'
  return (
    <>
      {kind === 'actor' && isAdmin && (
        <Action
          label="Disconnect actor"
          question="Close all connections of this actor? A client that cannot get a new token stays signed out."
          done="Disconnected."
          run={() => call(url`actors/${name}/disconnect`, { method: 'POST' })}
        />
      )}
      <Loaded list={list} empty="Not connected.">
        {(items) => items.map((c) => <Details key={c.id} of={c} />)}
      </Loaded>
      {kind === 'actor' && <Operations actor={name} />}
      <Trace subject={url`${kind}=${name}`} />
    </>
  )
}
