import { useState } from 'react'
import { actorOf, call, describe, type Polled, url } from './api.js'
import { Explained, ROW_REASONS } from './Explained.js'
import { Card } from './parts.js'
import type { Explanation } from './types.js'

const REASONS: Record<string, string> = {
  ...ROW_REASONS,
  shown: 'The row guard allows it.',
  'no write': 'The row guard has no write condition, so only backends may publish.',
}

/** Says which condition of a channel's row guard rejects a user. */
export function RowGuard({ channel }: { channel: string }) {
  const [actor, setActor] = useState('{"id":"","claims":{}}')
  const [action, setAction] = useState('subscribe')
  const [result, setResult] = useState<Polled<Explanation>>({})
  return (
    <Card title="Explain the row guard">
      <form
        className="row fields"
        onChange={() => setResult({})}
        onSubmit={(event) => {
          event.preventDefault()
          call<Explanation>(url`row-guards/channel/${channel}?actor=${actorOf(actor)}&action=${action}`).then(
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
          Action
          <select value={action} onChange={(e) => setAction(e.target.value)}>
            <option value="subscribe">Subscribe</option>
            <option value="publish">Publish</option>
          </select>
        </label>
        <button type="submit" className="primary">
          Explain
        </button>
      </form>
      <Explained result={result} reasons={REASONS} />
    </Card>
  )
}
