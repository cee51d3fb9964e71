import { fileURLToPath } from 'node:url'
import type { Page as Tab } from 'playwright-core'
import { expect, it, onTestFinished } from 'vitest'
import { expectFast, SPEED } from '../test/support/settings.js'
import { allowSlowWorker, launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page, Route } from './fixtures/instant.js'
import { startGeneratedApp } from './generated-app.js'
import { Proxy as Network } from './proxy.js'

declare const page: Page

const schema = (issues: number) => `
CREATE TABLE issues (id integer PRIMARY KEY, project int NOT NULL DEFAULT 0, state int NOT NULL DEFAULT 0, title text NOT NULL);
CREATE TABLE notes (id integer PRIMARY KEY, issue int NOT NULL REFERENCES issues);
CREATE INDEX notes_by_issue ON notes (issue);
WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${issues})
INSERT INTO issues SELECT i, (i - 1) / 2000, i % 2, iif(i % 3, 'grey hen ', 'red fox ') || i FROM n;
CREATE VIRTUAL TABLE issues_fts USING fts5(title);
INSERT INTO issues_fts (rowid, title) SELECT id, title FROM issues;`
const config = (pageSize: number) => `
entities: [{name: issue, from: issues, writable: [title, state]}, {name: note, from: notes}]
queries:
  - name: issues
    entity: issue
    where: project = 0 AND ($state IS NULL OR state = $state) AND search(title, $text)
    input: [{name: state, optional: true}, {name: text, optional: true}]
    orders: {oldest: id, newest: id DESC, title: title}
    page: {size: ${pageSize}, max: 320}
    include: &count {notes: {count: note, by: issue}}
    guard: public
  - {name: issue, entity: issue, where: id = $id, include: {thread: {many: note, by: issue}}, guard: public}
  - {name: project, entity: issue, where: project = $project, order: id, include: *count, guard: public}
  - {name: todo, entity: issue, where: state = 0, guard: public}
  - {name: done, entity: issue, where: state = 1, include: *count, guard: public}
mutations:
  - {name: create, entity: issue, insert: {id: $id, title: $title}, guard: public}
  - {name: add, entity: issue, insert: {title: $title}, guard: public}
  - {name: edit, entity: issue, update: {title: $title}, conflict: server-wins, guard: public}
`

async function start(issues: number, pageSize: number) {
  const { app, file } = await startGeneratedApp(schema(issues), config(pageSize))
  onTestFinished(app.close)
  const fixture = JSON.stringify(fileURLToPath(new URL('fixtures/instant.ts', import.meta.url)))
  const entry = file('entry.ts', `import { start } from ${fixture}\nimport * as api from './generated'\nstart(api)`)
  const network = await Network.start(app.url)
  onTestFinished(() => network.stop())
  const site = await Fixture.serve(network.url, entry, {
    scripts: { '/relay.js': 'relay/worker.ts' },
    production: SPEED,
  })
  onTestFinished(() => site.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const context = await browser.newContext()
  await allowSlowWorker(context)
  async function open(flag = ''): Promise<Tab> {
    const tab = await context.newPage()
    await tab.goto(`${site.url}/?${flag}`)
    return tab
  }
  return { app, network, context, open }
}

const go = (tab: Tab, route: Route, created?: Route) =>
  tab.evaluate(([to, row]) => page.go(to, row), [route, created] as const)
const live = (tab: Tab) => tab.waitForSelector('ul[title=live]', { state: 'attached' })

async function openList(tab: Tab): Promise<void> {
  await go(tab, {})
  await live(tab)
  await tab.evaluate(() => page.preload('issues', { order: 'newest' }))
}

it('draws each kind of click in the first frame while the server is silent', async () => {
  const { network, context, open } = await start(20, 6)
  // However slow the machine is, the client must not conclude that it is offline.
  await context.addInitScript(`{
    const original = setTimeout
    window.setTimeout = (call, ms) => original(call, ms >= 1000 ? 1e6 : ms)
  }`)
  const tab = await open()
  await openList(tab)
  network.darken()
  expect(await go(tab, { id: 2 })).toEqual({ ids: [2], marks: 'stale, provisional, no thread' })
  expect(await go(tab, {})).toEqual({ ids: [1, 2, 3, 4, 5, 6], marks: 'live' })
  await tab.evaluate(() => void page.preload('issues', {}))
  expect(await go(tab, { state: 0 })).toEqual({ ids: [2, 4, 6], marks: 'stale, provisional' })
  expect(await go(tab, { text: 'FO' })).toEqual({ ids: [3, 6], marks: 'stale, provisional' })
  const newest = [20, 19, 18, 17, 16, 15]
  expect(await go(tab, { order: 'newest' })).toEqual({ ids: newest, marks: 'live' })
  // No result proves the answer in this order.
  expect(await go(tab, { order: 'title' })).toEqual({ ids: newest, marks: 'loading, previous' })
  expect(await go(tab, { id: 99 }, { id: 99, title: 'new' })).toEqual({ ids: [99], marks: 'stale, provisional' })
})

it.each(['plain', 'share'])('shows a moved row in exactly one lane, also after a reconnect (%s)', async (flag) => {
  const { app, network, open } = await start(4, 6)
  const tabs = [await open(flag), await open(flag)]
  const shows = (tab: Tab, sizes: number[]) =>
    expect.poll(() => tab.evaluate(() => page.board.at(-1)?.sizes), { interval: 10 }).toEqual(sizes)
  for (const tab of tabs) {
    await tab.evaluate(() => page.watchBoard())
    await shows(tab, [2, 2])
    if (flag === 'share') expect(await tab.evaluate(() => page.connection().tabs)).toBe('shared')
  }
  for (let move = 0; move < 10; move++) {
    const reconnects = move >= 8
    for (const tab of tabs) await tab.evaluate(() => page.board.splice(0))
    // The guarantee allows a list to stop waiting after 250 ms, so this holds at any speed.
    const guaranteedUntil = Date.now() + 245
    if (reconnects) network.darken()
    await app.sql('UPDATE issues SET state = 1 - state WHERE id = 1')
    if (reconnects) {
      network.lighten()
      network.cut()
    }
    for (const tab of tabs) {
      await shows(tab, move % 2 ? [2, 2] : [3, 1])
      const states = await tab.evaluate(() => page.board)
      const torn = states.filter(({ at, sizes: [todo = 0, done = 0] }) => todo + done !== 4 && at < guaranteedUntil)
      expect(torn, `move ${move}`).toEqual([])
    }
  }
})

it.each([
  ['plain', 'list'],
  ['share', 'list'],
  ['plain', 'form'],
])('shows a rewritten row with a generated key once in every tab (%s, written beside a %s)', async (flag, view) => {
  const { app, context, open } = await start(2, 6)
  await app.sql(`CREATE TRIGGER rewrite AFTER INSERT ON issues
    BEGIN UPDATE issues SET title = title || '!' WHERE id = new.id; END`)
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  await context.route(/\/mutations/, async (route) => {
    const response = await route.fetch()
    await released
    await route.fulfill({ response })
  })
  const titles = (tab: Tab) => expect.poll(() => tab.evaluate(() => page.titles.at(-1)), { interval: 10 })
  const pending = (tab: Tab) => expect.poll(() => tab.evaluate(() => page.pending()), { interval: 10 })
  async function openWatching(title: string): Promise<Tab> {
    const tab = await open(flag)
    await tab.evaluate(() => page.watchTitles())
    await titles(tab).toContain(title)
    return tab
  }
  const writer = view === 'list' ? await openWatching('grey hen 2') : await open(flag)
  const second = await openWatching('grey hen 2')
  await writer.evaluate(() => void page.write([['add', { title: 'new' }]]))
  await expect.poll(() => app.sql('SELECT id FROM issues')).toHaveLength(3)
  // A tab that shows this later commit has received the inserted row.
  await app.sql("UPDATE issues SET title = 'later' WHERE id = 2")
  const tabs = [second, await openWatching('later'), ...(view === 'list' ? [writer] : [])]
  for (const tab of tabs) {
    await titles(tab).toEqual(['later', 'new!'])
    await pending(tab).toBe(1)
  }
  release()
  for (const [index, tab] of tabs.entries()) {
    await pending(tab).toBe(0)
    await titles(tab).toEqual(['later', 'new!'])
    const states = await tab.evaluate(() => page.titles)
    const copies = states.map((shown) => shown.filter((title) => String(title).startsWith('new')).length)
    expect.soft(copies.join(''), `tab ${index}`).toMatch(/^0*1+$/)
  }
})

it.runIf(SPEED).each(['plain', 'instant'])('measures clicks and a backlog behind 150 ms (%s)', async (flag) => {
  const { network, open } = await start(2000, 40)
  network.roundTripMs = 150
  const tab = await open(flag)
  await openList(tab)
  const created = { id: 9999, title: 'new' }
  const waiting: Route[] = []
  for (const route of [{ id: 2 }, { id: created.id }, { state: 0 }, { text: 'fox' }, { order: 'newest' }] as Route[]) {
    const { marks } = await go(tab, route, route.id === created.id ? created : undefined)
    if (marks?.includes('loading')) waiting.push(route)
    await live(tab)
    await go(tab, {})
    await live(tab)
  }
  await tab.reload()
  await openList(tab)
  let requests = 0
  tab.on('request', () => requests++)
  const writes = Array.from(
    { length: 500 },
    (_, i) => [i % 2 ? 'edit' : 'create', { id: 10_000 + (i >> 1), title: `v${i}` }] as const,
  )
  await tab.evaluate((all) => page.write(all), writes)
  console.log(`${flag}: no rows in the first frame: ${JSON.stringify(waiting)}; ${requests} requests for 500 writes`)
  expect(requests).toBeLessThanOrEqual(5)
  if (flag === 'instant') expect(waiting).toEqual([])
})

it.runIf(SPEED)('measures the main thread with 10,000 held rows', async () => {
  const { app, network, context, open } = await start(10_000, 40)
  network.roundTripMs = 150
  const tab = await open()
  await openList(tab)
  for (const project of [0, 1, 2, 3, 4]) await tab.evaluate((project) => page.preload('project', { project }), project)
  const session = await context.newCDPSession(tab)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  async function cpuMs(): Promise<number> {
    const { metrics } = await session.send('Performance.getMetrics')
    return 1000 * (metrics.find(({ name }) => name === 'TaskDuration')?.value ?? Number.NaN)
  }
  const actions: Record<string, (round: number) => Promise<unknown>> = {
    detail: (round) => go(tab, { id: 9000 + round }),
    filter: (round) => go(tab, { state: 0, limit: 41 + round }),
    search: (round) => go(tab, { text: `19${round}` }),
    'new record': (round) => go(tab, { id: 20_000 + round }, { id: 20_000 + round, title: 'new' }),
    async patch(round) {
      const drawn = tab.evaluate(() => page.changed())
      await app.sql(`UPDATE issues SET title = 'patch ${round}' WHERE id = 1`)
      await drawn
    },
  }
  const medians: number[] = []
  for (const [name, action] of Object.entries(actions)) {
    const times: number[] = []
    for (let round = 0; round < 9; round++) {
      await go(tab, {})
      await live(tab)
      const before = await cpuMs()
      await action(round)
      times.push((await cpuMs()) - before)
      await live(tab)
    }
    console.log(`${name}: ${times.map((ms) => ms.toFixed(1)).join(', ')} ms`)
    medians.push(times.sort((a, b) => a - b)[4] as number)
  }
  for (const median of medians) expectFast(median, 16)
})
