// Opens the storage that a release wrote on a phone. testdata/README.md says what it holds.
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import type { QueryRef } from '../../src/index.js'
import { addTask, renameTask, taskCount, tasks } from '../../testdata/ea809360/generated/phone.gen.js'
import { sign } from '../jwt.js'
import type { Network } from './network.js'
import { Phone } from './phone.js'
import { serveWithTokens } from './server.js'

const read = (name: string) => readFileSync(new URL(`../../testdata/ea809360/phone/${name}`, import.meta.url), 'utf8')

/** Launches an application on the release's storage, beside a server with its database. */
async function launch(network: Network, instant = false) {
  const server = await serveWithTokens(read('tidewire.yaml'), read('database.sql'))
  onTestFinished(() => server.stop())
  const phone = new Phone(server)
  const { recordedAt, items } = JSON.parse(read('storage.json').replaceAll('HOST', new URL(server.url).host))
  for (const [key, text] of items) phone.items.set(key, text)

  // Stored results expire, so the application's clock continues from the time of the recording.
  const age = Date.now() - recordedAt
  class EarlierDate extends Date {
    static override now = () => Date.now() - age
  }
  const app = phone.launch(network, { Date: EarlierDate })
  const { local } = app.load('tidewire/local')
  const client = app.load('tidewire').sharedClient({
    url: phone.url,
    token: sign({ sub: 'ann', org: 'north' }),
    local: local({ persist: true, storage: app.storage, instant, mutations: [addTask, renameTask] }),
  })
  function watch<Row>(query: QueryRef<Row>) {
    const result = client.query(query)
    result.subscribe(() => {})
    return expect.poll(() => result.getSnapshot())
  }
  return { sql: server.sql, watch, outbox: expect.poll(local.outbox(client).getSnapshot) }
}

const titled = (...titles: string[]) => titles.map((title) => ({ title }))
const ALL = titled('Lamp', 'Desk é🙂', 'Toner', 'Chair')

it('the results and writes that ea809360 left on a phone open without a network', async () => {
  const { watch, outbox } = await launch('hangs')
  await watch(tasks({})).toMatchObject({ status: 'stale', rows: ALL })
  await outbox.toMatchObject({ pending: [{ name: 'addTask' }, { name: 'renameTask' }] })
})

it('the writes that ea809360 left on a phone are sent once', async () => {
  const { sql, watch, outbox } = await launch('works')
  await watch(tasks({})).toMatchObject({ status: 'live', rows: ALL })
  await outbox.toMatchObject({ pending: [], failed: [{ input: { title: '' } }] })
  expect(sql('SELECT id, org, title FROM tasks WHERE id > 3')).toEqual(['4|north|Chair'])
})

it.each([false, true])('the filtered lists that ea809360 stored open, with instant %s', async (instant) => {
  const { watch } = await launch('hangs', instant)
  // Each input is spelled as the application did, which is not how its stored name spells it.
  const active = tasks({ filter: { state: { in: ['started', 'open'] }, title: undefined }, sort: ['-priority'] })
  await watch(active).toMatchObject({ rows: titled('Desk é🙂', 'Chair', 'Lamp') })
  await watch(tasks({ filter: { tags: { some: {} } }, sort: [] })).toMatchObject({ rows: titled('Toner') })
  const either = tasks({ filter: { or: [{ priority: { gte: 3 } }, {}, { tags: { some: { name: 'office' } } }] } })
  await watch(either).toMatchObject({ rows: titled('Desk é🙂', 'Toner') })
  await watch(taskCount({ filter: { state: 'done' } })).toMatchObject({ rows: [{ total: 1 }] })
})
