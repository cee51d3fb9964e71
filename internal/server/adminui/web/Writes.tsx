import { useState } from 'react'
import { url, usePoll } from './api.js'
import { ActorLink, Card, dateTime, ListTable, number } from './parts.js'
import type { List, Write } from './types.js'

const SHOWN_ROWS = 5

function Rows({ of: { rows = [], omitted = 0, matchedNone } }: { of: Write }) {
  if (rows.length === 0) return <span className="muted">{matchedNone ? 'none' : 'not known'}</span>
  const known = rows.filter((row) => row.key)
  if (known.length === 0) return <span className="warning">may have changed any {rows[0]?.entity}</span>
  const names = known.slice(0, SHOWN_ROWS).map((row) => `${row.entity} ${row.key}`)
  const others = known.length - names.length + omitted
  return <code>{names.join(', ') + (others ? ` and ${number(others)} more` : '')}</code>
}

function WriteList({ filter }: { filter: string }) {
  const list = usePoll<List<Write>>(`writes?limit=50&${filter}`)
  return (
    <ListTable
      list={list}
      empty="None among the last 1,000 mutations of each node."
      columns={{
        Time: (w) => dateTime(w.time),
        Actor: (w) => <ActorLink id={w.actor} />,
        Mutation: (w) => w.mutation,
        Rows: (w) => <Rows of={w} />,
      }}
    />
  )
}

/** The mutations that have taken effect lately, with a search for those of one row. */
export function Writes() {
  const [filter, setFilter] = useState('')
  return (
    <Card title="Recently applied">
      <form
        className="row fields"
        onSubmit={(event) => {
          event.preventDefault()
          const fields = new FormData(event.currentTarget)
          setFilter(url`entity=${String(fields.get('entity')).trim()}&row=${String(fields.get('row'))}`)
        }}
      >
        <label>
          Entity
          <input name="entity" />
        </label>
        <label>
          Primary key
          <input name="row" />
        </label>
        <button type="submit">Find</button>
      </form>
      <p className="muted">
        A search misses writes that bypass Tidewire, and mutations whose rows are not known, such as SQL.
      </p>
      <WriteList key={filter} filter={filter} />
    </Card>
  )
}
