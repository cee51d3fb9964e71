import { useContext, useState } from 'react'
import { call, Role, url, usePoll } from './api.js'
import { ConnectionList } from './Connections.js'
import { Action, Alert, Card, Facts, Link, ListTable, number, Pager } from './parts.js'
import { RowGuard } from './RowGuard.js'
import { Tail } from './Tail.js'
import type { Channel, List } from './types.js'

export function Channels() {
  const [{ prefix, sort, after }, setView] = useState({ prefix: '', sort: 'busy', after: '' })
  const list = usePoll<List<Channel>>(url`channels?prefix=${prefix}&sort=${sort}&after=${after}`)
  return (
    <Card title="Channels with subscribers">
      <div className="row fields">
        <label>
          Name prefix
          <input type="search" value={prefix} onChange={(e) => setView({ prefix: e.target.value, sort, after: '' })} />
        </label>
        <label>
          Sort
          <select value={sort} onChange={(e) => setView({ prefix, sort: e.target.value, after: '' })}>
            <option value="busy">100 busiest</option>
            <option value="name">By name</option>
          </select>
        </label>
      </div>
      <ListTable
        list={list}
        empty="No matching channel has subscribers."
        columns={{
          Channel: (c) => <Link to="channels" name={c.name} />,
          Subscribers: (c) => number(c.subscribers),
          'Messages/s': (c) => number(c.rate),
          Dropped: (c) => number(c.dropped),
        }}
      />
      {prefix && (
        <p>
          Open <Link to="channels" name={prefix} />
        </p>
      )}
      <Pager after={after} next={list.data?.next} go={(after) => setView({ prefix, sort, after })} />
    </Card>
  )
}

export function ChannelDetail({ name }: { name: string }) {
  const { data, error } = usePoll<{ subscribers: number; members: number; rowGuard?: string }>(url`channels/${name}`)
  const [deletions, setDeletions] = useState(0)
  const role = useContext(Role)
  const remove = role === 'admin' && (
    <Action
      label="Delete history"
      question={`Permanently delete the history of ${name}?`}
      done="History deleted."
      run={() => call(url`channels/${name}/messages`, { method: 'DELETE' }).then(() => setDeletions(deletions + 1))}
    />
  )
  return (
    <>
      <Card title="Summary" tools={remove}>
        <Alert text={error} />
        {data && (
          <Facts
            of={{
              Subscribers: number(data.subscribers),
              'Presence members': number(data.members),
              ...(data.rowGuard && { 'Row guard': `entity ${data.rowGuard}` }),
            }}
          />
        )}
      </Card>
      {data?.rowGuard && role !== 'view' && <RowGuard key={name} channel={name} />}
      <Tail key={deletions} path={url`channels/${name}/events?last=20`} />
      <Card title="Subscribers">
        <ConnectionList filter={url`channel=${name}`} />
      </Card>
    </>
  )
}
