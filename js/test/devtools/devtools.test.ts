// @vitest-environment happy-dom
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import type { LinkedClient } from '../../src/client/client.js'
import { inspect, type Inspected } from '../../src/devtools/index.js'
import { defineMutation, defineQuery } from '../../src/index.js'
import { createLocal } from '../../src/local/local.js'
import { Backend, type Task } from '../support/backend.js'
import { settle, World } from '../support/fake.js'
import { memoryOutbox } from '../support/outbox.js'

beforeEach(() => {
  vi.useFakeTimers({ now: Date.UTC(2026, 0, 1) })
  vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  document.body.replaceChildren()
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

const tasks = defineQuery<{ org: number }, Task>('tasks')
const edit = defineMutation<{ id: number; title: string }>('edit', { local: (tx, { id, title }) => tx.update('task', id, { title }) })

/** A page of a user with a list of two tasks. */
async function open() {
  const backend = new Backend()
  for (const id of [1, 2]) backend.rows.set(id, { id, org: 1, pos: id, title: `secret row ${id}` })
  backend.changes['edit'] = (rows, { id, title }) => void rows.set(id as number, { ...(rows.get(id as number) as Task), title: title as string })
  const world = new World({ token: () => 'secret-token', local: (client) => createLocal(client, {}, memoryOutbox) })
  const { client } = world
  onTestFinished(() => client.close())
  const report = inspect(client)
  client.query(tasks({ org: 1 })).subscribe(() => {})
  await settle()
  const socket = await world.accept({ actor: 'secret-user' })
  backend.connected(socket)
  /** Lets everything arrive that is on its way. */
  const arrive = async () => {
    for (let i = 0; i < 5; i++) {
      await settle()
      backend.hear()
      while (backend.feed.length) backend.feed.shift()?.()
      backend.answers.shift()?.()
    }
    await settle()
  }
  await arrive()
  return { backend, client, socket, arrive, report }
}

const told = ({ events }: Inspected) => events.map(({ name, what, status, code }) => [name ?? what, status, code].filter(Boolean).join(' '))

// Shows L40.
it('tells what the client does, and no value unless it is asked for', async () => {
  const { backend, client, socket, arrive, report } = await open()
  client.channel('secret-user').on('message', () => {})
  await arrive()
  socket.reply({ type: 'message', channel: 'secret-user', data: { text: 'secret message', records: [{ of: 'task', id: 9, row: { title: 'secret record' } }] } })
  client.mutate(edit({ id: 1, title: 'secret input' })).settled.catch(() => {})
  client.mutate(edit({ id: 2, title: 'secret wish' })).settled.catch(() => {})
  await settle()
  backend.execute({ refuse: { status: 403, code: 'MUTATION_REFUSED', detail: 'secret text', reason: 'secret reason' } })
  await arrive()
  socket.end(1006, 'secret end')

  const now = report.getSnapshot()
  expect(now).toMatchObject({
    connection: { status: 'waiting', code: 'CONNECTION_LOST', since: Date.now() },
    queries: [{ name: 'tasks', status: 'stale', since: Date.now(), rows: 2, version: 10, drifts: 0 }],
    outbox: {
      writes: [
        { name: 'edit', status: 'waiting', at: Date.now(), tries: 0 },
        { name: 'edit', status: 'failed', code: 'MUTATION_REFUSED' },
      ],
    },
    records: [{ record: 'task:2', writes: ['edit'] }],
  })
  expect(told(now).slice(-3)).toEqual(['edit failed MUTATION_REFUSED', 'tasks stale', 'connection waiting CONNECTION_LOST'])
  expect(JSON.stringify(now)).not.toMatch(/secret/)

  const all = JSON.stringify(inspect(client, { values: true }).getSnapshot())
  for (const value of ['row 1', 'row 2', 'input', 'wish', 'text', 'end', 'user']) expect(all).toMatch(new RegExp(`secret.${value}`))
  expect(all).not.toMatch(/secret-token/)

  client.signOut()
  expect(JSON.stringify(inspect(client, { values: true }).getSnapshot())).not.toMatch(/secret/)
})

it('follows a write until the lists have it, and is the same object while nothing changes', async () => {
  const { backend, client, arrive, report } = await open()
  const runs = vi.fn()
  report.subscribe(runs)
  const before = report.getSnapshot()
  ;(client as LinkedClient)._hub.batch(() => {})
  expect(report.getSnapshot()).toBe(before)
  expect(runs).toHaveBeenCalledTimes(1)

  const write = client.mutate(edit({ id: 1, title: 'x' }))
  expect(report.getSnapshot().records).toEqual([{ record: 'task:1', writes: ['edit'] }])
  await settle()
  backend.execute()
  await arrive()
  await write.settled
  expect(report.getSnapshot()).toMatchObject({ queries: [{ version: 11 }], outbox: { writes: [] }, records: [] })
  expect(told(report.getSnapshot()).slice(-3)).toEqual(['edit waiting', 'edit accepted', 'edit settled'])

  for (let i = 0; i < 150; i++) {
    client.close()
    client.connect()
  }
  expect(report.getSnapshot().events).toHaveLength(200)
})

it('is shown by an element, which copies the report without values', async () => {
  const copied: string[] = []
  vi.stubGlobal('navigator', { onLine: true, clipboard: { writeText: async (text: string) => void copied.push(text) } })
  const panel = document.createElement('tidewire-devtools')
  document.body.append(panel)
  const { client } = await open()
  client.mutate(edit({ id: 1, title: 'secret input' })).settled.catch(() => {})
  await vi.advanceTimersByTimeAsync(200)

  const root = panel.shadowRoot as ShadowRoot
  expect(root.querySelector('summary')?.textContent).toBe('Tidewire: connected')
  const lines = [...root.querySelectorAll('li')].map(({ textContent }) => textContent)
  expect(lines).toEqual(expect.arrayContaining([expect.stringMatching(/^tasks: live, since .*, 2 rows, version 10$/), expect.stringMatching(/^edit: waiting, made at/), 'task:1: edit']))
  expect(lines.join()).not.toMatch(/secret/)

  root.querySelector('button')?.click()
  await settle()
  expect(root.querySelector('output')?.textContent).toBe('Copied')
  expect(JSON.parse(copied[0] ?? '')).toMatchObject({ at: Date.now(), connection: { status: 'connected' }, queries: [{ name: 'tasks' }] })
  expect(copied[0]).not.toMatch(/secret/)

  panel.remove()
  client.close()
  await vi.advanceTimersByTimeAsync(1000)
  expect(root.querySelector('summary')?.textContent).toBe('Tidewire: connected')
})
