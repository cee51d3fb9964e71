// One application goes through every step of the guide to changing a schema, as it is printed.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, it } from 'vitest'
import { launch } from './browser.js'
import { newDevice, storedCopies } from './device.js'
import { configuration, type Database, KEY, startDatabase, textOf } from './documents.js'
import { bundle, Fixture } from './fixture.js'
import { sign } from './jwt.js'
import { joinConfigs } from './printed.js'
import { DemoServer } from './server.js'

const GUIDE = readFileSync(new URL('../../docs/guides/schema-changes.md', import.meta.url), 'utf8')
const nodePaths = [fileURLToPath(new URL('../node_modules', import.meta.url))]

/** An error while it renders leaves the page blank, as in any React application. */
const PAGE = `import React from 'react'
  import { createRoot } from 'react-dom/client'
  import { createClient } from 'tidewire'
  import { useLiveQuery, useOutbox } from 'tidewire/react'
  import { useDocument } from 'tidewire/yjs/react'
  import { add, detail, heading, list, offline } from './app.js'
  import { like } from './tidewire.gen'

  const token = '${sign({ sub: 'ann' })}'
  const client = createClient({ url: '/v1/socket', token, local: offline, backoff: { minMs: 20, maxMs: 200 } })
  function App() {
    const { rows, status } = useLiveQuery(list)
    const { pending, failed } = useOutbox()
    const page = useDocument('page.1')
    window.write = (id) => {
      client.mutate(add(id, id))
      client.mutate(like({ id }))
      page.doc.getText('text').insert(0, id + ' ')
    }
    return <>
      <output>{status}, {pending.length} pending, {page.status}{failed.map(({ error }) => ', ' + error.code)}</output>
      {rows.map((note) => <p key={note.id}><b>{heading(note)}</b> {detail(note)}</p>)}
    </>
  }
  createRoot(document.querySelector('#root')).render(<App />)`

interface Step {
  /** The bold words before its code, such as "Wait, then configure". */
  readonly action: string
  readonly code: string
}

const [, example = '', ...sections] = GUIDE.split(/^## /m)
const changes = sections
  .map((section) => ({
    title: section.slice(0, section.indexOf('\n')),
    steps: [...section.matchAll(/\*\*([\w ,]+)\.?\*\*.*?^```\w+\n(.*?)^```$/gms)].map(
      ([, action = '', code = '']): Step => ({ action, code }),
    ),
  }))
  .filter(({ steps }) => steps.length > 0)

let database: Database
let server: DemoServer
let fixture: Fixture
let browser: Browser
/** The bundle that a page gets if it loads now. */
let release: string
const written: string[] = []

function patch(file: string, diff: string): void {
  let text = readFileSync(server.file(file), 'utf8')
  for (const hunk of diff.split('@@\n')) {
    const before = hunk.replace(/^\+.*\n/gm, '').replace(/^./gm, '')
    const after = hunk.replace(/^-.*\n/gm, '').replace(/^./gm, '')
    expect(text).toContain(before)
    text = text.replace(before, () => after)
  }
  writeFileSync(server.file(file), text)
}

async function deploy(): Promise<void> {
  const types = execFileSync(inject('binary'), ['types', '--local', '-c', server.file('tidewire.yaml')])
  writeFileSync(server.file('tidewire.gen.ts'), types)
  release = await bundle(server.file('page.tsx'), { nodePaths })
}

async function take({ action, code }: Step): Promise<void> {
  if (action === 'Migrate') {
    database.sql(code)
  } else if (action === 'Deploy') {
    patch('app.js', code)
    await deploy()
  } else {
    patch('tidewire.yaml', code)
    const headers = { authorization: `Bearer ${KEY}` }
    const response = await fetch(`${server.url}/v1/config/reload`, { method: 'POST', headers })
    expect(response.status, await response.text()).toBe(200)
  }
}

const statusOf = (tab: Page) => tab.locator('output').allTextContents()

async function newUser(name: string) {
  const device = await newDevice(browser)
  await device.context.route('**/fixture.js', (route) =>
    route.fulfill({ contentType: 'text/javascript', body: release }),
  )
  const tab = await device.context.newPage()
  const queued: string[] = []
  let writes = 0
  const says = (status: unknown) =>
    expect.poll(async () => [...device.errors, ...(await statusOf(tab))], { message: name }).toEqual([status])
  const user = {
    load: () => tab.goto(fixture.url),
    leave: () => tab.goto('about:blank'),
    async write(): Promise<void> {
      writes++
      queued.push(`${name}-${writes}`)
      await tab.evaluate(`write('${name}-${writes}')`)
    },
    async writeOffline(): Promise<void> {
      await device.goOffline()
      await says(expect.stringContaining('offline'))
      await user.write()
      await says(expect.stringContaining('2 pending, offline'))
      await storedCopies(tab)
    },
    goOnline: device.goOnline,
    /** Waits until its writes are done, and it shows those of everybody. */
    async isCurrent(): Promise<void> {
      written.push(...queued.splice(0))
      written.sort()
      await says('live, 0 pending, saved')
      await expect
        .poll(async () => (await tab.locator('b').allTextContents()).sort(), { message: name })
        .toEqual(written)
    },
  }
  return user
}

async function expectEachWriteOnce(): Promise<void> {
  await expect.poll(() => database.sql('SELECT id FROM notes WHERE likes = 1').sort()).toEqual(written)
  await expect.poll(() => textOf(database.rebuild(1)).trim().split(' ').sort()).toEqual(written)
}

beforeAll(async () => {
  const [, sql = '', , yaml = '', , app = ''] = example.split(/^```\w*\n/m)
  database = await startDatabase('PostgreSQL')
  database.sql(sql)
  database.page()
  const documents = configuration(database).replace(/.*'small\..*\n/, '')
  server = await DemoServer.start(`${joinConfigs(documents.trim(), yaml)}\n`)
  writeFileSync(server.file('app.js'), app)
  writeFileSync(server.file('page.tsx'), PAGE)
  await deploy()
  fixture = await Fixture.serve(server.url, server.file('page.tsx'), { nodePaths })
  browser = await launch()
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
  await database?.stop()
})

it('no step of the guide breaks a page, a queued write or a restart', { timeout: 900_000 }, async () => {
  expect(changes.flatMap(({ steps }) => steps)).toHaveLength(sections.join().match(/^```\w/gm)?.length ?? -1)
  const old = await newUser('old')
  const offline = await newUser('offline')
  const returning = await newUser('returning')
  // This user misses all changes, and comes back with the writes of the first release.
  const absent = await newUser('absent')
  for (const user of [old, offline, returning, absent]) {
    await user.load()
    await user.isCurrent()
    await user.write()
    await user.isCurrent()
  }
  await absent.writeOffline()
  await absent.leave()

  async function goThrough(steps: readonly Step[]): Promise<void> {
    await offline.writeOffline()
    await returning.leave()
    for (const step of steps) {
      if (step.action.startsWith('Wait')) {
        await offline.load()
        await old.load()
        await old.isCurrent()
      }
      await take(step)
      await old.write()
      await old.isCurrent()
      if (step.action === 'Deploy') continue
      await server.stop()
      await server.start()
    }
    offline.goOnline()
    await offline.isCurrent()
    for (const user of [returning, offline, old]) {
      await user.load()
      await user.isCurrent()
    }
    await returning.write()
    await returning.isCurrent()
    await expectEachWriteOnce()
  }
  for (const { title, steps } of changes) {
    await goThrough(steps).catch((cause) => Promise.reject(new Error(`in the section "${title}"`, { cause })))
  }

  absent.goOnline()
  await absent.load()
  await absent.isCurrent()
  await expectEachWriteOnce()
})
