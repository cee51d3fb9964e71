import { FOLLOWED, LEGEND, NO_ROUTES, noReads, type Route } from '../../web/endpoints.js'
import { usePoll } from './api.js'
import { Alert, Badge, Card, ListTable, number } from './parts.js'
import type { Finding, List } from './types.js'

function Reads({ of }: { of: Route }) {
  if (of.reads.length === 0) return <span className="muted">{noReads(of)}</span>
  return (
    <ul className="reads">
      {of.reads.map(({ name, followed, cause, fix }) => (
        <li key={name + followed + cause}>
          <Badge tone={followed === 'key' ? 'good' : 'warning'}>{FOLLOWED[followed]}</Badge> <code>{name}</code>
          {cause && <p>{cause}</p>}
          {fix && <p className="muted">Fix: {fix}</p>}
        </li>
      ))}
    </ul>
  )
}

export function Endpoints() {
  const routes = usePoll<List<Route>>('endpoints')
  const findings = usePoll<List<Finding>>('findings').data?.items ?? []
  const rejected = findings.find(({ code }) => code === 'ENDPOINT_KEY_REJECTED')
  return (
    <Card title="Routes">
      <Alert text={rejected && `${rejected.message} ${rejected.fix}`} />
      <p className="muted">{LEGEND}</p>
      <ListTable
        list={routes}
        empty={NO_ROUTES}
        columns={{
          Route: (route) => <code>{route.name}</code>,
          Tickets: (route) => number(route.tickets),
          Signals: (route) => number(route.signals),
          'Tables of the last request': (route) => <Reads of={route} />,
        }}
      />
    </Card>
  )
}
