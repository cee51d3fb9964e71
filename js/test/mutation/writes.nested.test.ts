import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation } from '../../src/index.js'
import { successResponse, World } from '../support/fake.js'

const delay = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const save = defineMutation<{ n: number; ms?: number }, number>('save')
let saved: number[]

beforeEach(() => {
  saved = []
  vi.useFakeTimers()
  vi.stubGlobal('fetch', async (_: string, { body }: { body: string }) => {
    const { n, ms = 10 } = JSON.parse(body).input
    await delay(ms)
    saved.push(n)
    return successResponse(n)
  })
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

it('send functions that were queued together keep their order', async () => {
  const { client } = new World()
  const slow = defineMutation<{ n: number }>('slow', {
    once: false,
    send: ({ n }) => delay(50 - n).then(() => saved.push(n)),
  })
  for (const write of [slow({ n: 0 }), slow({ n: 1 }), save({ n: 2 })]) client.mutate(write)
  await vi.advanceTimersByTimeAsync(200)
  expect(saved).toEqual([0, 1, 2])
})

const edit = defineMutation<{ n: number; ms: number }>('edit', {
  once: false,
  send: ({ n, ms }) => delay(ms).then(() => saved.push(n)),
})

it.each([300, 50_000])('writes made during a send function of %i ms wait for it', async (ms) => {
  const { client } = new World()
  for (const write of [edit({ n: 0, ms }), edit({ n: 1, ms: 10 }), save({ n: 2 })]) {
    void client.mutate(write).accepted
    await vi.advanceTimersByTimeAsync(30)
  }
  await vi.advanceTimersByTimeAsync(ms)
  expect(saved).toEqual([0, 1, 2])
})

it('writes of one mutation keep their order through a request that hangs', async () => {
  const { client } = new World()
  let calls = 0
  const hangs = defineMutation<{ n: number }>('hangs', {
    once: false,
    send: async ({ n }) => (calls++ ? saved.push(n) : new Promise(() => {})),
  })
  for (const n of [0, 1, 2]) {
    void client.mutate(hangs({ n })).accepted
    await vi.advanceTimersByTimeAsync(20_000)
  }
  await vi.advanceTimersByTimeAsync(5000)
  expect(saved).toEqual([0, 1, 2])
})
