/**
 * Sends the writes of all streams of this process in one request for each tick.
 *
 * Nothing runs in the background. The first writer that joins a tick waits for it and makes its
 * request, so the work always belongs to an invocation that a serverless platform keeps alive.
 */

import type { ClosedBy } from '../stream/types.js'
import { TidewireError } from '../util/error.js'
import { attempt, type Endpoint, failure, type Outcome, objectOf, outcomeOf, sleep, TIMEOUT_MS } from './request.js'

export const TICK_MS = 50
// A tick takes further requests beyond these bounds. JSON has at most three bytes for each unit of
// a length, and proxies often reject more than 1 MiB.
const REQUEST_LENGTH = 192 << 10
const REQUEST_WRITES = 4096

/** What one writer sends in one tick. Without `create`, `data` or `close`, it renews the lease. */
export interface Write {
  readonly stream: string
  readonly writer: string
  readonly seq: number
  readonly create?: true
  /** An array of values, as JSON. */
  readonly data?: string | undefined
  readonly close?: ClosedBy | undefined
}

/** A write has been stored, unless its stream was closed before. */
export interface Written {
  readonly stored: boolean
  readonly closedBy: ClosedBy | undefined
}

/** `unsupported` comes from a server that is too old for batches, and thus for leases. */
export type BatchOutcome = Outcome<Written> | { readonly kind: 'unsupported' }

interface Result {
  readonly closedBy?: ClosedBy
  readonly error?: { readonly status: number; readonly code: string }
}

interface Submission {
  /** Is called when the tick comes, so that the write has the newest values. */
  readonly take: () => Write
  readonly settle: (outcome: BatchOutcome) => void
}

interface Tick {
  readonly at: number
  /** Undefined once the tick has come. */
  waiting: Submission[] | undefined
}

/** The latest tick of each endpoint. */
const ticks = new Map<string, Tick>()

/** Makes one attempt at a write, together with those of other writers. */
export function submit(endpoint: Endpoint, take: () => Write): Promise<BatchOutcome> {
  const { url, key, timeoutMs = TIMEOUT_MS } = endpoint
  const destination = `${timeoutMs} ${url} ${key}`
  const now = Date.now()
  return new Promise((resolve) => {
    // The invocation that leads the tick may be ended before it has answered the others.
    const abandoned = setTimeout(
      () => {
        if (ticks.get(destination) === tick) ticks.delete(destination)
        resolve(failure('temporary', 'ANSWER_TIMEOUT', `no answer in ${timeoutMs} ms`))
      },
      2 * TICK_MS + timeoutMs,
    )
    const settle = (outcome: BatchOutcome) => {
      clearTimeout(abandoned)
      resolve(outcome)
    }
    const latest = ticks.get(destination)
    const tick = latest?.waiting ? latest : { at: nextTime(latest, now), waiting: [] }
    tick.waiting?.push({ take, settle })
    if (tick === latest) return
    ticks.set(destination, tick)
    void lead(endpoint, tick, tick.at - now)
  })
}

/** The bounds also hold if the clock is set back. */
const nextTime = (latest: Tick | undefined, now: number) =>
  Math.min(Math.max(now, (latest?.at ?? 0) + TICK_MS), now + TICK_MS)

async function lead(endpoint: Endpoint, tick: Tick, delay: number): Promise<void> {
  // Also without a delay this waits, so values that are written together are sent together.
  await sleep(delay, undefined)
  const waiting = tick.waiting ?? []
  tick.waiting = undefined
  let senders: Submission[] = []
  let writes: string[] = []
  let length = 0
  for (const submission of waiting) {
    const write = encode(submission.take())
    senders.push(submission)
    writes.push(write)
    length += write.length
    if (length < REQUEST_LENGTH && writes.length < REQUEST_WRITES && submission !== waiting.at(-1)) continue
    void post(endpoint, writes, senders)
    senders = []
    writes = []
    length = 0
  }
}

function encode({ data, ...rest }: Write): string {
  const members = JSON.stringify(rest)
  return data ? `${members.slice(0, -1)},"data":${data}}` : members
}

async function post(endpoint: Endpoint, writes: readonly string[], senders: readonly Submission[]): Promise<void> {
  const outcomes = await request(endpoint, writes).catch((error: unknown) => {
    const cause = String(error)
    return writes.map((): BatchOutcome => ({ kind: 'final', error: new TidewireError('CONNECTION_FAILED', { cause }) }))
  })
  for (const [i, { settle }] of senders.entries()) settle(outcomes[i] as BatchOutcome)
}

/** Makes one attempt at a write, without waiting for a tick. */
export async function submitNow(endpoint: Endpoint, write: Write): Promise<BatchOutcome> {
  const [outcome] = await request(endpoint, [encode(write)])
  return outcome as BatchOutcome
}

async function request(endpoint: Endpoint, writes: readonly string[]): Promise<BatchOutcome[]> {
  const call = { method: 'POST', path: 'durable-streams', body: `{"writes":[${writes.join(',')}]}` } as const
  const outcome = await attempt(endpoint, call, (reply): BatchOutcome[] | undefined => {
    if (reply.status === 404 || reply.status === 405) return writes.map(() => ({ kind: 'unsupported' }))
    const results = reply.ok ? (objectOf(reply)?.results as Result[] | undefined) : undefined
    return results?.length === writes.length ? results.map(interpret) : undefined
  })
  return outcome.kind === 'done' ? outcome.value : writes.map(() => outcome)
}

function interpret({ closedBy, error }: Result): BatchOutcome {
  if (error && error.code !== 'STREAM_CLOSED') return outcomeOf(error.status, error)
  return { kind: 'done', value: { stored: !error, closedBy } }
}
