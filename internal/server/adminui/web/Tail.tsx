import { useContext, useEffect, useRef, useState } from 'react'
import { ApiError, describe, Role, request } from './api.js'
import { Alert, Badge, Card, time } from './parts.js'

const MAX_ENTRIES = 100
const MAX_CHARACTERS = 2000
const RENDER_MS = 250
const RETRY_MS = 2000

interface Entry {
  serial: number
  received: number
  type: string
  id: string
  data: string
}

/** Reads server-sent events. EventSource cannot send the key in a header. */
async function* events(response: Response): AsyncGenerator<Record<string, string>> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    const blocks = (rest + chunk.value).split('\n\n')
    rest = blocks.pop() ?? ''
    for (const block of blocks) yield Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s, 2)))
  }
}

/** Follows a stream, resuming after interruptions, until it is aborted or rejected. */
async function follow(path: string, signal: AbortSignal, add: (entry: Entry) => void, report: (error: string) => void) {
  let [serial, lastId] = [0, '']
  while (!signal.aborted) {
    try {
      const response = await request(path, { signal, headers: { 'Last-Event-ID': lastId } })
      report('')
      for await (const { event, id = '', data = '' } of events(response)) {
        lastId = id || lastId
        // The text is shown unparsed, so that large numbers keep their digits.
        const shown = data.length > MAX_CHARACTERS ? `${data.slice(0, MAX_CHARACTERS)}…` : data
        if (event) add({ serial: serial++, received: Date.now(), type: event, id, data: shown })
      }
      report('The stream ended. Reconnecting…')
    } catch (error) {
      report(describe(error))
      if (error instanceof ApiError && error.status < 429) return
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
  }
}

function Stream({ path }: { path: string }) {
  const latest = useRef<Entry[]>([])
  const [entries, setEntries] = useState<Entry[]>([])
  const [error, setError] = useState('')
  const [paused, setPaused] = useState(false)
  useEffect(() => {
    const controller = new AbortController()
    const add = (entry: Entry) => {
      latest.current = [entry, ...latest.current.slice(0, MAX_ENTRIES - 1)]
    }
    void follow(path, controller.signal, add, setError)
    return () => controller.abort()
  }, [path])
  useEffect(() => {
    const timer = setInterval(() => paused || setEntries(latest.current), RENDER_MS)
    return () => clearInterval(timer)
  }, [paused])
  return (
    <Card
      title="Live tail"
      tools={
        <button type="button" onClick={() => setPaused(!paused)}>
          {paused ? 'Resume' : 'Pause'}
        </button>
      }
    >
      <Alert text={error} />
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, also by keyboard */}
      <ol className="entries tail" tabIndex={0} aria-label="Events, newest first">
        {entries.map((entry) => (
          <li key={entry.serial}>
            <p className="row muted">
              {time(entry.received)}
              <Badge tone={entry.type === 'skipped' ? 'warning' : 'muted'}>{entry.type}</Badge>
              {entry.id && `offset ${entry.id.split('@')[0]}`}
            </p>
            <pre>{entry.data}</pre>
          </li>
        ))}
      </ol>
    </Card>
  )
}

export function Tail({ path }: { path: string }) {
  if (useContext(Role) !== 'view') return <Stream key={path} path={path} />
  return (
    <Card title="Live tail">
      <p className="muted">Messages need a key with the read role.</p>
    </Card>
  )
}
