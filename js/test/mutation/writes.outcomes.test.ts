// What a caller is told of a write.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { defineMutation, defineQuery } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { defineMutation as defineTranslated } from '../../src/orm/index.js'
import { createTestClient } from '../../src/testing/index.js'
import { problemResponse, settle, successResponse, World } from '../support/fake.js'

let warn: ReturnType<typeof vi.spyOn>
beforeEach(() => {
  vi.useFakeTimers()
  warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  warn.mockRestore()
})

const save = defineMutation('save')

describe.each([false, true])('with local: %s', (withLocal) => {
  /** Returns a client whose requests get the given responses, and then the result 7. */
  async function open(...responses: Response[]) {
    const batch = { results: [{ result: 7 }] }
    const success = () => (withLocal ? Response.json(batch) : successResponse(7))
    const fetch = vi.fn(async (_: string, __: { body: string }) => responses.shift() ?? success())
    vi.stubGlobal('fetch', fetch)
    const world = new World({ local: withLocal ? local({ storage: new Map() }) : undefined })
    onTestFinished(() => world.client.close())
    await world.connect()
    world.socket.answersHeartbeats = true
    return { client: world.client, fetch }
  }

  it('await gives the result', async () => {
    const { client } = await open()
    expect(await client.mutate(save({}))).toBe(7)
  })

  it('await throws the rejection, and nothing is logged', async () => {
    const { client } = await open(problemResponse(403, { code: 'WRITE_FORBIDDEN' }))
    const checked = defineMutation('checked', { input: [{ name: 'title' }] })
    const own = defineMutation('own', { send: () => Promise.reject({ code: 'OWN' }) })
    const codes: unknown[] = []
    for (const mutation of [save, checked, own]) {
      try {
        await client.mutate(mutation({}))
      } catch (error) {
        codes.push(Object(error).code)
      }
    }
    expect([codes, warn.mock.calls]).toEqual([['WRITE_FORBIDDEN', 'INPUT_INVALID', 'OWN'], []])
  })

  it('await gives the names of the page', async () => {
    const { client } = await open()
    const names = { input: {}, result: { due_at: ['dueAt'] } } as const
    const plan = defineTranslated('plan', { names, send: async () => ({ due_at: 1 }) })
    expect(await client.mutate(plan({}))).toEqual({ dueAt: 1 })
  })

  // Vitest fails the run after an unhandled rejection.
  it('a rejection that nobody awaits is only logged', async () => {
    const { client } = await open(problemResponse(403, { code: 'WRITE_FORBIDDEN' }))
    client.mutate(save({}))
    await vi.advanceTimersByTimeAsync(100)
    expect(warn.mock.calls).toEqual([[expect.stringContaining('save: WRITE_FORBIDDEN')]])
  })

  it('the test client rejects an awaited write too', async () => {
    using client = createTestClient({ user: 'ann', local: withLocal })
    client.rejectMutation(save)
    const write = async () => await client.mutate(save({}))
    await expect(write()).rejects.toMatchObject({ code: 'MUTATION_REFUSED' })
  })

  it.each([
    [404, { code: 404, message: 'Application not found' }],
    [403, { code: 'FORBIDDEN', message: 'Blocked' }],
    [400, { type: 'about:blank', title: 'Bad', status: 400, detail: 'No route', code: 'NO_ROUTE' }],
    [200, { message: 'Deploying' }],
    [200, { result: 'maintenance' }],
    [200, { code: 'MAINTENANCE' }],
    [200, { results: 'none' }],
    [202, 'queued'],
  ])('a write is sent again after the %i %j of a gateway', async (status, body) => {
    const { client, fetch } = await open(Response.json(body, { status }))
    const outcome = client.mutate(save({})).accepted.catch((error) => error)
    await vi.advanceTimersByTimeAsync(5000)
    expect([await outcome, fetch.mock.calls.length]).toEqual([7, 2])
  })

  it('a bigint is sent as text', async () => {
    const { client, fetch } = await open()
    await client.mutate(save({ id: 7n, sizes: [2n ** 63n - 1n] })).accepted
    expect(fetch.mock.calls[0]?.[1].body).toContain('{"id":"7","sizes":["9223372036854775807"]}')
  })
})

it('a bigint in a filter is the same as its text', async () => {
  const { client } = new World()
  onTestFinished(() => client.close())
  const tasks = defineQuery('tasks', { reserved: ['filter'] })
  const unfilled = { some: { id: undefined } }
  const query = client.query(tasks({ filter: { id: { in: [7n] }, labels: unfilled } }))
  await settle()
  expect(query).toBe(client.query(tasks({ filter: { id: { in: ['7'] } } })))
})
