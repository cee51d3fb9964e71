import { useState } from 'react'
import { url, usePoll } from './api.js'
import { Badge, Card, Loaded, number, time } from './parts.js'
import type { Finding, List, Sample } from './types.js'

const SERIES = {
  connections: 'Connections',
  deliveries: 'Deliveries/s',
  dropped: 'Dropped messages/s',
  reads: 'Database reads/s',
  mutations: 'Mutations/s',
  rejections: 'Rejections/s',
  // Samples have these only where live endpoints are used.
  signals: 'Endpoint signals/s',
  lookups: 'Endpoint lookups/s',
}

function Chart({ name, title, samples }: { name: string; title: string; samples: Sample[] }) {
  const [pointed, point] = useState(-1)
  const values = samples.map((sample) => sample.values[name] ?? 0)
  const peak = Math.max(...values)
  const last = values.length - 1
  const line = (last ? values : [peak, peak])
    .map((value, i) => `${(100 * i) / (last || 1)},${39 - (36 * value) / (peak || 1)}`)
    .join(' ')
  return (
    <Card title={title} tools={<strong>{number(values.at(pointed) ?? 0)}</strong>}>
      <svg
        role="img"
        aria-label={`${title}, peak ${number(peak)}`}
        viewBox="0 0 100 40"
        preserveAspectRatio="none"
        onPointerLeave={() => point(-1)}
        onPointerMove={(event) => {
          const box = event.currentTarget.getBoundingClientRect()
          point(Math.round((last * (event.clientX - box.left)) / box.width))
        }}
      >
        <polygon points={`0,40 ${line} 100,40`} />
        <polyline points={line} />
        {pointed >= 0 && <path d={`M${(100 * pointed) / (last || 1)} 0v40`} />}
      </svg>
      <p className="axis muted">
        <span>{time(samples[0]?.time ?? 0)}</span>
        <span>peak {number(peak)}</span>
        <span>{time(samples.at(pointed)?.time ?? 0)}</span>
      </p>
    </Card>
  )
}

/** The codes whose subject is a node, or something on which it depends. */
const ABOUT_NODES = /^(APP|CONFIG|DATABASE|ENGINE|FEED|KEYS|NODE|ORIGIN|PG|REPLICATION|ROW_SECURITY|STREAM|WEBHOOKS)_/

/** Returns the page that says more about a finding. Most mistakes in the file have none. */
function target({ code, subject, actor, connection }: Finding): string | undefined {
  if (code.startsWith('QUERY_')) return url`#/queries/${subject}`
  if (code.startsWith('MUTATION_')) return '#/mutations'
  if (code.startsWith('OPERATION_')) return '#/operations'
  if (code.startsWith('DOCUMENT_')) return '#/documents'
  if (code.startsWith('ENDPOINT_')) return '#/endpoints'
  if (actor) return url`#/actors/${actor}`
  if (connection) return url`#/connections/${connection}`
  if (code === 'GUARD_FAILING') return '#/connections'
  return ABOUT_NODES.test(code) ? '#/nodes' : undefined
}

export function Overview() {
  const findings = usePoll<List<Finding>>('findings')
  const samples = usePoll<List<Sample>>('samples')
  return (
    <>
      <Card title="Findings">
        <Loaded list={findings} empty="No problems found.">
          {(items) => (
            <ul className="entries">
              {items.map((finding) => (
                <li key={finding.code + finding.subject + finding.fix}>
                  <p className="row">
                    <Badge tone={finding.severity}>{finding.severity}</Badge>
                    {target(finding) ? <a href={target(finding)}>{finding.code}</a> : finding.code}
                  </p>
                  <p>{finding.message}</p>
                  {finding.code.endsWith('_WITHOUT_INDEX') ? (
                    <pre>{finding.fix}</pre>
                  ) : (
                    <p className="muted">{finding.fix}</p>
                  )}
                </li>
              ))}
            </ul>
          )}
        </Loaded>
      </Card>
      <Loaded list={samples} empty="Charts appear after the first sample, within 5 seconds.">
        {(items) => (
          <div className="charts">
            {Object.entries(SERIES)
              .filter(([name]) => items.some((sample) => name in sample.values))
              .map(([name, title]) => (
                <Chart key={name} name={name} title={title} samples={items} />
              ))}
          </div>
        )}
      </Loaded>
    </>
  )
}
