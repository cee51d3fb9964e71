// Times the refresh of a server-rendered table: Express, the server, the script and Chromium.
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import postgres from 'postgres'
import { expect, it, onTestFinished } from 'vitest'
import { liveEndpoints } from '../src/endpoints/index.js'
import { SPEED } from '../test/support/settings.js'
import { launch } from './browser.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'
import { startSite } from './site.js'

const KEY = 'backend-key-0123456789'
const ROUNDS = 9
/** This keeps the page within its budget of requests. */
const PAUSE_MS = 2000

interface Task {
  id: number
  title: string
}

const cells = ({ id, title }: Task) =>
  `<td><input type=checkbox name=ids value=${id}><td><a href=/tasks/${id}>${title}</a><td><span class=state>open</span>`
/** As in Rails, each form has a token that differs in each response. */
const form = ({ id }: Task) =>
  `<td><form action=/tasks/${id} method=post><input type=hidden name=token value=${randomUUID()}><button>Delete</button></form>`
const ROWS = { links: cells, forms: (task: Task) => cells(task) + form(task) }

/** Notes in the page when each refresh has arrived, and when it has been merged. */
function noteRefreshes(): void {
  const { send } = XMLHttpRequest.prototype
  let arrivedAt = 0
  XMLHttpRequest.prototype.send = function () {
    this.addEventListener('load', () => {
      arrivedAt = performance.now()
    })
    send.call(this)
  }
  document.addEventListener('tidewire:morph', () => {
    Object(window).merged = { at: Date.now(), blockedMs: performance.now() - arrivedAt }
  })
}

const median = (values: number[]) => [...values].sort((a, b) => a - b)[values.length >> 1]?.toFixed(1)

async function openTable(count: number, kind: keyof typeof ROWS) {
  const database = await startPostgres()
  if (!database) throw new Error('PostgreSQL is not installed')
  onTestFinished(() => database.stop())
  database.sql(`CREATE TABLE tasks (id serial PRIMARY KEY, team integer DEFAULT 1, title text);
    INSERT INTO tasks (title) SELECT 'Task ' || n FROM generate_series(1, ${count}) n`)
  const server = await DemoServer.start(`{database: "${database.url}", backend_keys: [{name: app, key: ${KEY}}]}`)
  onTestFinished(() => server.stop())
  const live = liveEndpoints({ url: server.url, key: KEY, timeoutMs: 5000, pages: true })
  const sql = live.trace(postgres(database.url))
  onTestFinished(() => sql.end())
  const site = await startSite()
  onTestFinished(() => site.stop())
  site.app.use(live.middleware)
  site.app.get('/tasks', async (_, res) => {
    const tasks = await sql<Task[]>`select id, title from tasks where team = 1 order by id desc`
    const rows = tasks.map((task) => `<tr>${ROWS[kind](task)}</tr>`).join('\n')
    res.send(`<!doctype html><html><head><title>Tasks</title></head><body><table>${rows}</table></body></html>`)
  })
  const browser = await launch()
  onTestFinished(() => browser.close())
  const tab = await browser.newPage()
  await tab.addInitScript(noteRefreshes)
  await tab.goto(`${site.url}/tasks`)
  return { sql, tab }
}

it.runIf(SPEED).each([
  [100, 'links'],
  [100, 'forms'],
  [5000, 'links'],
  [5000, 'forms'],
] as const)('%i rows with %s', { timeout: 120_000 }, async (count, kind) => {
  const { sql, tab } = await openTable(count, kind)
  const delays = []
  const blocks = []
  for (let round = 0; round < ROUNDS; round++) {
    await sleep(round ? PAUSE_MS : 2 * PAUSE_MS)
    await tab.evaluate('window.merged = undefined')
    const title = `Changed ${round}`
    if (round % 2) await sql`insert into tasks (title) values (${title})`
    else await sql`update tasks set title = ${title} where id = ${count / 2}`
    const committedAt = Date.now()
    const { at, blockedMs } = await (
      await tab.waitForFunction<{ at: number; blockedMs: number }>('window.merged')
    ).jsonValue()
    expect(await tab.evaluate(() => document.body.textContent)).toContain(title)
    delays.push(at - committedAt)
    blocks.push(blockedMs)
  }
  console.log(`${count} rows with ${kind}: merged ${median(delays)} ms after the commit, in ${median(blocks)} ms`)
})
