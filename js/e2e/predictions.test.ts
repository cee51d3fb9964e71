import { execFileSync } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { launch, troubles } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/predictions.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'
import { testSeed } from '../test/support/settings.js'

declare const page: Page

const table = (int: string, real: string, time: string) => `CREATE TABLE things (
  id ${int} PRIMARY KEY, label TEXT NOT NULL, note TEXT, count ${int} NOT NULL, rank ${int},
  price ${real} NOT NULL, weight ${real}, open BOOLEAN NOT NULL, sure BOOLEAN, due ${time}, kind TEXT NOT NULL
)`
const COLUMNS = 'label: $label, note: $note, count: $count, rank: $rank, price: $price, weight: $weight, open: $open, sure: $sure, due: $due'
const config = (database: string) => `
database: ${database}
auth: {anonymous: true}
entities: [{name: thing, from: things, writable: [label, note, count, rank, price, weight, open, sure, due]}]
queries:
  - {name: all, entity: thing, order: id, guard: public}
  - {name: some, entity: thing, where: open OR rank > 5 OR note IS NULL, order: 'weight desc, label', guard: public}
mutations:
  - {name: addThing, entity: thing, insert: {id: $id, kind: $$plain, ${COLUMNS}}, guard: public}
  - {name: changeThing, entity: thing, update: {${COLUMNS}}, guard: public}
  - {name: dropThing, entity: thing, delete: true, guard: public}
`

let browser: Browser
beforeAll(async () => {
  browser = await launch()
})
afterAll(() => browser?.close())

// Shows L36.
it.each(['SQLite', 'PostgreSQL'])('what a page predicts of declared writes is what %s has then', async (kind) => {
  const folder = mkdtempSync(join(inject('folder'), 'predictions-'))
  let database = `sqlite:${join(folder, 'things.db')}`
  if (kind === 'SQLite') execFileSync('sqlite3', [join(folder, 'things.db'), table('INTEGER', 'REAL', 'TEXT')])
  else {
    const postgres = await startPostgres()
    if (!postgres) {
      if (process.env['CI'] === 'true') throw new Error('PostgreSQL is not installed')
      return
    }
    onTestFinished(() => postgres.stop())
    postgres.sql(table('BIGINT', 'DOUBLE PRECISION', 'TIMESTAMPTZ'))
    database = postgres.url
  }
  const file = join(folder, 'tidewire.yaml')
  writeFileSync(file, config(database))
  writeFileSync(join(folder, 'written.ts'), execFileSync(inject('binary'), ['types', '-c', file]))
  const fixture = fileURLToPath(new URL('fixtures/predictions.ts', import.meta.url))
  const entry = join(folder, 'entry.ts')
  writeFileSync(entry, `import { start } from ${JSON.stringify(fixture)}\nimport * as written from './written'\nstart(written)`)

  const server = await DemoServer.start(config(database))
  onTestFinished(() => server.stop())
  const site = await Fixture.serve(server.url, entry)
  onTestFinished(() => site.stop())
  const tab = await browser.newPage()
  const found = troubles(tab)
  await tab.goto(site.url)
  await expect.poll(() => tab.evaluate(() => page.ready()), { timeout: 60_000 }).toBe(true)
  const seed = testSeed() % 1e6
  const { wrong, changed } = await tab.evaluate((seed) => page.run(seed, 150), seed)
  expect(wrong, `seed ${seed}`).toEqual([])
  expect(changed).toBeGreaterThan(100)
  expect(found).toEqual([])
})
