// What a caller is told of a write agrees with what the database has.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import { createClient, defineMutation, defineQuery } from '../src/index.js'
import { local } from '../src/local/index.js'
import { DemoServer } from './server.js'
import { startSite } from './site.js'

interface Task {
  readonly id: number
  readonly title: string
  readonly likes: number | string
}

const database = join(inject('folder'), 'write-outcomes.db')
const sql = (text: string) => execFileSync('sqlite3', ['-cmd', '.timeout 20000', database, text]).toString().trim()
const stored = () => sql('SELECT title, likes FROM tasks ORDER BY id').split('\n')
const insert = (title: string) => sql(`INSERT INTO tasks (title) VALUES ('${title}')`)

const tasks = defineQuery<{ filter?: object }, Task>('tasks', { reserved: ['filter'] })
const rename = defineMutation<{ id: number; title: string | null }>('rename')
const setLikes = defineMutation<{ id: bigint; likes: bigint }>('setLikes', {
  local: (tx, { id, likes }) => tx.update('task', id, { likes }),
})

let server: DemoServer
beforeAll(async () => {
  sql(`CREATE TABLE tasks
    (id integer PRIMARY KEY, title text NOT NULL, likes integer NOT NULL DEFAULT 0)`)
  server = await DemoServer.start(`
database: sqlite:${database}
auth: {anonymous: true}
entities: [{name: task, from: tasks, visible: "TRUE", write: "TRUE", writable: [title, likes]}]
queries: [{name: tasks, entity: task, order: id, filter: [likes], guard: public}]
mutations:
  - {name: rename, entity: task, update: {title: $title}, guard: public}
  - {name: setLikes, entity: task, update: {likes: $likes}, guard: public}
`)
})
afterAll(() => server?.stop())
beforeEach(() => {
  sql("DELETE FROM tasks; INSERT INTO tasks (id, title) VALUES (1, 'a'), (2, 'b')")
})

/** Returns a client whose list is live. */
async function open(withLocal: boolean) {
  const storage = new Map<string, string>()
  const url = `${server.url}/v1/socket`
  const plugin = withLocal ? local({ storage }) : undefined
  const client = createClient({ url, local: plugin })
  onTestFinished(() => client.close())
  const list = client.query(tasks({}))
  list.subscribe(() => {})
  const rows = () => list.getSnapshot().rows
  await expect.poll(() => rows().map(({ title, likes }) => `${title}|${likes}`)).toEqual(stored())
  return { client, list, rows }
}

describe.each([false, true])('with local: %s', (withLocal) => {
  it('an endpoint that fails after its commit makes one row', async () => {
    const { client } = await open(withLocal)
    const error = new Error('no mail')
    let calls = 0
    const make = defineMutation('make', {
      async send() {
        insert('new')
        calls++
        if (calls === 1) throw error
      },
    })
    await expect(client.mutate(make({})).accepted).rejects.toBe(error)
    expect(stored()).toEqual(['a|0', 'b|0', 'new|0'])
  })

  it('an awaited write has committed, or throws', async () => {
    const { client } = await open(withLocal)
    await client.mutate(rename({ id: 1, title: 'x' }))
    expect(stored()).toEqual(['x|0', 'b|0'])
    const clear = async () => await client.mutate(rename({ id: 1, title: null }))
    await expect(clear()).rejects.toMatchObject({ name: 'TidewireError' })
    expect(stored()).toEqual(['x|0', 'b|0'])
  })

  it.each([
    [404, { code: 404, message: 'Application not found' }],
    [200, { message: 'Deploying' }],
  ])('a write outlasts a gateway that responds with %i %j', async (status, body) => {
    const { client } = await open(withLocal)
    const gateway = vi.spyOn(globalThis, 'fetch')
    onTestFinished(() => gateway.mockRestore())
    gateway.mockResolvedValueOnce(Response.json(body, { status }))
    await client.mutate(rename({ id: 1, title: 'x' })).accepted
    expect(stored()).toEqual(['x|0', 'b|0'])
  })

  it('a bigint is written and found with all its digits', async () => {
    const { client, rows } = await open(withLocal)
    const likes = 2n ** 53n + 1n
    const { accepted } = client.mutate(setLikes({ id: 2n, likes }))
    expect(rows()[1]?.likes).toBe(withLocal ? '9007199254740993' : 0)
    await accepted
    expect(stored()).toEqual(['a|0', 'b|9007199254740993'])
    expect(await client.read(tasks({ filter: { likes } }))).toMatchObject([{ id: 2 }])
  })

  it('a POST that redirects to a page succeeds where the mutation says so', async () => {
    const { client } = await open(withLocal)
    const site = await startSite()
    onTestFinished(() => site.stop())
    site.app.post('/tasks', (_, response) => {
      insert('new')
      response.redirect(303, '/list')
    })
    site.app.get('/list', (_, response) => void response.send('<!doctype html>'))
    const send = () => fetch(`${site.url}/tasks`, { method: 'POST' })
    const post = defineMutation('post', { send, redirect: 'success' })
    expect(await client.mutate(post({})).accepted).toBeUndefined()
    expect(stored()).toEqual(['a|0', 'b|0', 'new|0'])
  })
})

it('a like counts once, although its commit arrives before the response', async () => {
  const { client, list, rows } = await open(true)
  const seen = new Set<unknown>()
  list.subscribe(({ rows }) => seen.add(rows[0]?.likes))
  const like = defineMutation('like', {
    async send() {
      sql("UPDATE tasks SET likes = likes + 1, title = 'liked' WHERE id = 1")
      await expect.poll(() => rows()[0]?.title).toBe('liked')
    },
    local: (tx) => tx.update<Task>('task', 1, ({ likes }) => ({ likes: Number(likes) + 1 })),
  })
  await client.mutate(like({})).settled
  expect([[...seen], stored()]).toEqual([
    [0, 1],
    ['liked|1', 'b|0'],
  ])
})

it('deleting a new row deletes no other, if the endpoint responds with the parent', async () => {
  const { client, rows } = await open(true)
  const add = defineMutation('add', {
    async send() {
      insert('new')
      return { id: 2, name: 'The team' }
    },
    local: (tx) => tx.insert('task', local.temporary(), { title: 'new', likes: 0 }),
  })
  const remove = defineMutation<{ id: number }>('remove', {
    send: async ({ id }) => sql(`DELETE FROM tasks WHERE id = ${id}`),
    local: (tx, { id }) => tx.delete('task', id),
  })
  client.mutate(add({}))
  const { id } = rows().find(({ title }) => title === 'new') as Task
  const outcome = await client.mutate(remove({ id })).accepted.catch(({ code }) => code)
  expect([outcome, stored()]).toEqual(['RECORD_GONE', ['a|0', 'b|0', 'new|0']])
})
