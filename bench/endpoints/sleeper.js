// A large backend, whose workers read one row and then sleep. The standard input has the settings
// as JSON. It serves:
//
//   GET /page            the name of workspace 0, after 100 ms
//   GET /report          the name of workspace 1, after 5 s
//   GET /stall?ms=10000  makes all workers hang for that time, as behind a lock
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

const WORKERS = 64
const ROUTES = { '/page': { workspace: 0, ms: 100 }, '/report': { workspace: 1, ms: 5000 } }

const { port, database, tidewire, dist } = await json(process.stdin)
const { liveEndpoints } = await import(`${dist}/endpoints/index.js`)
const live = liveEndpoints({ url: `http://${tidewire}`, key: 'bench-backend-key-of-at-least-32-bytes' })
const pool = live.trace(new pg.Pool({ connectionString: database }))
const queue = []
let idleWorkers = WORKERS
let stall

const work = live.node(async (request, response) => {
  const { workspace, ms } = ROUTES[request.url]
  const { rows } = await pool.query({ name: 'name', text: 'SELECT name FROM workspace WHERE id = $1' }, [workspace])
  await sleep(ms)
  await stall
  response.setHeader('Content-Type', 'application/json')
  response.end(JSON.stringify(rows))
})

/** Waits for a worker outside the adapter, which therefore does not see the queue. */
async function enqueue(request, response) {
  if (idleWorkers > 0) idleWorkers--
  else await new Promise((resolve) => queue.push(resolve))
  await work(request, response)
  if (queue.length > 0) queue.shift()()
  else idleWorkers++
}

function serve(request, response) {
  const { pathname, searchParams } = new URL(request.url, 'http://backend')
  if (pathname in ROUTES) return enqueue(request, response)
  if (pathname === '/stall') stall = sleep(Number(searchParams.get('ms')))
  response.end()
}

createServer({ keepAliveTimeout: 60_000 }, serve).listen({ port, host: '127.0.0.1', backlog: 2048 })
