// Shows a board on each of many screens, with a QueryClient each. A screen polls, or has a
// connection to Tidewire. The standard input has the settings as JSON. Once all screens have their
// rows, this serves:
//
//   GET /fetches  the fetches that have ended
//   GET /N        the rows of screen N
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { environmentManager, QueryClient, QueryObserver } from '@tanstack/query-core'

/** The screens open evenly over this time, which also spreads their polls. */
const OPENING_MS = 5000

const { port, tidewire, dist, pollMs, screens } = await json(process.stdin)
const { createClient } = await import(`${dist}/index.js`)
const { keepFresh } = await import(`${dist}/refetch/index.js`)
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
  let known = new Set()

  async function queryFn() {
    const start = Math.round(1000 * (performance.timeOrigin + performance.now()))
    const response = await fetch(url)
    if (!response.ok) throw new Error(`${url} has status ${response.status}`)
    const text = await response.text()
    const rows = JSON.parse(text)
    const titles = new Set(rows.map(({ title }) => title))
    fetches.push({ start, changed: text !== previous, titles: [...titles.difference(known)] })
    previous = text
    known = titles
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
  response.end(JSON.stringify(url === '/fetches' ? fetches : rowsOf[url.slice(1)]()))
}).listen(port, '127.0.0.1')
