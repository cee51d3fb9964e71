import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { cpus, loadavg } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest'
import { launch } from './browser.js'
import type { Figures } from './figures/page.js'
import { Fixture } from './fixture.js'
import { installLocked } from './locked.js'
import { DemoServer } from './server.js'
import { expectFast, SPEED } from '../test/support/settings.js'

declare const page: Figures

const js = fileURLToPath(new URL('..', import.meta.url))
const config = (database: string) => `
database: sqlite:${database}
auth: {anonymous: true}
entities: [{name: card, from: cards, writable: [title, position]}]
queries: [{name: board, entity: card, order: position, guard: public}]
mutations: [{name: change, entity: card, update: {title: $title, position: $position}, guard: public}]
`
const middle = (values: readonly number[]) => [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN
const ms = (value: number | undefined) => (value === undefined ? '–' : value.toFixed(value < 10 ? 2 : 0))

// What is wanted of Tidewire, in ms: a write, a cold start, 500 writes. A machine that does other
// work too may take five times as long.
const TARGETS = [0.3, 20, 2000]
const SLACK = 5

// The figures of bench/README.md. It installs Replicache for itself.
describe.runIf(SPEED)('a list of 1,000 rows in the browser', { timeout: 300_000 }, () => {
  let browser: Browser
  let server: DemoServer
  let folder: string
  const table: string[] = []
  beforeAll(async () => {
    folder = mkdtempSync(join(inject('folder'), 'figures-'))
    installLocked('replicache', folder, '--ignore-scripts')
    const database = join(folder, 'cards.db')
    execFileSync('sqlite3', [database, `CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT NOT NULL, position REAL NOT NULL);
      WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 1000) INSERT INTO cards SELECT id, 'Card ' || id, id FROM n`])
    ;[browser, server] = await Promise.all([launch(), DemoServer.start(config(database))])
  })
  afterAll(async () => {
    await browser?.close()
    await server?.stop()
    console.log([`${cpus().length} cores, load ${loadavg().map((load) => load.toFixed(1)).join(' ')}`, '', '| | write to list | cold start | 500 writes at 50 ms | KB |', '|---|---|---|---|---|', ...table].join('\n'))
  })

  it.each([
    ['Tidewire', 'tidewire.ts', "export * from './dist/index.js'; export * from './dist/local/index.js'"],
    ['TanStack DB', 'tanstack-db.ts', "export * from '@tanstack/db'"],
    ['Replicache', 'replicache.js', "export * from 'replicache'"],
  ])('%s', async (name, file, contents) => {
    const nodePaths = [join(folder, 'node_modules')]
    const site = await Fixture.serve(server.url, resolve(js, 'e2e/figures', file), { nodePaths, precise: true })
    onTestFinished(() => site.stop())
    const context = await browser.newContext()
    onTestFinished(() => context.close())
    const tab = await context.newPage()
    const open = async () => {
      await tab.goto(site.url)
      await expect.poll(() => tab.evaluate(() => page.ready()), { timeout: 60_000 }).toBe(true)
    }
    await open()
    const writes = await tab.evaluate(async () => {
      const took: number[] = []
      for (let i = 0; i < 300; i++) took.push(await page.write(1 + ((i * 37) % 1000), ((i * 7919) % 1000) + 0.5))
      // The first ones warm up.
      return took.slice(100)
    })

    const cold: number[] = []
    for (let i = 0; i < 11; i++) {
      // What is kept is written within a second.
      if (!i) await tab.waitForTimeout(2500)
      await open()
      const took = await tab.evaluate(() => page.cold())
      if (took !== undefined) cold.push(took)
    }

    let drained: number | undefined
    if (await tab.evaluate(() => !!page.drain)) {
      await context.setOffline(true)
      const drain = tab.evaluate(() => page.drain?.(500))
      await tab.waitForTimeout(2000)
      const network = await context.newCDPSession(tab)
      await context.setOffline(false)
      await network.send('Network.emulateNetworkConditions', { offline: false, latency: 50, downloadThroughput: -1, uploadThroughput: -1 })
      drained = await drain
    }

    const { outputFiles } = await build({ stdin: { contents, resolveDir: js }, nodePaths, bundle: true, minify: true, format: 'esm', target: 'es2022', write: false, define: { 'process.env.NODE_ENV': '"production"' }, external: ['./relay/open.js'] })
    const size = gzipSync(outputFiles[0]?.contents ?? '', { level: 9 }).length
    const figures = [middle(writes), cold.length ? middle(cold) : undefined, drained]
    table.push(`| ${name} | ${figures.map(ms).join(' | ')} | ${(size / 1024).toFixed(1)} |`)
    if (name === 'Tidewire') for (const [i, target] of TARGETS.entries()) expectFast(figures[i], SLACK * target)
  })
})
