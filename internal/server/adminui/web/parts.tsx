import { type ReactNode, useState } from 'react'
import { describe, type Polled, url } from './api.js'
import type { List } from './types.js'

export const number = (n: number) => n.toLocaleString('en', { maximumFractionDigits: n < 100 ? 1 : 0 })
export const time = (at: string | number) => new Date(at).toLocaleTimeString('en-GB')
export const dateTime = (at: string) =>
  new Date(at).toDateString() === new Date().toDateString() ? time(at) : new Date(at).toLocaleString('sv')
export const duration = (ms: number) => (ms < 1000 ? `${number(ms)} ms` : `${number(ms / 1000)} s`)
export const mean = (ms: number, count: number) => (count ? duration(ms / count) : '–')

export function Link({ to, name }: { to: string; name: string }) {
  return <a href={url`#/${to}/${name}`}>{name}</a>
}

export function ActorLink({ id }: { id: string | undefined }) {
  return id ? <Link to="actors" name={id} /> : <span className="muted">anonymous</span>
}

/** Opens a query with its form for explaining a row filled in. */
export function ExplainLink({ query, of }: { query: string; of: { asActor?: string; input?: string } }) {
  return <a href={url`#/queries/${query}/actor=${of.asActor ?? ''}&input=${of.input ?? ''}`}>Explain a row</a>
}

export function Badge({ tone, children }: { tone: 'good' | 'warning' | 'critical' | 'muted'; children: ReactNode }) {
  return <span className={`badge ${tone}`}>{children}</span>
}

export function Card({ title, tools, children }: { title: string; tools?: ReactNode; children: ReactNode }) {
  return (
    <section className="card">
      <header>
        <h2>{title}</h2>
        {tools}
      </header>
      {children}
    </section>
  )
}

export function Facts({ of }: { of: Record<string, ReactNode> }) {
  return (
    <dl>
      {Object.entries(of).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

export function Alert({ text }: { text: string | undefined }) {
  return text ? (
    <p role="alert" className="critical">
      {text}
    </p>
  ) : null
}

/** Renders a polled list, or its loading, empty, partial and error states. */
export function Loaded<T>({
  list,
  empty,
  children,
}: {
  list: Polled<List<T>>
  empty: string
  children(items: T[]): ReactNode
}) {
  const { data, error } = list
  return (
    <>
      <Alert text={error && data ? `${error} This data may be out of date.` : error} />
      {data?.partial && (
        <p className="warning">
          Partial result: {data.nodes.answered} of {data.nodes.asked} nodes replied.
        </p>
      )}
      {data?.items.length
        ? children(data.items)
        : !error && (
            <p className="muted" aria-busy={!data}>
              {data ? empty : 'Loading…'}
            </p>
          )}
    </>
  )
}

type Columns<T> = Record<string, (row: T) => ReactNode>

/** On narrow screens each row becomes a block with labelled cells. */
export function Table<T>({ rows, columns }: { rows: T[]; columns: Columns<T> }) {
  return (
    <table>
      <thead>
        <tr>
          {Object.keys(columns).map((name) => (
            <th key={name}>{name}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, i) => (
          <tr key={i}>
            {Object.entries(columns).map(([name, cell]) => (
              <td key={name} data-label={name}>
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

export function ListTable<T>({ list, empty, columns }: { list: Polled<List<T>>; empty: string; columns: Columns<T> }) {
  return (
    <Loaded list={list} empty={empty}>
      {(rows) => <Table rows={rows} columns={columns} />}
    </Loaded>
  )
}

export function Pager({ after, next, go }: { after: string; next: string | undefined; go(after: string): void }) {
  if (!after && !next) return null
  return (
    <div className="row">
      <button type="button" disabled={!after} onClick={() => go('')}>
        First page
      </button>
      <button type="button" disabled={!next} onClick={() => go(next ?? '')}>
        Next page
      </button>
    </div>
  )
}

/** A button for a request. With a question, it asks for confirmation first. */
export function Action({
  label,
  question,
  done = '',
  run,
}: {
  label: string
  question?: string
  done?: string
  run(): Promise<unknown>
}) {
  const [status, setStatus] = useState('')
  function click() {
    if (!question || confirm(question))
      void run()
        .then(() => done, describe)
        .then(setStatus)
  }
  return (
    <div className="row">
      <output>{status}</output>
      <button type="button" className={question && 'critical'} onClick={click}>
        {label}
      </button>
    </div>
  )
}
