// Shows a board on each of many screens, with a QueryClient each. A screen polls, or has a
// connection to Tidewire. The standard input has the settings as JSON. Once all screens have their
// rows, this serves:
//
//   GET /fetches  the fetches that have ended since the last call
//   GET /N        the rows of screen N
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { environmentManager, QueryClient, QueryObserver } from '@tanstack/query-core'
import { createClient } from '../../js/dist/index.js'
import { keepFresh } from '../../js/dist/refetch/index.js'

/** The screens open evenly over this time, which also spreads their polls. */
const OPENING_MS = 5000

const { port, tidewire, pollMs, screens } = await json(process.stdin)
const fetches = []
// On a server, TanStack Query would not poll.
environmentManager.setIsServer(() => false)

/** Opens a screen, and returns a function that returns its rows. */
async function open({ url, token }, screen) {
  await sleep((OPENING_MS * screen) / screens.length)
  const queryClient = new QueryClient()
  const connect = () => createClient({ url: `ws://${tidewire}/v1/socket`, token })
  const { fetch } = pollMs ? globalThis : keepFresh(connect(), queryClient)
  let previous

  async function queryFn() {
    const start = Math.round(1000 * (performance.timeOrigin + performance.now()))
    const response = await fetch(url)
    if (!response.ok) throw new Error(`${url} has status ${response.status}`)
    const text = await response.text()
    const rows = JSON.parse(text)
    fetches.push({ screen, start, stamp: Math.max(...rows.map(({ stamp }) => stamp)), changed: text !== previous })
    previous = text
    return rows
  }

  const observer = new QueryObserver(queryClient, { queryKey: ['board'], queryFn, refetchInterval: pollMs })
  await new Promise((resolve, reject) => {
    observer.subscribe(({ data, error }) => (error ? reject(error) : data && resolve()))
  })
  return () => observer.getCurrentResult().data
}

const rowsOf = await Promise.all(screens.map(open))
createServer(({ url }, response) => {
  response.end(JSON.stringify(url === '/fetches' ? fetches.splice(0) : rowsOf[url.slice(1)]()))
}).listen(port, '127.0.0.1')
