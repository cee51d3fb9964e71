// Follows the README's live endpoint as it is printed, in an application on Express.
import { execSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseEnv } from 'node:util'
import postgres from 'postgres'
import { expect, it, onTestFinished } from 'vitest'
import * as endpoints from '../src/endpoints/index.js'
import { launch, record, troubles } from './browser.js'
import { bundle } from './fixture.js'
import { GuideApp } from './guide-app.js'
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
const NODE_PATHS = ['node_modules', '../node_modules'].map((path) => fileURLToPath(new URL(path, import.meta.url)))

/** Returns the code that a diff leaves. */
const applied = (diff: string) => diff.replace(/^-.*\n/gm, '').replace(/^[+ ]/gm, '')

it("a page shows another program's change", async () => {
  const database = await startPostgres()
  if (!database) throw new Error('PostgreSQL is not installed')
  onTestFinished(() => database.stop())
  database.sql("CREATE TABLE tasks (id serial PRIMARY KEY, title text); INSERT INTO tasks (title) VALUES ('old')")
  const site = await startSite()
  onTestFinished(site.stop)
  const port = await freePort()
  const printed = (text: string) =>
    documented('../README.md', text).replace('http://localhost:3000', site.url).replace(':8080', `:${port}`)

  const app = new GuideApp()
  onTestFinished(() => app.stopAll())
  writeFileSync(join(app.folder, '.env'), `DATABASE_URL=${database.url}`)
  writeFileSync(join(app.folder, 'tidewire.yaml'), printed('env_file'))
  const [addKey = '', dev = ''] = printed('openssl').split('\n')
  execSync(addKey, { cwd: app.folder })
  await app.start(`${dev} --no-open --port ${port}`, `http://127.0.0.1:${port}/readyz`)

  const env = parseEnv(readFileSync(join(app.folder, '.env'), 'utf8'))
  const { sql } = await runPrinted(applied(printed('liveEndpoints')), {
    given: { app: site.app, postgres, process: { env } },
    modules: { 'tidewire/endpoints': endpoints },
  })
  onTestFinished(() => sql.end())

  const source = join(app.folder, 'page.js')
  writeFileSync(source, BEFORE_PAGE + applied(printed('keepFresh(')) + AFTER_PAGE)
  const script = await bundle(source, { entry: 'package', nodePaths: NODE_PATHS })
  site.app.get('/page', (_, res) => void res.send('<!doctype html><script type="module" src="/page.js"></script>'))
  site.app.get('/page.js', (_, res) => void res.type('js').send(script))

  const browser = await launch()
  onTestFinished(() => browser.close())
  const tab = await browser.newPage()
  const problems = troubles(tab)
  const frames = record(tab)
  await tab.goto(`${site.url}/page`)
  // A page without a ticket would poll, and show the same.
  await expect.poll(() => frames.sent.some(({ ticket }) => ticket && ticket !== 'none')).toBe(true)
  await expect.poll(() => tab.textContent('body')).toBe('old')

  database.sql("UPDATE tasks SET title = 'new'")
  await expect.poll(() => tab.textContent('body')).toBe('new')
  expect(frames.received.map(({ type }) => type)).toContain('changed')
  expect(problems).toEqual([])
})
