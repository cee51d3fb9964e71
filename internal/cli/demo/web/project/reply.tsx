import { useState } from 'react'
import { useConnection, useLiveQuery, useStream } from 'tidewire/react'
import { startReply } from './backend.js'
import { projects } from './definitions.js'
import { Section } from './parts.js'
import type { User } from './user.js'

export function Reply({ user: { client } }: { user: User }) {
  const { rows, status } = useLiveQuery(projects(), { client })
  // The name is kept when its row goes, so that it is the server which ends the stream.
  const [name, setName] = useState<string>()
  const newest = rows[0]?.reply
  if (newest && newest !== name) setName(newest)
  const reply = useStream(name, { client })
  const isDenied = reply.status === 'refused' || (status === 'live' && rows.length === 0 && reply.status !== 'live')
  const isOnline = useConnection({ client }).status === 'connected'
  const [hasFailed, setFailed] = useState(false)

  function askAgain() {
    setFailed(false)
    startReply().catch(() => setFailed(true))
  }

  return (
    <Section title="AI reply" feature="durable stream" status="scripted, no model">
      <p className={isDenied ? 'box reply denied' : 'box reply'}>
        {isDenied ? 'The server has cut off the stream.' : reply.text}
      </p>
      <p className="again">
        <button type="button" disabled={isDenied || !isOnline} onClick={askAgain}>
          Ask again
        </button>
        {hasFailed && <span role="alert">That did not work. Is the demo still running?</span>}
      </p>
    </Section>
  )
}
