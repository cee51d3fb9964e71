// Mutations whose `send` is called once, because their endpoints know nothing of Tidewire.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineEntity, defineMutation, defineQuery, type MutationOptions } from '../../src/index.js'
import { type LocalOptions, local } from '../../src/local/index.js'
import { createTestClient } from '../../src/testing/index.js'
import { Backend, type Task } from '../support/backend.js'
import { settle, World } from '../support/fake.js'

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

/** A mutation whose calls of `send` wait until the test ends them. */
function endpoint<Input>(name: string, options: MutationOptions<Input, unknown> = {}) {
  const calls: { input: Input; resolve(result?: unknown): void; reject(error: unknown): void }[] = []
  const send = (input: Input) => new Promise((resolve, reject) => calls.push({ input, resolve, reject }))
  return Object.assign(defineMutation<Input>(name, { ...options, send }), { calls })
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
    const stuck = defineMutation('stuck', { send: () => new Promise(() => {}), once: false })
    client.mutate(stuck({})).accepted.catch(() => {})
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
    const { accepted } = offline().client.mutate(defineMutation('post', { send })({}))
    expect(await accepted.catch((error) => error.code)).toEqual(outcome)
    await vi.advanceTimersByTimeAsync(300_000)
    expect(send).toHaveBeenCalledOnce()
  })

  it('the redirect of a server action is an error, unless it means success', async () => {
    const { client } = offline()
    const redirection = Object.assign(new Error('NEXT_REDIRECT'), { digest: 'NEXT_REDIRECT;push;/done;307;' })
    const ask = defineMutation('ask', { send: () => Promise.reject(redirection) })
    await expect(client.mutate(ask({})).accepted).rejects.toBe(redirection)
    await expect(client.mutate(ask.with({ redirect: 'success' })({})).accepted).resolves.toBeUndefined()
  })

  it.each([
    ['a page', { status: 200 }, { redirected: true }, undefined],
    ['no further', { status: 303 }, {}, undefined],
    ['an error', { status: 400 }, { redirected: true }, 'MUTATION_REFUSED'],
    ['nowhere, but to HTML', { status: 200 }, {}, 'APP_UNAVAILABLE'],
  ])("with redirect: 'success', a response that leads to %s", async (_, init, members, outcome) => {
    const response = new Response('<html>', init)
    Object.defineProperties(response, Object.getOwnPropertyDescriptors(members))
    const post = defineMutation('post', { send: async () => response, redirect: 'success' })
    const { accepted } = offline().client.mutate(post({}))
    expect(await accepted.catch((error) => error.code)).toBe(outcome)
  })

  it('reading the key fails the write, and names the option', async () => {
    // @ts-expect-error Only the context of a send with `once: false` has a key.
    const pay = defineMutation('pay', { send: async (_, { key }) => key })
    await expect(offline().client.mutate(pay({})).accepted).rejects.toThrow('once: false')
  })

  it('a closed client still calls send', async () => {
    const { client } = offline()
    client.close()
    expect(await client.mutate(defineMutation('ask', { send: async () => 1 })({})).accepted).toBe(1)
  })

  it('a send that is retried cannot make such a write', async () => {
    const world = new World({ local: withLocal ? local() : undefined })
    const { client } = world
    onTestFinished(() => client.close())
    await world.connect()
    const inner = endpoint('inner')
    const outer = defineMutation('outer', {
      send: (_, { mutate }) => mutate(inner({})).accepted,
      once: false,
    })
    await expect(client.mutate(outer({})).accepted).rejects.toThrow('"inner" lacks once: false')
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

it('a write that an earlier page has queued is sent with its key', async () => {
  const earlier = await open()
  const keys: string[] = []
  function send(_: unknown, context: object) {
    keys.push(Object(context).key)
    return keys.length > 1 ? Promise.resolve() : new Promise(() => {})
  }
  const queued = defineMutation('kept', { send, once: false })
  earlier.client.mutate(queued({})).accepted.catch(() => {})
  await earlier.arrive()
  earlier.client.close()

  const { client } = await open({
    storage: earlier.storage,
    mutations: [defineMutation('kept', { send })],
  })
  await vi.advanceTimersByTimeAsync(5000)
  expect(keys).toEqual([expect.any(String), keys[0]])
  expect(local.outbox(client).getSnapshot()).toMatchObject({ pending: [], failed: [] })
})

describe('an update that reads its row', () => {
  const appending = () =>
    endpoint<{ id: Id; text: string }>('append', {
      local: (tx, { id, text }) => tx.update<Task>('task', id, (row) => ({ title: row.title + text })),
    })

  it('counts once if the commit arrives before the response', async () => {
    const { client, seen, commit, arrive } = await open()
    const append = appending()
    for (const text of 'xy') client.mutate(append({ id: 0, text }))
    for (const [i, title] of ['ax', 'axy'].entries()) {
      commit(0, title)
      await arrive()
      append.calls[i]?.resolve()
      await arrive()
    }
    expect([seen, warn.mock.calls]).toEqual([['ab', 'axb', 'axyb'], []])
  })

  it('counts once if a list gets the row only after the commit', async () => {
    const { client, seen, commit, arrive } = await open()
    client.mutate(appending()({ id: 9, text: 'x' }))
    commit(9, 'cx')
    await arrive()
    expect(seen).toEqual(['ab', 'abcx'])
  })

  it.each(['once', 'queued'])('is computed again if an earlier write fails: %s', async (kind) => {
    const { client, backend, seen, commit, arrive } = await open()
    const [edit, append] = [editing(), appending()]
    const earlier = kind === 'once' ? edit : queuedEdit
    client.mutate(earlier({ id: 0, title: 'z' })).accepted.catch(() => {})
    client.mutate(append({ id: 0, text: 'x' }))
    await settle()
    if (kind === 'once') edit.calls[0]?.reject(new Error('no'))
    else backend.execute({ refuse: { status: 403, code: 'MUTATION_REFUSED' } })
    await arrive()
    commit(0, 'ax')
    await arrive()
    expect(seen).toEqual(['ab', 'zb', 'zxb', 'axb'])
  })

  it('takes a bigint as a key and as a value', async () => {
    const { client, last } = await open()
    const move = endpoint<{ id: bigint; pos: bigint }>('move', {
      local: (tx, { id, pos }) => tx.update('task', id, { pos: pos + 1n, title: 2n ** 60n }),
    })
    client.mutate(move({ id: 1n, pos: 6n }))
    expect(last()).toMatchObject({ id: 1, pos: 7, title: '1152921504606846976' })
  })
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
    ['an id beside a column named key', { id: 57, key: 'TW-1', title: 'n' }, 57],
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

  it.each([
    ['a parent', { id: 7, name: 'team' }],
    ['a parent with a column named key', { id: 7, key: 'TW' }],
    ['a parent with the same value, to which the row refers', { id: 50, org: 1 }],
    ['the id of an older row', { id: 1 }],
    ['an older row with the same values', { id: 1, org: 1, title: 'n' }],
    ['a list of parents', [{ id: 7, name: 'team' }]],
    ['the whole list', [0, 1, 57].map((id) => ({ id, org: 1 }))],
  ])('takes no key from %s', async (_, result) => {
    const { client, last, seen, commit, arrive } = await open()
    const [add, edit] = [adding(), editing()]
    client.mutate(add({ title: 'n' }))
    const { accepted } = client.mutate(edit({ id: last().id, title: 'n' }))
    commit(57, 'n')
    add.calls[0]?.resolve(result)
    await arrive()
    expect(edit.calls).toEqual([])
    await expect(accepted).rejects.toMatchObject({ code: 'RECORD_GONE' })
    expect([seen.at(-1), last().id]).toEqual(['abn', 57])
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

  it('is not named by the id of a send that is retried', async () => {
    const { client, last } = await open()
    const options = { ...adding().options, once: false as const, send: async () => ({ id: 57 }) }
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

describe('a mistake', () => {
  const forgetful = (() => {}) as never
  const mistakes: [string, MutationOptions<object, unknown>, RegExp][] = [
    ['model', { local: (tx) => tx.update('Task', 0, {}) }, /model .*"Task".*: task$/],
    ['counter', { local: (tx) => tx.update('tasks', 0, (row) => row) }, /counter .*"tasks"/],
    ['gone', { local: (tx) => tx.delete('tasks', 0) }, /gone .*"tasks"/],
    ['broken', { local: (tx) => Object(tx).upsert() }, /broken throws.*upsert/],
    ['forgetful', { send: forgetful }, /forgetful returns no promise/],
    ['retried', { send: forgetful, once: false }, /retried returns no promise/],
  ]

  it.each(mistakes)('is reported once: %s', async (name, options, message) => {
    const { client } = await open()
    const mutation = defineMutation(name, { send: async () => {}, ...options })
    for (const _ of [1, 2]) await client.mutate(mutation({})).accepted
    expect(warn.mock.calls).toEqual([[expect.stringMatching(message)]])
  })

  it.each(mistakes)('is not reported in production: %s', async (name, options) => {
    vi.stubEnv('NODE_ENV', 'production')
    const { client } = await open()
    const mutation = defineMutation(`released ${name}`, { send: async () => {}, ...options })
    await client.mutate(mutation({})).accepted
    expect(warn.mock.calls).toEqual([])
  })

  it('is reported once: a client without local', async () => {
    const { client } = new World()
    onTestFinished(() => client.close())
    const edit = endpoint('unseen', retitle)
    for (const title of 'xy') client.mutate(edit({ id: 0, title }))
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/unseen .*local: local\(\)/)]])
  })

  it('is not seen in a defined entity that no query shows', async () => {
    const { client } = await open()
    const { of } = defineEntity('note')(1)
    client.mutate(endpoint('note', { local: (tx) => tx.delete(of, 1) })({}))
    expect(warn.mock.calls).toEqual([])
  })
})
