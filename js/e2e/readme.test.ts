// Follows the README in an application on Express, and then takes that application to production
// with a declared query beside its endpoint, as the guide "Live endpoints" prints it.
import { execSync } from 'node:child_process'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseEnv } from 'node:util'
import type { Browser } from 'playwright-core'
import postgres from 'postgres'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import * as endpoints from '../src/endpoints/index.js'
import { launch, record, troubles } from './browser.js'
import { bundle } from './fixture.js'
import { GuideApp } from './guide-app.js'
import { SECRET, sign } from './jwt.js'
import { proxyTo, runNginx } from './nginx.js'
import { startPostgres } from './postgres.js'
import { runPrinted } from './printed.js'
import { freePort } from './server.js'
import { documented, startSite } from './site.js'

const BEFORE_PAGE = `import { QueryClient, QueryObserver } from '@tanstack/query-core'
const queryClient = new QueryClient()
`
const AFTER_PAGE = `new QueryObserver(queryClient, tasks).subscribe(({ data = [] }) => {
  document.body.textContent = data.map(({ title }) => title).join()
})`
/** What the page with both levels takes for given. */
const OUTPUTS = `
function show(report) { document.querySelector('#report').textContent = report?.count }
function draw(rows) { document.querySelector('#tasks').textContent = rows.map(({ title }) => title).join() }`
const NODE_PATHS = ['node_modules', '../node_modules'].map((path) => fileURLToPath(new URL(path, import.meta.url)))

/** Returns the code that a diff leaves. */
const applied = (diff: string) => diff.replace(/^-.*\n/gm, '').replace(/^[+ ]/gm, '')

const app = new GuideApp()
const inApp = (name: string) => join(app.folder, name)
const cleanups: (() => unknown)[] = [() => app.stopAll(), () => vi.unstubAllEnvs()]
let database: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let site: Awaited<ReturnType<typeof startSite>>
let browser: Browser
let tidewireUrl: string
let port: number
let sql: postgres.Sql

const readme = (text: string) => documented('../README.md', text).replace(':8080', `:${port}`)

beforeAll(async () => {
  database = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  cleanups.push(() => database.stop())
  database.sql(`CREATE TABLE tasks (id serial PRIMARY KEY, owner text, title text);
    INSERT INTO tasks (owner, title) VALUES ('ann', 'old')`)
  site = await startSite()
  cleanups.push(site.stop)
  port = await freePort()
  tidewireUrl = `http://127.0.0.1:${port}`

  writeFileSync(inApp('.env'), `DATABASE_URL=${database.url}`)
  execSync(readme('init --live').split('\n')[0] ?? '', { cwd: app.folder, env: app.env })
  const env = parseEnv(readFileSync(inApp('.env'), 'utf8'))
  vi.stubEnv('TIDEWIRE_KEY', env.TIDEWIRE_KEY)
  vi.stubEnv('TIDEWIRE_URL', tidewireUrl)
  const backend = await runPrinted(applied(readme('liveEndpoints')), {
    given: { app: site.app, postgres, process: { env } },
    modules: { 'tidewire/endpoints': endpoints },
  })
  sql = backend.sql
  cleanups.push(() => sql.end())
  browser = await launch()
  cleanups.push(() => browser.close())
})
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup()
})

async function startTidewire(command: string): Promise<void> {
  const server = await app.start(command, `${tidewireUrl}/readyz`)
  onTestFinished(() => app.stop(server))
}

/** Serves a script in a page of the application. */
async function addPage(name: string, code: string): Promise<void> {
  writeFileSync(inApp(`${name}.ts`), code)
  const script = await bundle(inApp(`${name}.ts`), { entry: 'package', nodePaths: NODE_PATHS })
  const html = `<!doctype html><p id="report"></p><p id="tasks"></p><script type="module" src="/${name}.js"></script>`
  site.app.get(`/${name}`, (_, res) => void res.send(html))
  site.app.get(`/${name}.js`, (_, res) => void res.type('js').send(script))
}

/** Opens a page, and waits until it has subscribed to a ticket. */
async function open(url: string) {
  const tab = await browser.newPage()
  onTestFinished(() => tab.close())
  const problems = troubles(tab)
  const frames = record(tab)
  await tab.goto(url)
  // A page without a ticket would poll, and show the same.
  await expect.poll(() => frames.sent.some(({ ticket }) => ticket && ticket !== 'none')).toBe(true)
  const shows = (selector: string) => expect.poll(() => tab.textContent(selector))
  return { problems, frames, shows }
}

it("a page shows another program's change", async () => {
  await startTidewire(`${readme('init --live').split('\n')[1]} --no-open --port ${port}`)
  await addPage('readme', BEFORE_PAGE + applied(readme('keepFresh(')) + AFTER_PAGE)
  const { problems, frames, shows } = await open(`${site.url}/readme`)
  await shows('body').toBe('old')

  database.sql("UPDATE tasks SET title = 'new'")
  await shows('body').toBe('new')
  expect(frames.received.map(({ type }) => type)).toContain('changed')
  expect(problems).toEqual([])
})

it('one file and one page have both levels, under serve and behind nginx', async () => {
  const guide = (text: string) => documented('guides/live-endpoints.md', text)
  database.sql("UPDATE tasks SET title = 'first'")
  appendFileSync(inApp('.env'), `\nJWT_SECRET=${SECRET}\n`)
  writeFileSync(inApp('tidewire.yaml'), guide('name: myTasks'))
  await startTidewire(`tidewire serve --addr 127.0.0.1:${port}`)
  const nginx = await runNginx(`${proxyTo(tidewireUrl)} location / { proxy_pass ${site.url}; }`, '/')
  onTestFinished(() => void nginx.stop())
  site.app.post('/token', (_, res) => void res.type('text').send(sign({ sub: 'ann' })))
  site.app.get('/api/report', async (_, res) => void res.json((await sql`SELECT count(*) FROM tasks`)[0]))
  await addPage('both', guide('QueryObserver') + OUTPUTS)

  const { problems, frames, shows } = await open(`${nginx.url}/both`)
  await shows('#report').toBe('1')
  await shows('#tasks').toBe('first')
  database.sql("INSERT INTO tasks (owner, title) VALUES ('bob', 'hidden'), ('ann', 'second')")
  await shows('#report').toBe('3')
  await shows('#tasks').toBe('first,second')
  expect(frames.received.map(({ type }) => type)).toEqual(expect.arrayContaining(['changed', 'patch']))
  expect(frames.sockets).toHaveLength(1)
  expect(problems).toEqual([])
})
