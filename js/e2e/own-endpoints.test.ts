// An application calls its tRPC endpoints, which know nothing of Tidewire.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { initTRPC, TRPCError } from '@trpc/server'
import { createExpressMiddleware } from '@trpc/server/adapters/express'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, describe, expect, inject, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { launch, recordTexts, troubles } from './browser.js'
import { servePage } from './react-site.js'
import { DemoServer } from './server.js'
import { documented, startSite } from './site.js'

const database = join(inject('folder'), 'own-endpoints.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 20000', database, text]).toString().trim()
const stored = () => sql("SELECT group_concat(title || iif(done, '!', ''), ' ') FROM (SELECT * FROM tasks ORDER BY id)")

/** The endpoint `create` responds to the title `slow` when this has resolved. */
let held: Promise<void>
let release: () => void
let calls: string[]

const { router, procedure } = initTRPC.create()
const endpoints = router({
  create: procedure.input(z.strictObject({ title: z.string() })).mutation(async ({ input: { title } }) => {
    calls.push(title)
    if (title.length > 8) throw new TRPCError({ code: 'BAD_REQUEST', message: 'too long' })
    const id = Number(sql(`INSERT INTO tasks (title) VALUES ('${title}') RETURNING id`))
    if (title === 'slow') await held
    if (title === 'mail') throw new Error('no mail')
    return { id, title }
  }),
  finish: procedure.input(z.strictObject({ id: z.number() })).mutation(({ input: { id } }) => {
    calls.push('finish')
    sql(`UPDATE tasks SET done = 1 WHERE id = ${id}`)
  }),
})

// The definition `createTask` is the manual's.
const page = (url: string) => `
import { createTRPCClient, httpBatchLink, TRPCClientError } from '@trpc/client'
import { createClient } from 'tidewire'
import { useLiveQuery, useMutation } from 'tidewire/react'

const trpc = createTRPCClient({ links: [httpBatchLink({ url: '/trpc' })] })
${documented('guides/backends.md', 'trpc.create').replace(/^declare .*$/m, '')}
const finishTask = defineMutation('finishTask', {
  send: (input) => trpc.finish.mutate(input),
  local: (tx, { id }) => tx.update('task', id, { done: 1 }),
})
const withLocal = location.search === '?true'
const backoff = { minMs: 20, maxMs: 200 }
const plugin = withLocal ? local({ persist: true }) : undefined
const client = createClient({ url: '${url}/v1/socket', backoff, local: plugin })

window.makeMistakes = async () => {
  const mistakes = {
    model: { local: (tx) => tx.update('Task', 1, {}) },
    broken: { local: (tx) => tx.upsert() },
    forgetful: { send() {} },
  }
  for (const [name, options] of Object.entries(mistakes)) {
    await client.mutate(defineMutation(name, { send: async () => {}, ...options })()).accepted
  }
}

function App() {
  const { rows, status } = useLiveQuery('tasks')
  const create = useMutation(createTask)
  const finish = useMutation(finishTask)
  return (
    <>
      <form action={(form) => void create({ title: form.get('title') })}><input name="title" /></form>
      <p>{rows.map(({ title, done }) => title + (done ? '!' : '')).join(' ')}</p>
      <button onClick={() => finish({ id: rows.at(-1).id })}>Finish the last</button>
      <output>{status} {create.pending || finish.pending ? 'saving' : 'idle'}</output>
      <aside>{create.error instanceof TRPCClientError && create.error.data.code + ' ' + create.error.message}</aside>
    </>
  )
}`

let browser: Browser
let server: DemoServer
let site: Awaited<ReturnType<typeof startSite>>

beforeAll(async () => {
  sql('CREATE TABLE tasks (id integer PRIMARY KEY AUTOINCREMENT, title text NOT NULL, done integer NOT NULL DEFAULT 0)')
  browser = await launch()
  site = await startSite()
  site.app.use('/trpc', createExpressMiddleware({ router: endpoints }))
  server = await DemoServer.start(`
database: sqlite:${database}
allowed_origins: ${site.url}
auth: {anonymous: true}
entities: [{name: task, from: tasks, visible: "TRUE"}]
queries: [{name: tasks, entity: task, order: id, guard: public}]
`)
  await servePage(site.app, page(server.url))
})
afterAll(async () => {
  await browser?.close()
  site?.stop()
  await server?.stop()
})
beforeEach(() => {
  sql("DELETE FROM tasks; INSERT INTO tasks (title) VALUES ('old')")
  calls = []
  held = new Promise((resolve) => {
    release = resolve
  })
})

describe.each([false, true])('with local: %s', (withLocal) => {
  const shows = (tab: Page, selector: string, text: string) =>
    expect.poll(() => tab.locator(selector).innerText()).toBe(text)

  async function open() {
    const tab = await browser.newPage()
    const problems = troubles(tab)
    onTestFinished(async () => {
      await tab.close()
      expect(problems).toEqual([])
    })
    await tab.goto(`${site.url}/page?${withLocal}`)
    await shows(tab, 'p', 'old')
    await shows(tab, 'output', 'live idle')
    async function submit(title: string): Promise<void> {
      await tab.locator('input').fill(title)
      await tab.locator('input').press('Enter')
    }
    const texts = await recordTexts(tab.locator('p'))
    const states = async () => (await texts()).filter((text, i, all) => text !== all[i - 1])
    /** Waits until the page has all that the database has, and checks that. */
    async function endsWith(titles: string): Promise<void> {
      sql("UPDATE tasks SET title = 'OLD' WHERE title = 'old'")
      await shows(tab, 'p', titles)
      expect(stored()).toBe(titles)
    }
    return { tab, submit, states, endsWith }
  }

  it('a development build reports the mistakes in optimistic updates', async () => {
    const { tab } = await open()
    const warnings: string[] = []
    tab.on('console', (message) => message.type() === 'warning' && warnings.push(message.text()))
    await tab.evaluate('makeMistakes()')
    const updates = withLocal ? ['"Task"', 'broken throws'] : ['local: local()', 'local: local()']
    const expected = [...updates, 'returns no promise'].map((text) => expect.stringContaining(text))
    await expect.poll(() => warnings).toEqual(expected)
  })

  it('a reload during the request makes one row', async () => {
    const { tab, submit, endsWith } = await open()
    await submit('slow')
    await expect.poll(() => calls).toEqual(['slow'])
    await tab.reload()
    release()
    await submit('next')
    await expect.poll(stored).toBe('old slow next')
    await endsWith('OLD slow next')
    expect(calls).toEqual(['slow', 'next'])
  })

  it('an error after the commit makes one row, and a rejection none, and neither delays a write', async () => {
    const { tab, submit, endsWith } = await open()
    await submit('mail')
    await shows(tab, 'aside', 'INTERNAL_SERVER_ERROR no mail')
    await submit('much too long')
    await shows(tab, 'aside', 'BAD_REQUEST too long')
    await submit('next')
    await expect.poll(stored).toBe('old mail next')
    await endsWith('OLD mail next')
    expect(calls).toEqual(['mail', 'much too long', 'next'])
  })

  it('writes reach the database while Tidewire is down, and the old value never comes back', async () => {
    const { tab, submit, states, endsWith } = await open()
    await server.stop()
    await shows(tab, 'output', 'stale idle')
    await tab.getByRole('button').click()
    await submit('new')
    await expect.poll(stored).toBe('old! new')
    await shows(tab, 'output', 'stale idle')
    await shows(tab, 'p', withLocal ? 'old! new' : 'old')
    await server.start()
    await shows(tab, 'output', 'live idle')
    await shows(tab, 'p', 'old! new')
    await endsWith('OLD! new')
    expect(await states()).toEqual([...(withLocal ? ['old!'] : []), 'old! new', 'OLD! new'])
    expect(calls).toEqual(['finish', 'new'])
  })

  it.runIf(withLocal)('a new row shows once, and takes a write before the endpoint has named it', async () => {
    const { tab, submit, states, endsWith } = await open()
    await submit('slow')
    await expect.poll(stored).toBe('old slow')
    await tab.getByRole('button').click()
    await shows(tab, 'p', 'old slow!')
    release()
    await expect.poll(stored).toBe('old slow!')
    await endsWith('OLD slow!')
    expect(await states()).toEqual(['old slow', 'old slow!', 'OLD slow!'])
    expect(calls).toEqual(['slow', 'finish'])
  })
})
