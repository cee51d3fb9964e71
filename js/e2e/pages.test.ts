// The script of server-rendered pages from end to end: Express, the server, htmx and Chromium.
import { readFileSync } from 'node:fs'
import type { Browser, Page } from 'playwright-core'
import postgres from 'postgres'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { liveEndpoints } from '../src/endpoints/index.js'
import { launch, record, troubles } from './browser.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'
import { startSite } from './site.js'

const KEY = 'backend-key-0123456789'

let browser: Browser
let database: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let site: Awaited<ReturnType<typeof startSite>>
let server: DemoServer
let sql: postgres.Sql

const item = (title: string) => `<li>${title} <button hx-get="/hello" hx-swap="outerHTML">Greet</button></li>`

/** Markup that an inline script changes. */
const drawn = (count: number) => `
  <div id="chart"><canvas></canvas><select><option>${count}</option></select><i>loading</i></div>
  <script>
    const [canvas, select, note] = document.querySelector('#chart').children
    canvas.width = 40
    canvas.className = 'drawn'
    const picker = document.createElement('span')
    select.replaceWith(picker)
    picker.append(select)
    note.remove()
  </script><p id="count">${count}</p>`

beforeAll(async () => {
  browser = await launch()
  site = await startSite()
  database = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  database.sql('CREATE TABLE tasks (id serial PRIMARY KEY, team integer, title text, views integer DEFAULT 0)')
  server = await DemoServer.start(`{database: "${database.url}", backend_keys: [{name: app, key: ${KEY}}]}`)
  const live = liveEndpoints({ url: server.url, key: KEY, timeoutMs: 5000, pages: true })
  sql = live.trace(postgres(database.url))
  site.app.use(live.middleware)
  site.app.get('/:name.js', (req, res) => {
    res.type('js').send(readFileSync(new URL(`node_modules/${req.params.name}/dist/htmx.js`, import.meta.url)))
  })
  site.app.get('/hello', (_, res) => void res.send('<b>Hello</b>'))
  site.app.get('/away', (_, res) => void res.send('<h1>Sign in</h1>'))
  site.app.post('/add/:team', async (req, res) => {
    await sql`insert into tasks (team, title) values (${req.params.team}, 'own')`
    res.send(item('own'))
  })
  site.app.get('/:kind/:team', async (req, res) => {
    const { kind, team } = req.params
    const titles = (await sql`select title from tasks where team = ${team} order by id`).map(({ title }) => title)
    if (titles.includes('secret')) return res.redirect('/away')
    if (kind === 'counted') await sql`update tasks set views = views + 1 where team = ${team}`
    const policy = "script-src 'nonce-abc' 'strict-dynamic'; require-trusted-types-for 'script'; trusted-types 'none'"
    if (kind === 'strict') res.set('Content-Security-Policy', policy)
    res.send(`<!doctype html><html><head><title>${titles.length} tasks</title>
      ${kind.startsWith('htmx') ? `<script src="/${kind}.js"></script>` : ''}</head><body>
      ${kind === 'drawn' ? drawn(titles.length) : ''}
      <ul>${titles.map(item).join('')}</ul><input aria-label="Note">
      <a hx-boost="true" href="/${kind}/${Number(team) + 1}">Next</a>
      <button hx-post="/add/${team}" hx-target="ul" hx-swap="beforeend">Add</button></body></html>`)
  })
})

afterAll(async () => {
  await browser?.close()
  site?.stop()
  await sql?.end()
  await server?.stop()
  await database?.stop()
})

const add = (team: number, title: string) => sql`insert into tasks (team, title) values (${team}, ${title})`
const stateOf = (tab: Page) => expect.poll(() => tab.getAttribute('html', 'data-tidewire-state'))
const shows = (tab: Page, ...titles: string[]) =>
  expect.poll(async () => (await tab.locator('li').allInnerTexts()).map((text) => text.split(' ')[0])).toEqual(titles)

async function open(path: string, state = 'live') {
  const tab = await browser.newPage()
  onTestFinished(() => tab.close())
  const watched = { problems: troubles(tab), frames: record(tab) }
  await tab.goto(`${site.url}${path}`)
  await stateOf(tab).toBe(state)
  return Object.assign(tab, watched)
}

it('a page under a strict policy shows changes while its user types', async () => {
  const tab = await open('/strict/10')
  await tab.getByLabel('Note').fill('Buy')
  for (const title of ['a', 'b']) {
    await add(10, title)
    await expect.poll(() => tab.locator('li').last().innerText()).toContain(title)
  }
  await tab.keyboard.type(' rope')
  expect([await tab.title(), await tab.getByLabel('Note').inputValue()]).toEqual(['2 tasks', 'Buy rope'])
  expect(tab.frames.received.map(({ type }) => type)).toContain('changed')
  expect(tab.problems).toEqual([])
})

it.each([
  ['htmx.org', 20],
  ['htmx-2', 25],
])("%s works in new rows, after the user's own write, and across visits", async (name, team) => {
  const tab = await open(`/${name}/${team}`)
  await add(team, 'a')
  await tab.getByRole('button', { name: 'Greet' }).click()
  await tab.getByText('Hello').waitFor()
  await tab.getByRole('button', { name: 'Add' }).click()
  await shows(tab, 'a', 'own')
  await add(team, 'b')
  await shows(tab, 'a', 'own', 'b')

  const visit = tab.waitForResponse(`**/${team + 1}`)
  await tab.getByText('Next').click()
  const ticket = await (await visit).headerValue('Tidewire-Ticket')
  await expect.poll(() => tab.frames.sent.map((frame) => frame.ticket)).toContain(ticket)
  await add(team + 1, 'c')
  await shows(tab, 'c')
  await add(team, 'd')
  await tab.goBack()
  await shows(tab, 'a', 'own', 'b', 'd')
  expect(tab.problems).toEqual([])
})

it('the first merge keeps the work of inline scripts', async () => {
  await add(15, 'a')
  const tab = await open('/drawn/15')
  await add(15, 'b')
  await expect.poll(() => tab.innerText('#count')).toBe('2')
  const chart = '<canvas width="40" class="drawn"></canvas><span><select><option>2</option></select></span>'
  expect([await tab.innerHTML('#chart'), tab.problems]).toEqual([chart, []])
})

it('a lost page says so, and keeps what its user has typed', async () => {
  const tab = await open('/strict/30')
  await tab.getByLabel('Note').fill('mine')
  await add(30, 'secret')
  await tab.getByText('This page is no longer available.').waitFor()
  await stateOf(tab).toBe('ended')
  expect([await tab.getByLabel('Note').inputValue(), tab.problems]).toEqual(['mine', []])
})

it('a page that writes is paused, and offers the change of another request', async () => {
  await add(40, 'a')
  const [paused, other] = [await open('/counted/40', 'paused'), await open('/plain/40')]
  await add(40, 'b')
  await shows(other, 'a', 'b')
  await expect.poll(() => paused.locator('tidewire-notice').count()).toBe(1)
  await shows(paused, 'a')
  expect([...(await sql`select sum(views) from tasks`)]).toEqual([{ sum: '1' }])
})
