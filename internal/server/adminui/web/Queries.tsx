import { useContext, useState } from 'react'
import { actorOf, call, describe, type Polled, Role, url, usePoll } from './api.js'
import { Explained, ROW_REASONS } from './Explained.js'
import { Alert, Badge, Card, duration, Facts, Link, ListTable, Loaded, mean, number } from './parts.js'
import { Results } from './Results.js'
import { Tail } from './Tail.js'
import type { Explanation, List, Query } from './types.js'

function Advice({ of }: { of: Query }) {
  if (of.error) return <Badge tone="critical">check failed</Badge>
  if (!of.advice) return '–'
  return (
    <Badge tone={of.advice.some((a) => a.urgent) ? 'warning' : 'muted'}>
      {of.advice.some((a) => a.fix.startsWith('CREATE INDEX')) ? 'missing index' : 'see plan'}
    </Badge>
  )
}

export function Queries() {
  const list = usePoll<List<Query>>('queries')
  return (
    <Card title="Live queries by database time">
      <ListTable
        list={list}
        empty="No queries are declared."
        columns={{
          Query: (q) => <Link to="queries" name={q.name} />,
          Class: (q) => q.class ?? '–',
          'Live results': (q) => number(q.results),
          Reads: (q) => number(q.reads),
          'Total time': (q) => duration(q.readMs + (q.runningMs ?? 0)),
          'Mean time': (q) => mean(q.readMs, q.reads),
          Advice: (q) => <Advice of={q} />,
        }}
      />
    </Card>
  )
}

/** `given` has the actor and the input of the subscription whose link has led here, if any. */
function Explain({ query, given }: { query: Query; given: URLSearchParams }) {
  const emptyInput = JSON.stringify(Object.fromEntries((query.inputs ?? []).map((name) => [name, ''])))
  const [actor, setActor] = useState(given.get('actor') ?? '{"id":"","claims":{}}')
  const [input, setInput] = useState(given.get('input') ?? emptyInput)
  const [row, setRow] = useState('')
  const [result, setResult] = useState<Polled<Explanation>>({})
  const [tail, setTail] = useState('')
  const path = (route: string) => url`queries/${query.name}/${route}?actor=${actorOf(actor)}&input=${input}`
  return (
    <>
      <Card title="Explain a row">
        <form
          className="row fields"
          onChange={() => setResult({})}
          onSubmit={(event) => {
            event.preventDefault()
            call<Explanation>(path('explain') + url`&row=${row}`).then(
              (data) => setResult({ data }),
              (error) => setResult({ error: describe(error) }),
            )
          }}
        >
          <label>
            Actor id and claims (JSON)
            <input value={actor} onChange={(e) => setActor(e.target.value)} />
          </label>
          <label>
            Input (JSON)
            <input value={input} onChange={(e) => setInput(e.target.value)} />
          </label>
          <label>
            Primary key
            <input required value={row} onChange={(e) => setRow(e.target.value)} />
          </label>
          <button type="submit" className="primary">
            Explain
          </button>
          <button type="button" onClick={() => setTail(path('events'))}>
            Tail result
          </button>
        </form>
        <Explained result={result} reasons={ROW_REASONS} />
      </Card>
      {tail && <Tail path={tail} />}
    </>
  )
}

function Details({ of: q, given }: { of: Query; given: URLSearchParams }) {
  const mayRead = useContext(Role) !== 'view'
  return (
    <>
      <Card title="Cost">
        <Facts
          of={{
            Table: q.table,
            Class: q.class ?? '–',
            'Live results': number(q.results),
            Reads: number(q.reads),
            'Total time': duration(q.readMs + (q.runningMs ?? 0)),
            'Mean time': mean(q.readMs, q.reads),
          }}
        />
        {q.reason && <p className="muted">{q.reason}</p>}
      </Card>
      {mayRead && <Explain query={q} given={given} />}
      {mayRead && <Results query={q.name} />}
      <Card title="Plan">
        <Alert text={q.error} />
        {q.plan && <pre>{q.plan.join('\n')}</pre>}
        {q.advice && (
          <ul className="entries">
            {q.advice.map((a) => (
              <li key={a.fix}>
                <p className={a.urgent ? 'warning' : 'muted'}>{a.problem}</p>
                <pre>{a.fix}</pre>
              </li>
            ))}
          </ul>
        )}
      </Card>
      {!mayRead && <p className="muted">Explaining a row, and listing results, needs a key with the read role.</p>}
    </>
  )
}

export function QueryDetail({ name, given }: { name: string; given: URLSearchParams }) {
  const list = usePoll<List<Query>>('queries')
  const query = list.data?.items.find((q) => q.name === name)
  return (
    <Loaded list={list} empty="No queries are declared.">
      {() => (query ? <Details of={query} given={given} /> : <p>No query has this name.</p>)}
    </Loaded>
  )
}
