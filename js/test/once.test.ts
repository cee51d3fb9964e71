// Mutations with `once`, whose endpoints know nothing of Tidewire.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineMutation, defineQuery, type MutationOptions } from '../src/index.js'
import { type LocalOptions, local } from '../src/local/index.js'
import { createTestClient } from '../src/testing/index.js'
import { Backend, type Task } from './backend.js'
import { settle, World } from './fake.js'

let warn: ReturnType<typeof vi.spyOn>
beforeEach(() => {
  vi.useFakeTimers()
  warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  vi.unstubAllEnvs()
  warn.mockRestore()
})

type Id = number | string
type Edit = { id: Id; title: string }

/** A mutation with `once` whose calls wait until the test ends them. */
function endpoint<Input>(name: string, options: MutationOptions<Input, unknown> = {}) {
  const calls: { input: Input; resolve(result?: unknown): void; reject(error: unknown): void }[] = []
  const send = (input: Input) => new Promise((resolve, reject) => calls.push({ input, resolve, reject }))
  return Object.assign(defineMutation<Input>(name, { ...options, send, once: true }), { calls })
}

const tasks = defineQuery<{ org: number }, Task>('tasks')
const retitle: MutationOptions<Edit, unknown> = { local: (tx, { id, title }) => tx.update('task', id, { title }) }
const queuedEdit = defineMutation('edit', retitle)
const editing = () => endpoint('retitle', retitle)
const adding = () =>
  endpoint<{ title: string; id?: string }>('create', {
    local: (tx, { id = local.temporary(), title }) => tx.insert('task', id, { org: 1, pos: 50, title }),
  })

/** A page whose list has the tasks `a` and `b`. `seen` has each different state of their titles. */
async function open(options: LocalOptions = {}) {
  const backend = new Backend()
  const put = (id: number, title: string) => backend.rows.set(id, { id, org: 1, pos: Math.min(id, 50), title })
  put(0, 'a')
  put(1, 'b')
  backend.changes.edit = (_, { id, title }) => void put(id as number, title as string)
  backend.changes.add = (_, { title }) => void put(57, title as string)
  const storage = new Map<string, string>()
  const world = new World({ local: local({ storage, ...options }) })
  const { client } = world
  onTestFinished(() => client.close())
  const list = client.query(tasks({ org: 1 }))
  const seen: string[] = []
  list.subscribe(({ rows }) => {
    const titles = rows.map(({ title }) => title).join('')
    if (titles && titles !== seen.at(-1)) seen.push(titles)
  })
  async function arrive(): Promise<void> {
    for (let round = 0; round < 5; round++) {
      await settle()
      backend.hear()
      while (backend.feed.length) backend.feed.shift()?.()
      backend.answers.shift()?.()
    }
    await settle()
  }
  function use(socket: World['socket']): Promise<void> {
    socket.answersHeartbeats = true
    backend.connected(socket)
    return arrive()
  }
  await use(await world.connect())
  const commit = (id: number, title: string) => backend.commit(() => put(id, title))
  const last = () => list.getSnapshot().rows.at(-1) as Task
  return { backend, world, client, storage, seen, arrive, use, commit, last }
}

describe.each([false, true])('with local: %s', (withLocal) => {
  /** A client that has never reached its server. */
  function offline() {
    const storage = new Map<string, string>()
    const { client } = new World({ token: 'ann', local: withLocal ? local({ storage }) : undefined })
    onTestFinished(() => client.close())
    return { client, storage }
  }

  it('send is called at once with the same input, behind a queued write and without a server', async () => {
    const { client, storage } = offline()
    const save = endpoint<object>('save')
    const input = { due: new Date(0), size: 7n, file: new Blob(['x']), tags: ['a'] }
    client.mutate(defineMutation('stuck', { send: () => new Promise(() => {}) })({})).accepted.catch(() => {})
    const writing = client.mutate(save(input))
    expect(save.calls[0]?.input).toBe(input)
    expect(await writing.cancel()).toBe(false)

    await vi.advanceTimersByTimeAsync(300_000)
    save.calls[0]?.resolve(7)
    expect(await writing.accepted).toBe(7)
    await writing.settled
    expect(save.calls).toHaveLength(1)
    expect([...storage.values()].join()).not.toContain('save')
  })

  it.each([new Error('boom'), { status: 400 }, new TypeError('Failed to fetch'), 'text', undefined])(
    'the error %o reaches the caller unchanged, and is not retried',
    async (error) => {
      const { client } = offline()
      const save = endpoint('save')
      const { accepted, settled } = client.mutate(save({}))
      save.calls[0]?.reject(error)
      await expect(accepted).rejects.toBe(error)
      await expect(settled).rejects.toBe(error)
      await vi.advanceTimersByTimeAsync(300_000)
      expect(save.calls).toHaveLength(1)
      if (withLocal) expect(local.outbox(client).getSnapshot()).toMatchObject({ pending: [], failed: [] })
    },
  )

  it.each([
    [() => Response.json({ id: 7 }), { id: 7 }],
    [() => new Response(null, { status: 204 }), undefined],
    [() => Response.json({ message: 'too long' }, { status: 400 }), 'MUTATION_REFUSED'],
    [() => new Response('', { status: 401 }), 'MUTATION_REFUSED'],
    [() => new Response('', { status: 503 }), 'APP_UNAVAILABLE'],
  ])('a Response gives its body, or an error (%#)', async (respond, outcome) => {
    const send = vi.fn(async () => respond())
    const { accepted } = offline().client.mutate(defineMutation('post', { send, once: true })({}))
    expect(await accepted.catch((error) => error.code)).toEqual(outcome)
    await vi.advanceTimersByTimeAsync(300_000)
    expect(send).toHaveBeenCalledOnce()
  })

  it('the redirect of a server action is an error, unless it means success', async () => {
    const { client } = offline()
    const redirection = Object.assign(new Error('NEXT_REDIRECT'), { digest: 'NEXT_REDIRECT;push;/done;307;' })
    const ask = defineMutation('ask', { send: () => Promise.reject(redirection), once: true })
    await expect(client.mutate(ask({})).accepted).rejects.toBe(redirection)
    await expect(client.mutate(ask.with({ redirect: 'success' })({})).accepted).resolves.toBeUndefined()
  })

  it('a closed client still calls send', async () => {
    const { client } = offline()
    client.close()
    expect(await client.mutate(defineMutation('ask', { send: async () => 1, once: true })({})).accepted).toBe(1)
  })

  it('a send that is retried cannot make such a write', async () => {
    const world = new World({ local: withLocal ? local() : undefined })
    const { client } = world
    onTestFinished(() => client.close())
    await world.connect()
    const inner = endpoint('inner')
    const outer = defineMutation('outer', { send: (_, { mutate }) => mutate(inner({})).accepted })
    await expect(client.mutate(outer({})).accepted).rejects.toThrow('"inner" has once')
    expect(inner.calls).toEqual([])
  })

  it('the test client calls its handler in place of send', async () => {
    using client = createTestClient({ user: 'ann', local: withLocal })
    const save = endpoint('save')
    client.onMutation(save, () => 7)
    expect(await client.mutate(save({ n: 1 })).accepted).toBe(7)
    expect([client.mutations, save.calls]).toEqual([[{ mutation: 'save', input: { n: 1 } }], []])
  })
})

it('once needs send', () => {
  expect(() => defineMutation('save', { once: true })).toThrow('mutation "save" has once, but no send')
})

describe('the optimistic update', () => {
  it('stays until the list includes the commit', async () => {
    const { client, seen, commit, arrive } = await open()
    const edit = editing()
    const settled = vi.fn()
    client.mutate(edit({ id: 0, title: 'x' })).settled.then(settled)
    expect(seen).toEqual(['ab', 'xb'])
    commit(0, 'X')
    edit.calls[0]?.resolve()
    await vi.advanceTimersByTimeAsync(5000)
    expect([seen, settled.mock.calls]).toEqual([['ab', 'xb'], []])
    await arrive()
    expect(seen).toEqual(['ab', 'xb', 'Xb'])
    expect(settled).toHaveBeenCalled()
  })

  it('is rolled back by an error, and the next write goes on', async () => {
    const { client, seen } = await open()
    const edit = editing()
    client.mutate(edit({ id: 0, title: 'x' })).accepted.catch(() => {})
    client.mutate(edit({ id: 1, title: 'y' }))
    edit.calls[0]?.reject(new Error('too long'))
    await settle()
    expect([seen, edit.calls.length]).toEqual([['ab', 'xb', 'xy', 'ay'], 2])
  })

  it('stays through an outage, also for a new row', async () => {
    const { client, world, backend, seen, commit, use } = await open()
    const [edit, add] = [editing(), adding()]
    world.socket.end(1006)
    backend.socket = undefined
    client.mutate(edit({ id: 0, title: 'x' }))
    client.mutate(add({ title: 'n' }))
    commit(0, 'x')
    commit(57, 'n')
    edit.calls[0]?.resolve()
    add.calls[0]?.resolve({ id: 57 })
    await vi.advanceTimersByTimeAsync(4000)
    await use(await world.accept())
    commit(0, 'z')
    await use(world.socket)
    expect(seen).toEqual(['ab', 'xb', 'xbn', 'zbn'])
  })

  it('never shows the earlier of two writes again, if its response comes last', async () => {
    const { client, seen, commit, arrive } = await open()
    const edit = editing()
    client.mutate(edit({ id: 0, title: 'x' }))
    const { accepted, settled } = client.mutate(edit({ id: 0, title: 'y' }))
    commit(0, 'x')
    commit(0, 'y')
    edit.calls[1]?.resolve()
    await accepted
    await arrive()
    edit.calls[0]?.resolve()
    await arrive()
    await settled
    expect(seen).toEqual(['ab', 'xb', 'yb'])
  })

  it('keeps the order of the actions beside queued writes', async () => {
    const { client, seen } = await open()
    const edit = editing()
    for (const [i, title] of [...'wxyz'].entries()) {
      client.mutate((i % 2 ? edit : queuedEdit)({ id: 0, title })).accepted.catch(() => {})
    }
    await settle()
    expect(seen).toEqual(['ab', 'wb', 'xb', 'yb', 'zb'])
  })

  it('gets a date, and a copy that later changes of the input do not reach', async () => {
    const { client, seen, commit, arrive } = await open()
    const plan = endpoint<{ due: Date; tags: string[] }>('plan', {
      local: (tx, { due, tags }) => tx.update('task', 0, { title: `${due.getTime()}${tags}`, tags }),
    })
    const input = { due: new Date(5), tags: ['t'] }
    client.mutate(plan(input))
    input.tags.push('u')
    commit(0, 'other')
    await arrive()
    expect(seen).toEqual(['ab', '5tb'])
  })

  it('leaves a column alone whose value is undefined, as an ORM does', async () => {
    const { client, last } = await open()
    const patch = endpoint<object>('patch', { local: (tx, data) => tx.update('task', 1, data) })
    client.mutate(patch({ title: undefined, pos: 7 }))
    expect(last()).toMatchObject({ title: 'b', pos: 7 })
  })

  it('ends when the user signs out, and the caller still gets the outcome', async () => {
    const { client, seen, world, use } = await open()
    const add = adding()
    const { settled, accepted } = client.mutate(add({ title: 'n' }))
    expect(client.signOut()).toBe(0)
    client.signIn()
    await use(await world.connect())
    add.calls[0]?.resolve({ id: 57 })
    expect(await accepted).toEqual({ id: 57 })
    await settled
    expect(seen).toEqual(['ab', 'abn', 'ab'])
  })

  it('can be undone', async () => {
    const { client, seen } = await open()
    const edit = endpoint<Edit>('undoable', { ...retitle, undo: ({ id }, { title }) => ['undoable', { id, title }] })
    client.mutate(edit({ id: 0, title: 'x' }))
    expect(await local.undo(client)).toBe(true)
    expect(edit.calls.map(({ input }) => input.title)).toEqual(['x', 'a'])
    expect(seen).toEqual(['ab', 'xb', 'ab'])
  })
})

describe('a new row', () => {
  it.each([
    ['an id', { id: 57, title: 'n' }, 57],
    ['an id beside a column named key', { id: 57, key: 'TW-1' }, 57],
    ['a bigint', { id: 57n }, 57],
    ['an integer as text', { id: '57' }, 57],
    ['a key', { key: 57 }, 57],
    ['returned rows', [{ id: 57, title: 'n' }], 57],
    ['nothing', undefined, expect.stringMatching(/^temporary:/)],
  ])('is shown once if send returns %s', async (_, result, id) => {
    for (const rowComesFirst of [false, true]) {
      const { client, seen, commit, arrive, last } = await open()
      const add = adding()
      const { settled } = client.mutate(add({ title: 'n' }))
      commit(57, 'n')
      if (rowComesFirst) await arrive()
      add.calls[0]?.resolve(result)
      await settle()
      expect(last().id).toEqual(id)
      await arrive()
      await settled
      expect([seen, last().id, warn.mock.calls]).toEqual([['ab', 'abn'], 57, []])
    }
  })

  it('has the values of the database once it is named, and never its own again', async () => {
    const { client, commit, arrive, last } = await open()
    const add = adding()
    client.mutate(add({ title: 'n' }))
    commit(57, 'n')
    commit(57, 'renamed by another user')
    await arrive()
    add.calls[0]?.resolve({ id: 57 })
    await settle()
    expect(last()).toMatchObject({ id: 57, title: 'renamed by another user' })
  })

  it('is not named by an id if the update creates two rows', async () => {
    const { client, last } = await open()
    const addTwo = endpoint('addTwo', {
      local(tx) {
        for (const pos of [50, 51]) tx.insert('task', local.temporary(), { org: 1, pos, title: 'n' })
      },
    })
    client.mutate(addTwo({}))
    addTwo.calls[0]?.resolve({ id: 57 })
    await settle()
    expect(last().id).toMatch(/^temporary:/)
  })

  it('is not named by the id of a send without once', async () => {
    const { client, last } = await open()
    const options = { ...adding().options, once: false, send: async () => ({ id: 57 }) }
    await client.mutate(defineMutation('retried', options)({ id: local.temporary(), title: 'n' })).accepted
    expect(last().id).toMatch(/^temporary:/)
  })

  it('has no temporary key in the input of send', async () => {
    const { client } = await open()
    const add = adding()
    client.mutate(add({ id: local.temporary(), title: 'n' }))
    expect(add.calls[0]?.input).toEqual({ title: 'n' })
  })

  it('takes writes of both kinds before the response, which are sent with its key', async () => {
    const { client, backend, seen, commit, arrive, last } = await open()
    const [add, edit] = [adding(), editing()]
    client.mutate(add({ title: 'n' }))
    client.mutate(edit({ id: last().id, title: 'o' }))
    client.mutate(queuedEdit({ id: last().id, title: 'p' }))
    const { settled } = client.mutate(queuedEdit({ id: 0, title: 'x' }))
    await arrive()
    expect([edit.calls, backend.requests, local.outbox(client).getSnapshot().durable]).toEqual([[], [], false])

    commit(57, 'n')
    add.calls[0]?.resolve({ id: 57 })
    await arrive()
    expect(edit.calls[0]?.input).toEqual({ id: 57, title: 'o' })
    commit(57, 'o')
    edit.calls[0]?.resolve()
    while (backend.requests.length) {
      backend.execute()
      await arrive()
    }
    await settled
    expect(seen).toEqual(['ab', 'abn', 'abo', 'abp', 'xbp'])
    expect(backend.result(1).map(({ title }) => title)).toEqual(['x', 'b', 'p'])
  })

  it('that was rejected takes its writes with it, and no other', async () => {
    const { client, backend, arrive, last, seen } = await open()
    const [add, edit] = [adding(), editing()]
    const writes = [client.mutate(add({ title: 'n' }))]
    writes.push(client.mutate(edit({ id: last().id, title: 'o' })))
    writes.push(client.mutate(queuedEdit({ id: last().id, title: 'p' })))
    writes.push(client.mutate(queuedEdit({ id: 0, title: 'x' })))
    const outcomes = Promise.all(writes.map(({ accepted }) => accepted.catch((error) => error.code)))
    add.calls[0]?.reject({ code: 'BAD_REQUEST' })
    await arrive()
    backend.execute()
    await arrive()
    expect(await outcomes).toEqual(['BAD_REQUEST', 'RECORD_GONE', 'RECORD_GONE', null])
    expect([edit.calls, seen.at(-1)]).toEqual([[], 'xb'])
  })

  it('of a queued write takes a write with once, which is sent with its key', async () => {
    const { client, backend, arrive, last, seen } = await open()
    const edit = editing()
    const add = defineMutation('add', { local: adding().options.local })
    client.mutate(add({ id: local.temporary(), title: 'n' }))
    client.mutate(edit({ id: last().id, title: 'o' })).accepted.catch(() => {})
    await arrive()
    backend.execute()
    await arrive()
    expect([edit.calls[0]?.input, seen]).toEqual([{ id: 57, title: 'o' }, ['ab', 'abn', 'abo']])
  })
})

describe('without once', () => {
  /** Returns the warnings about a send that throws an error three times. */
  async function warningsOf(name: string, error: object): Promise<string[]> {
    const world = new World()
    onTestFinished(() => world.client.close())
    await world.connect()
    const send = vi.fn(async () => (send.mock.calls.length > 3 ? 1 : Promise.reject(error)))
    const { accepted } = world.client.mutate(defineMutation(name, { send })({}))
    await vi.advanceTimersByTimeAsync(10_000)
    expect(await accepted).toBe(1)
    return warn.mock.calls.map(String)
  }

  it.each([
    ['ofetch', { status: 403 }],
    ['axios', { response: { status: 422 } }],
    ['trpc', { data: { httpStatus: 400 } }],
  ])('a rejection by %s is retried, with one warning', async (name, error) => {
    expect(await warningsOf(name, error)).toEqual([expect.stringMatching(`${name}.*once.*MUTATION_REFUSED`)])
  })

  it('another status has no warning', async () => {
    expect(await warningsOf('failing', { status: 500 })).toEqual([])
  })

  it('production has no warning', async () => {
    vi.stubEnv('NODE_ENV', 'production')
    expect(await warningsOf('released', { status: 400 })).toEqual([])
  })
})
