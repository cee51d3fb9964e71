import { FOLLOWED, LEGEND, NO_ROUTES, noReads, type Route } from '../../web/endpoints.js'
import { usePoll } from './api.js'
import { Alert, Badge, Card, duration, Facts, ListTable, number } from './parts.js'
import type { Finding, List, Sample } from './types.js'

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

/** Shows the share and the period, which samples have once live endpoints are used. */
function Pace() {
  const { share, period } = usePoll<List<Sample>>('samples').data?.items.at(-1)?.values ?? {}
  if (share === undefined || period === undefined) return null
  const workers = share.toLocaleString('en', { maximumFractionDigits: 2 })
  return (
    <Card title="Load on your backend">
      <p className="muted">
        When many pages must refetch, they wait for their turn.{' '}
        {share > 0 && 'Tidewire gives them less of your backend while its requests queue, and more while they do not.'}
      </p>
      <Facts
        of={{
          'Refetches may use': share
            ? `The time of ${workers} ${workers === '1' ? 'worker' : 'workers'}`
            : 'A fixed rate, set by limits.signals_per_second',
          'Pages that lose their connection refetch': `About every ${number(period)} s`,
        }}
      />
    </Card>
  )
}

function LongWaits({ findings }: { findings: Finding[] }) {
  const waits = findings.filter(({ code }) => code === 'ENDPOINT_WAITS')
  if (!waits[0]) return null
  const routes = waits.map(({ subject }) => subject).join(', ')
  return (
    <p className="warning">
      In the last hour, viewers of {routes} have waited over 10 seconds for a change. {waits[0].fix}
    </p>
  )
}

function Routes() {
  const routes = usePoll<List<Route>>('endpoints')
  const findings = usePoll<List<Finding>>('findings').data?.items ?? []
  const rejected = findings.find(({ code }) => code === 'ENDPOINT_KEY_REJECTED')
  return (
    <Card title="Routes">
      <Alert text={rejected && `${rejected.message} ${rejected.fix}`} />
      <LongWaits findings={findings} />
      <p className="muted">{LEGEND} Times are recent averages.</p>
      <ListTable
        list={routes}
        empty={NO_ROUTES}
        columns={{
          Route: (route) => <code>{route.name}</code>,
          Tickets: (route) => number(route.tickets),
          Signals: (route) => number(route.signals),
          'Request time': (route) => duration(route.costMs),
          'Wait to refetch': (route) => (route.signals ? duration(route.waitMs) : '–'),
          'Tables of the last request': (route) => <Reads of={route} />,
        }}
      />
    </Card>
  )
}

export function Endpoints() {
  return (
    <>
      <Pace />
      <Routes />
    </>
  )
}
