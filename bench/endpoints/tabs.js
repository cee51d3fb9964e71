// Shows one page in many tabs. A tab polls, or refreshes as the script of HTML pages does, with a
// socket of its own. Of a response it reads only the highest revision, such as 7 in "rev-7". The
// standard input has the settings as JSON. Once all tabs are open, this serves:
//
//   GET /refreshes         for each tab, the refreshes that have ended
//   GET /revisions         for each tab, the revision that it shows
//   GET /hidden, /visible  gives all tabs that visibility
import { readFile } from 'node:fs/promises'
import { Agent, createServer, get } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

const TIMEOUT_MS = 25_000
/** The time between the openings of two sockets. */
const OPENING_MS = 2
const FAILURE = { status: 0, headers: {} }

const { port, dist, socket, url, cookie, live, count, pollMs } = await json(process.stdin)
const agent = new Agent({ keepAlive: true, maxFreeSockets: count, timeout: 30_000 })
const headers = { Cookie: cookie, Accept: 'text/html', ...(!pollMs && { 'Tidewire-Live': live }) }

// An EventTarget would compare each new listener with those of all other tabs.
const visibilityListeners = []
globalThis.document = {
  visibilityState: 'visible',
  addEventListener(type, listener) {
    if (type === 'visibilitychange') visibilityListeners.push(listener)
  },
}
globalThis.addEventListener = () => {}
const { Follower, refresherOf } = await importInternals()

/** Returns the exports of the chunks behind `tidewire/refetch`, whose names differ by build. */
async function importInternals() {
  const entry = await readFile(`${dist}/refetch/index.js`, 'utf8')
  const chunks = entry.match(/chunk-\w+\.js/g).map((name) => import(`${dist}/${name}`))
  return Object.assign({}, ...(await Promise.all(chunks)))
}

/** Requests the page. A network error and a timeout have status 0. */
function load() {
  return new Promise((resolve) => {
    const request = get(url, { agent, headers }, (response) => {
      let body = ''
      response.setEncoding('latin1')
      response.on('data', (chunk) => {
        body += chunk
      })
      response.on('end', () => {
        const revision = Math.max(0, ...(body.match(/(?<=rev-)\d+/g) ?? []))
        resolve({ status: response.statusCode, headers: response.headers, revision })
      })
    })
    const timer = setTimeout(() => request.destroy(), TIMEOUT_MS)
    request.on('error', () => resolve(FAILURE))
    request.on('close', () => {
      clearTimeout(timer)
      setImmediate(resolve, FAILURE)
    })
  })
}

class Tab {
  revision = 0
  refreshes = []

  async refresh() {
    const response = await load()
    const failed = response.status !== 200
    if (!failed) this.revision = response.revision
    this.refreshes.push({ end: Date.now(), revision: this.revision, failed })
    return response
  }

  /** Polls at a fixed rate, unless a response takes longer than the interval. */
  async poll(firstMs) {
    await sleep(firstMs)
    for (;;) await Promise.all([this.refresh(), sleep(pollMs)])
  }

  /** Does what `LivePage` does for a page that has been loaded with a response. */
  follow(id, first) {
    // Each address has a refresher and a socket of its own.
    const refresher = refresherOf(`http://${socket}?tab=${id}`)
    const end = ({ status, headers }, after) => {
      const ticket = headers['tidewire-ticket']
      if (status !== 200) follower.ended({ coverage: 'failed', tickets: [] })
      else follower.ended({ coverage: ticket ? 'complete' : 'missing', tickets: ticket ? [{ ticket, after }] : [] })
    }
    const refetch = async (reason) => {
      const after = refresher.signals.latest
      follower.began(reason)
      const response = await this.refresh()
      refresher.observe({ status: response.status })
      end(response, after)
    }
    const subject = { name: url, isRepeatable: true, startAt: (dueAt) => dueAt, refetch, onState() {} }
    const follower = new Follower(refresher, subject, { isBlind: true })
    follower.show()
    end(first)
  }
}

const first = await load()
if (first.status !== 200) throw new Error(`${url} has status ${first.status}`)
const tabs = Array.from({ length: count }, () => new Tab())
for (const [id, tab] of tabs.entries()) {
  if (pollMs) {
    void tab.poll((pollMs * id) / count)
  } else {
    tab.follow(id, first)
    await sleep(OPENING_MS)
  }
}

createServer((request, response) => {
  const name = request.url.slice(1)
  if (name === 'refreshes') return response.end(JSON.stringify(tabs.map((tab) => tab.refreshes)))
  if (name === 'revisions') return response.end(JSON.stringify(tabs.map((tab) => tab.revision)))
  if (name !== document.visibilityState) {
    document.visibilityState = name
    for (const listener of visibilityListeners) listener()
  }
  response.end()
}).listen(port, '127.0.0.1')
