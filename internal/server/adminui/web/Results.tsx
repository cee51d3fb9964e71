import { url, usePoll } from './api.js'
import { ActorLink, Card, duration, ExplainLink, Loaded, number } from './parts.js'
import type { List, Result } from './types.js'

const counted = (n: number, noun: string) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`

function Entry({ query, result }: { query: string; result: Result }) {
  return (
    <li>
      <p className="row">
        <b>{duration(result.readMs)}</b>
        <code>{result.input || 'no input'}</code>
        <ActorLink id={result.actor} />
        <ExplainLink query={query} of={result} />
      </p>
      <p className="muted">
        {counted(result.reads, 'read')} for {counted(result.subscribers, 'subscriber')}, on node {result.node}
      </p>
      <details>
        <summary>SQL</summary>
        <pre>{result.sql}</pre>
      </details>
    </li>
  )
}

/** The open results of a query whose reads have taken longest. */
export function Results({ query }: { query: string }) {
  const list = usePoll<List<Result>>(url`queries/${query}/results`)
  return (
    <Card title="Most expensive open results">
      <Loaded list={list} empty="Nobody subscribes to this query.">
        {(items) => (
          <ol className="entries">
            {items.map((result) => (
              <Entry key={result.node + result.sql} query={query} result={result} />
            ))}
          </ol>
        )}
      </Loaded>
    </Card>
  )
}
