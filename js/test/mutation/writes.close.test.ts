// What becomes of the writes of a client that is closed.
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { successResponse, World } from '../support/fake.js'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const save = defineMutation('save')

/** Returns a connected client, whose requests fail until the test says otherwise. */
async function open(withLocal: boolean) {
  const fetch = vi.fn(async (): Promise<Response> => {
    throw new TypeError('fetch failed')
  })
  vi.stubGlobal('fetch', fetch)
  const world = new World({ local: withLocal ? local({ storage: new Map() }) : undefined })
  onTestFinished(() => world.client.close())
  await world.connect()
  const outcomes: unknown[] = []
  const write = () => {
    const at = outcomes.push('pending') - 1
    world.client.mutate(save({})).then(
      (result) => (outcomes[at] = result),
      (error) => (outcomes[at] = error.code),
    )
  }
  return { world, fetch, outcomes, write }
}

it('close() rejects the waiting writes of a client without an outbox, and sends none', async () => {
  const { world, fetch, outcomes, write } = await open(false)
  write()
  write()
  await vi.advanceTimersByTimeAsync(0)
  expect(fetch).toHaveBeenCalled()
  world.client.close()
  write()
  fetch.mockClear().mockImplementation(async () => successResponse(7))
  await vi.advanceTimersByTimeAsync(0)
  // The first request may have reached the server.
  expect(outcomes).toEqual(['MUTATION_STALLED', 'CLOSED', 'CLOSED'])
  await world.connect()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(fetch).not.toHaveBeenCalled()
})

it('close() lets the request that is under way finish', async () => {
  const { world, fetch, outcomes, write } = await open(false)
  let respond = (_: Response) => {}
  fetch.mockImplementation(() => new Promise((resolve) => (respond = resolve)))
  write()
  write()
  await vi.advanceTimersByTimeAsync(0)
  world.client.close()
  respond(successResponse(7))
  await vi.advanceTimersByTimeAsync(0)
  expect(outcomes).toEqual([7, 'CLOSED'])
})

it('close() pauses the outbox until connect()', async () => {
  const { world, fetch, outcomes, write } = await open(true)
  write()
  await vi.advanceTimersByTimeAsync(0)
  expect(fetch).toHaveBeenCalled()
  world.client.close()
  fetch.mockClear().mockImplementation(async () => Response.json({ results: [{ result: 7 }] }))
  await vi.advanceTimersByTimeAsync(60_000)
  expect(fetch).not.toHaveBeenCalled()
  expect(outcomes).toEqual(['pending'])
  await world.connect()
  await vi.advanceTimersByTimeAsync(0)
  expect(outcomes).toEqual([7])
})
