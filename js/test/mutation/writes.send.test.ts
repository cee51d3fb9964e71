import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { defineMutation, type MutationRef, TidewireError } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { problemResponse, successResponse, World } from '../support/fake.js'

const save = defineMutation<{ n: number }, number>('save')
/** The inputs that the server has applied, and its results by idempotency key. */
let saved: number[]
let results: Map<string, number>
/** The error responses that the next requests for an input get. */
let failures: Map<number, { status: number; code: string }[]>

function apply(key: string, { n }: { n: number }) {
  const error = failures.get(n)?.shift()
  if (error) return { error }
  if (!results.has(key)) saved.push(n)
  results.set(key, n)
  return { result: n }
}

beforeEach(() => {
  saved = []
  results = new Map()
  failures = new Map()
  vi.useFakeTimers()
  vi.stubGlobal('fetch', async (_: string, request: { body: string; headers: Record<string, string> }) => {
    const { mutations, input } = JSON.parse(request.body)
    if (mutations) {
      const writes: { key: string; input: { n: number } }[] = mutations
      return Response.json({ results: writes.map((write) => apply(write.key, write.input)) })
    }
    const { error, result } = apply(request.headers['Idempotency-Key'] ?? '', input)
    return error ? problemResponse(error.status, error) : successResponse(result)
  })
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** What Next.js throws. `e2e/server-actions.test.ts` runs the real one. */
const redirection = () => Object.assign(new Error('NEXT_REDIRECT'), { digest: 'NEXT_REDIRECT;push;/login;307;' })

describe.each([
  ['without', false],
  ['with', true],
])('send %s tidewire/local', (_, withLocal) => {
  /** Makes a write and then `save({ n: 9 })`. Returns the first one's result or error. */
  async function run(write: MutationRef, ms = 100) {
    const world = new World({ local: withLocal ? local({ storage: new Map() }) : undefined })
    await world.connect()
    let outcome: unknown = 'pending'
    const note = (value: unknown) => {
      outcome = value
    }
    world.client.mutate(write).accepted.then(note, note)
    world.client.mutate(save({ n: 9 })).accepted.catch(() => {})
    await vi.advanceTimersByTimeAsync(ms)
    const failed = withLocal ? local.outbox(world.client).getSnapshot().failed : undefined
    world.client.close()
    return { outcome, failed }
  }

  it('a thrown MUTATION_REFUSED is final, and later writes go on', async () => {
    const send = vi.fn(() => Promise.reject(new TidewireError('MUTATION_REFUSED', { reason: 'EMPTY', cause: 'no' })))
    const { outcome } = await run(defineMutation('ask', { once: false, send })({}), 5000)
    expect(outcome).toMatchObject({ code: 'MUTATION_REFUSED', reason: 'EMPTY', cause: 'no' })
    expect(send).toHaveBeenCalledOnce()
    expect(saved).toEqual([9])
  })

  it('a function that awaits client.mutate stalls, and later writes go on', async () => {
    const world = new World({ local: withLocal ? local({ storage: new Map() }) : undefined })
    await world.connect()
    const outer = defineMutation('outer', { once: false, send: () => world.client.mutate(save({ n: 1 })).accepted })
    const outcome = world.client.mutate(outer({})).accepted.catch(({ code }) => code)
    world.client.mutate(save({ n: 9 }))
    await vi.advanceTimersByTimeAsync(240_000)
    expect(await outcome).toBe('MUTATION_STALLED')
    expect(saved).toContain(9)
    world.client.close()
  })

  it('another thrown error is retried', async () => {
    const send = vi.fn().mockRejectedValueOnce(new Error('boom')).mockResolvedValue(1)
    expect((await run(defineMutation('ask', { once: false, send })({}), 5000)).outcome).toBe(1)
  })

  it('a redirect fails the write once, and keeps its input', async () => {
    const send = vi.fn(() => Promise.reject(redirection()))
    const { outcome, failed } = await run(defineMutation('ask', { once: false, send })({ text: 'hi' }), 5000)
    expect(outcome).toMatchObject({ code: 'MUTATION_STALLED', reason: 'REDIRECTED' })
    if (failed) expect(failed).toMatchObject([{ input: { text: 'hi' } }])
    expect(send).toHaveBeenCalledOnce()
    expect(saved).toEqual([9])
  })

  it('a redirect is success where the mutation says so', async () => {
    const send = vi.fn(() => Promise.reject(redirection()))
    expect((await run(defineMutation('ask', { once: false, send, redirect: 'success' })({}))).outcome).toBeUndefined()
    expect(send).toHaveBeenCalledOnce()
  })

  it('inner writes run at once and in order, also from a timer and of the same mutation', async () => {
    const outer = defineMutation<{ n: number }, number>('outer', {
      once: false,
      async send({ n }, { mutate }): Promise<number> {
        await new Promise((resolve) => setTimeout(resolve, 1))
        if (n) mutate(outer({ n: n - 1 }))
        return new Promise((resolve) => setTimeout(() => resolve(mutate(save({ n })).accepted), 1))
      },
    })
    expect((await run(outer({ n: 7 }))).outcome).toBe(7)
    expect(saved).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 9])
    for (const key of results.keys()) expect(key).toMatch(/^[\w/:.-]{1,128}$/)
  })

  it('a retry applies each inner write once, including equal ones and those not awaited', async () => {
    failures.set(2, [{ status: 503, code: 'DATABASE_UNAVAILABLE' }])
    const outer = defineMutation('outer', {
      once: false,
      async send(_, { mutate }) {
        for (const n of [1, 1, 2, 3]) mutate(save({ n })).accepted.catch(() => {})
        return 'done'
      },
    })
    expect((await run(outer({}), 5000)).outcome).toBe('done')
    expect(saved).toEqual([1, 1, 2, 3, 9])
  })

  it('the rejection of an inner write rejects the outer one, unless it is caught', async () => {
    const forbidden = { status: 403, code: 'WRITE_FORBIDDEN' }
    failures.set(1, [forbidden, forbidden])
    const outer = defineMutation<{ catches: boolean }>('outer', {
      once: false,
      send({ catches }, { mutate }) {
        const { accepted } = mutate(save({ n: 1 }))
        return catches ? accepted.catch(() => 'caught') : accepted
      },
    })
    expect((await run(outer({ catches: false }))).outcome).toMatchObject({ code: 'WRITE_FORBIDDEN' })
    expect((await run(outer({ catches: true }))).outcome).toBe('caught')
  })

  it('mutate sends nothing after its function has ended', async () => {
    let late: Promise<unknown> | undefined
    const outer = defineMutation('outer', {
      once: false,
      async send(_, { mutate }) {
        setTimeout(() => {
          late = mutate(save({ n: 1 })).accepted.catch((error) => error)
        }, 50)
      },
    })
    await run(outer({}))
    expect(await late).toMatchObject({ code: 'CANCELLED' })
    expect(saved).toEqual([9])
  })
})
