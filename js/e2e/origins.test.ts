// Closed and stored results of `sql`, `group` and `from` queries, against the binary.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest'
import { type Client, createClient, defineMutation } from '../src/index.js'
import { local, type OutboxStorage } from '../src/local/index.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

const database = join(inject('folder'), 'origins.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 5000', database, text])
const rename = defineMutation('rename', { write: { of: 'task', key: ['id'], update: { title: '$title' } } })
let server: DemoServer
let users = 0

beforeAll(async () => {
  for (const table of ['tasks', 'notes']) sql(`CREATE TABLE ${table} (id INTEGER PRIMARY KEY, owner TEXT, title TEXT)`)
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}}
entities: [{name: task, from: tasks, visible: owner = $actor.id, writable: [title]}]
mutations: [{name: rename, entity: task, update: {title: $title}, guard: public}]
queries:
  - {name: tasks, entity: task, guard: public}
  - {name: report, sql: 'SELECT id, title FROM tasks ORDER BY id', key: id, guard: public}
  - {name: groups, entity: task, group: title, values: {n: count(*)}, order: title, guard: public}
  - {name: notes, from: notes, where: owner = $actor.id, guard: public}
  - {name: titles, from: notes, where: owner = $actor.id, columns: [id, title], guard: public}
  - {name: adminTasks, entity: task, guard: &admin actor.claims.admin == true}
  - {name: adminReport, sql: 'SELECT id, title FROM tasks ORDER BY id', key: id, guard: *admin}
  - {name: adminNotes, from: notes, visible: "TRUE", guard: *admin}
`)
})
afterAll(() => server?.stop())

const titlesOf = (client: Client, name: string) =>
  client
    .query(name)
    .getSnapshot()
    .rows.map(({ title }) => title)
    .join('')

async function watch(client: Client, name: string, titles: string): Promise<() => void> {
  const query = client.query(name)
  const stop = query.subscribe(() => {})
  await expect.poll(() => [query.getSnapshot().status, titlesOf(client, name)]).toEqual(['live', titles])
  return stop
}

const CLOSED = ['report', 'groups', 'titles']

/** Returns a page of a new user, who has seen and closed a result of each kind. */
async function begin() {
  users++
  const user = `user${users}`
  for (const table of ['tasks', 'notes']) sql(`REPLACE INTO ${table} VALUES (1, '${user}', 'a'), (2, '${user}', 'b')`)
  const stored = new Map<string, string>()
  const storage: OutboxStorage = stored
  const claims = { sub: user, admin: true }
  const client = createClient({
    url: `${server.url}/v1/socket`,
    token: () => sign(claims),
    local: local({ persist: true, storage, user }),
  })
  onTestFinished(client.close)
  for (const stop of await Promise.all(CLOSED.map((name) => watch(client, name, 'ab')))) stop()
  for (const name of CLOSED) await expect.poll(() => client.query(name).getSnapshot().status).toBe('idle')

  function onDevice(name: string): string {
    const [, text = '{"rows":[]}'] = [...stored].find(([key]) => key.includes(`list ["${name}"`)) ?? []
    return (JSON.parse(text).rows as { title: string }[]).map(({ title }) => title).join('')
  }

  /** Closes the page, which writes what is left, and checks the memory and the device. */
  async function endsWith(titles: string[]): Promise<void> {
    client.close()
    expect(CLOSED.map((name) => titlesOf(client, name))).toEqual(titles)
    await expect.poll(() => CLOSED.map(onDevice)).toEqual(titles)
  }
  return { client, claims, endsWith }
}

it.each([
  ['tasks', "tasks SET owner = ''", 'a', ['', '', 'ab']],
  ['tasks', "tasks SET title = 'c'", 'ac', ['', '', 'ab']],
  ['report', "tasks SET owner = ''", 'a', ['a', '', 'ab']],
  ['notes', "notes SET owner = ''", 'a', ['ab', 'ab', 'a']],
  ['notes', "notes SET title = 'c'", 'ac', ['ab', 'ab', 'ac']],
])('closed results follow what %s shows after UPDATE %s', async (name, update, shown, closed) => {
  const { client, endsWith } = await begin()
  await watch(client, name, 'ab')
  sql(`UPDATE ${update} WHERE id = 2`)
  await watch(client, name, shown)
  await endsWith(closed)
})

it.each([
  ['adminTasks', ['', '', 'ab']],
  ['adminReport', ['', '', 'ab']],
  ['adminNotes', ['ab', 'ab', '']],
])('they do not bring back the rows of %s after its denial', async (name, closed) => {
  const { client, claims, endsWith } = await begin()
  await watch(client, name, 'ab')
  claims.admin = false
  client.signIn()
  await expect.poll(() => client.query(name).getSnapshot().error?.code).toBe('TOPIC_FORBIDDEN')
  await endsWith(closed)
})

it('they stay when a new query shows nothing newer', async () => {
  const { client, endsWith } = await begin()
  for (const name of ['tasks', 'notes']) await watch(client, name, 'ab')
  await endsWith(['ab', 'ab', 'ab'])
})

it('they follow a new query that has a newer version of their row', async () => {
  const { client, endsWith } = await begin()
  sql("UPDATE tasks SET title = 'c' WHERE id = 2; UPDATE notes SET title = 'c' WHERE id = 2")
  for (const name of ['tasks', 'notes']) await watch(client, name, 'ac')
  // Nothing tells the page which rows a group has counted.
  await endsWith(['', 'ab', 'ac'])
})

it("they follow the user's own write of a row that no result has", async () => {
  const { client, endsWith } = await begin()
  await client.mutate(rename({ id: 2, title: 'c' })).settled
  await endsWith(['', '', 'ab'])
})

it('an open result stays on the device after a change that leaves it as it is', async () => {
  const { client, endsWith } = await begin()
  for (const name of ['tasks', 'report']) await watch(client, name, 'ab')
  await client.mutate(rename({ id: 2, title: 'b' })).settled
  await endsWith(['ab', '', 'ab'])
})
