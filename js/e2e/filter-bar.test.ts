// A user works a filter bar in Chromium. The list and its total must equal the database's.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import express from 'express'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it } from 'vitest'
import { allowSlowWorker, launch, record, screenshot, screenshotFolder, troubles } from './browser.js'
import { startPostgres } from './postgres.js'
import { servePage } from './react-site.js'
import { DemoServer } from './server.js'
import { startSite } from './site.js'

const SCHEMA = `
CREATE TABLE orders (id int PRIMARY KEY, price numeric NOT NULL, weight int NOT NULL);
CREATE TABLE tags (id int PRIMARY KEY, order_id int NOT NULL REFERENCES orders, name text NOT NULL);
INSERT INTO orders SELECT i, i / 4.0, i * 7 % 300 FROM generate_series(1, 100) i;
INSERT INTO tags SELECT i, i * 3, 'gift' FROM generate_series(1, 30) i`

const config = (database: string, origin: string) => `
database: ${database}
allowed_origins: ${origin}
auth: {anonymous: true}
entities:
  - {name: order, from: orders, visible: "TRUE"}
  - {name: tag, from: tags, visible: "TRUE"}
queries:
  - name: orders
    entity: order
    filter: [price, weight, tags.name]
    order: id
    page: {size: 10}
    include: {tags: {many: tag, by: order_id}}
    guard: public
  - {name: total, entity: order, filter: [price, weight], values: {n: count(*)}, guard: public}
`

const page = (generated: string, url: string) => `
import { useState } from 'react'
import { createClient } from 'tidewire'
import { useLiveQuery, usePagedQuery } from 'tidewire/react'
import { orders, total } from '${generated}'

createClient({ url: '${url}/v1/socket' })

function App() {
  const [price, setPrice] = useState('')
  const [weight, setWeight] = useState(0)
  const [tag, setTag] = useState('')
  const filter = { price: { gte: price || undefined }, weight: { gte: weight } }
  const list = usePagedQuery(orders({ filter: { ...filter, tags: { some: { name: tag || undefined } } } }))
  const count = useLiveQuery(total({ filter }))
  return (
    <>
      <input aria-label="Price" value={price} onChange={(event) => setPrice(event.target.value)} />
      <input aria-label="Tag" value={tag} onChange={(event) => setTag(event.target.value)} />
      <input aria-label="Weight" type="range" max={300} style={{ width: 600 }} value={weight}
        onChange={(event) => setWeight(event.target.valueAsNumber)} />
      <p>{list.status} {list.rows.map(({ id }) => id).join()}; {count.status} {count.rows[0]?.n}</p>
    </>
  )
}`

let browser: Browser
let postgres: NonNullable<Awaited<ReturnType<typeof startPostgres>>>
let server: DemoServer
let site: Awaited<ReturnType<typeof startSite>>

beforeAll(async () => {
  browser = await launch()
  site = await startSite()
  postgres = (await startPostgres()) ?? (await Promise.reject(new Error('PostgreSQL is not installed')))
  postgres.sql(SCHEMA)
  server = await DemoServer.start(config(postgres.url, site.url))
  const generated = server.file('generated.ts')
  writeFileSync(generated, execFileSync(inject('binary'), ['types', '-c', server.file('tidewire.yaml')]))
  await servePage(site.app, page(generated, server.url))
  site.app.use(express.static(fileURLToPath(new URL('../testdata/previous', import.meta.url))))
})
afterAll(async () => {
  await browser?.close()
  site?.stop()
  await server?.stop()
  await postgres?.stop()
})

const select = (text: string) => String(execFileSync('psql', ['-XAt', postgres.url, '-c', `SELECT ${text}`])).trim()

/** Returns what the page has to show for the total's condition, and a further one of the list. */
function expected(where: string, ofList = 'TRUE'): string {
  const ids = `SELECT id FROM orders WHERE ${where} AND ${ofList} ORDER BY id LIMIT 10`
  const text = `'live ' || array_to_string(array(${ids}), ',') || '; live ' || count(*)`
  return select(`${text} FROM orders WHERE ${where}`)
}

it('a typed price, a cleared field and a dragged slider each show what the database has', async () => {
  const tab = await browser.newPage()
  const problems = troubles(tab)
  const { sent } = record(tab)
  // A connection's subscriptions end with it, so only the frames of the latest one count.
  tab.on('websocket', () => sent.splice(0))
  const shown = () => tab.locator('p').innerText()
  await tab.goto(`${site.url}/page`)
  await expect.poll(shown).toBe(expected('TRUE'))

  // The next key comes while the previous query is still subscribed.
  let typed = ''
  for (const key of '10.50') {
    typed += key
    await tab.getByLabel('Price').press(key)
    await expect.poll(shown, { interval: 5 }).toBe(expected(`price >= ${typed}`))
  }
  await tab.getByLabel('Tag').fill('gift')
  await expect.poll(shown).toBe(expected('price >= 10.5', 'id IN (SELECT order_id FROM tags)'))
  await tab.getByLabel('Tag').clear()
  await tab.getByLabel('Price').clear()
  await expect.poll(shown).toBe(expected('TRUE'))

  const slider = tab.getByLabel('Weight')
  const { x = 0, y = 0 } = (await slider.boundingBox()) ?? {}
  await tab.mouse.move(x + 5, y + 5)
  await tab.mouse.down()
  await tab.mouse.move(x + 500, y + 5, { steps: 120 })
  await tab.mouse.up()
  const weight = Number(await slider.inputValue())
  expect(weight).toBeGreaterThan(200)
  await expect.poll(shown).toBe(expected(`weight >= ${weight}`))
  // A query may repeat its subscribe, as after a rate limit, so the last frame of each sid decides.
  const lastFrames = () => new Map(sent.map(({ sid, type }) => [sid, type]))
  await expect.poll(() => [...lastFrames().values()].filter((type) => type === 'subscribe')).toHaveLength(2)

  postgres.sql('UPDATE orders SET weight = 299 WHERE id = 1')
  await expect.poll(shown).toBe(expected(`weight >= ${weight}`))
  await screenshot(tab, { path: `${screenshotFolder('filter-bar')}/dragged.png` })
  expect(problems).toEqual([])
})

it.each(['alone', 'share'])('the previous client follows two spellings of a price (tabs: %s)', async (tabs) => {
  const tab = await browser.newPage()
  const { sockets } = record(tab)
  await allowSlowWorker(tab)
  await tab.goto(site.url)
  await tab.evaluate(`import('/client.js').then(({ createClient }) => {
    const client = createClient({ url: '${server.url}/v1/socket', tabs: '${tabs}' })
    window.totals = ['4', '4.00'].map((gte) => client.query({ query: 'total', input: { filter: { price: { gte } } } }))
    for (const total of totals) total.subscribe(() => {})
  })`)
  const shown = () => tab.evaluate('totals.map((total) => total.getSnapshot().rows[0]?.n).join()')
  const twice = () => select("count(*) || ',' || count(*) FROM orders WHERE price >= 4")
  await expect.poll(shown).toBe(twice())
  postgres.sql('UPDATE orders SET price = 0 WHERE id = (SELECT max(id) FROM orders WHERE price >= 4)')
  await expect.poll(shown).toBe(twice())
  expect(sockets).toHaveLength(tabs === 'share' ? 0 : 1)
})
