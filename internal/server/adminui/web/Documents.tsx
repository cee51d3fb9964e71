import { Fragment, useState } from 'react'
import { url, usePoll } from './api.js'
import { ActorLink, Card, ListTable, number, Pager } from './parts.js'
import type { List } from './types.js'

interface OpenDocument {
  name: string
  bytes: number
  maxBytes: number
  readers: number
  writers: number
  actors: string[]
}

export const size = (bytes: number) =>
  bytes < 2 ** 20 ? `${number(bytes / 2 ** 10)} KiB` : `${number(bytes / 2 ** 20)} MiB`

export function Documents() {
  const [{ prefix, after }, setView] = useState({ prefix: '', after: '' })
  const list = usePoll<List<OpenDocument>>(url`documents?prefix=${prefix}&after=${after}`)
  return (
    <Card title="Open documents">
      <div className="row fields">
        <label>
          Name prefix
          <input type="search" value={prefix} onChange={(e) => setView({ prefix: e.target.value, after: '' })} />
        </label>
      </div>
      <ListTable
        list={list}
        empty="No matching document is open."
        columns={{
          Document: (d) => d.name,
          Size: (d) => `${size(d.bytes)} of ${size(d.maxBytes)}`,
          Writers: (d) => number(d.writers),
          Readers: (d) => number(d.readers),
          Actors: (d) =>
            d.actors.map((id, i) => (
              <Fragment key={id}>
                {i > 0 && ', '}
                <ActorLink id={id} />
              </Fragment>
            )),
        }}
      />
      <Pager after={after} next={list.data?.next} go={(after) => setView({ prefix, after })} />
    </Card>
  )
}
