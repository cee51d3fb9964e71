import { useState } from 'react'
import { url, usePoll } from './api.js'
import { size } from './Documents.js'
import { Card, dateTime, ListTable, number, Pager } from './parts.js'
import type { List } from './types.js'

interface OpenStream {
  name: string
  bytes: number
  maxBytes: number
  created: string
  written: string
  leased: boolean
  subscribers: number
}

export function Streams() {
  const [{ prefix, after }, setView] = useState({ prefix: '', after: '' })
  const list = usePoll<List<OpenStream>>(url`durable-streams?prefix=${prefix}&after=${after}`)
  return (
    <Card title="Open streams">
      <div className="row fields">
        <label>
          Name prefix
          <input type="search" value={prefix} onChange={(e) => setView({ prefix: e.target.value, after: '' })} />
        </label>
      </div>
      <ListTable
        list={list}
        empty="No matching stream is open."
        columns={{
          Stream: (s) => s.name,
          Size: (s) => `${size(s.bytes)} of ${size(s.maxBytes)}`,
          Created: (s) => dateTime(s.created),
          'Last write': (s) => dateTime(s.written),
          Lease: (s) => (s.leased ? 'Yes' : 'No'),
          Subscribers: (s) => number(s.subscribers),
        }}
      />
      <Pager after={after} next={list.data?.next} go={(after) => setView({ prefix, after })} />
    </Card>
  )
}
