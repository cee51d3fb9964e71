/**
 * The requests of the Durable Streams protocol, which concern one stream each. They also carry
 * large writes, and all writes without a lease.
 */

import { createDecoder } from '../stream/decode.js'
import type { ClosedBy, InitialStream } from '../stream/types.js'
import { TidewireError } from '../util/error.js'
import {
  attempt,
  type Call,
  type Endpoint,
  exchange,
  type Outcome,
  objectOf,
  type Reply,
  TIMEOUT_MS,
} from './request.js'
import type { Write, Written } from './stream-batch.js'

/** The slowest upload that a large write gets the time for, in characters a millisecond. */
const SLOWEST_UPLOAD = 256
/** The server answers a long poll after 20 s. */
const POLL_MS = 30_000
const OFFSET = 'stream-next-offset'

export const pathOf = (name: string) => `durable-streams/${encodeURIComponent(name)}`
const closedByOf = ({ headers }: Reply) => (headers.get('stream-closed-by') ?? undefined) as ClosedBy | undefined
const closing = (by: ClosedBy) => ({ 'stream-closed': 'true', 'stream-closed-by': by })

/** Creates a stream without a lease. It rejects if the stream has data already. */
export async function createAlone(endpoint: Endpoint, name: string): Promise<void> {
  const headers = { 'content-type': 'application/json' }
  const { status } = await exchange(endpoint, { method: 'PUT', path: pathOf(name), headers, expects: OFFSET })
  if (status === 201) return
  const { body } = await exchange(endpoint, { path: pathOf(name), expects: OFFSET })
  const cause = `the stream ${name} has the data of another writer; give each attempt a stream of its own`
  if (body.length > '[]'.length) throw new TidewireError('STREAM_CONFLICT', { cause })
}

/** Waits a while for a stream to be closed. As a reader, it makes the server close an idle one. */
export async function awaitClosing(
  endpoint: Endpoint,
  name: string,
  signal: AbortSignal,
): Promise<ClosedBy | undefined> {
  const poll = { path: pathOf(name), query: { offset: 'now', live: 'closed' }, signal }
  return closedByOf(await exchange({ ...endpoint, timeoutMs: POLL_MS }, poll))
}

/** Makes one attempt at a write. For an empty one it asks whether the stream is closed. */
export function postAlone(
  endpoint: Endpoint,
  { stream, writer, seq, data, close }: Write,
  signal: AbortSignal,
): Promise<Outcome<Written>> {
  const path = pathOf(stream)
  const producer = { 'producer-id': writer, 'producer-epoch': '0', 'producer-seq': String(seq) }
  // Stream-Seq must rise, so of two writers that began together only one can make its first write.
  const headers = { ...producer, ...(seq === 0 && { 'stream-seq': '0' }) }
  const call: Call =
    data || close
      ? { method: 'POST', path, headers: { ...headers, ...(close && closing(close)) }, ...(data && { body: data }) }
      : { path, query: { offset: 'now' } }
  const timeoutMs = (endpoint.timeoutMs ?? TIMEOUT_MS) + Math.round((data?.length ?? 0) / SLOWEST_UPLOAD)
  return attempt({ ...endpoint, timeoutMs }, { ...call, signal }, (reply) => {
    const answered = reply.headers.has(OFFSET) && (reply.ok || objectOf(reply)?.code === 'STREAM_CLOSED')
    return answered ? { stored: reply.ok, closedBy: closedByOf(reply) } : undefined
  })
}

/** Closes a stream, whoever writes it. It succeeds also if the stream is closed already. */
export async function closeStream(endpoint: Endpoint, name: string, by: ClosedBy): Promise<void> {
  await exchange(endpoint, { method: 'POST', path: pathOf(name), headers: closing(by), expects: OFFSET })
}

/** Returns who has closed a stream, or undefined while it is open. */
export async function closingOf(endpoint: Endpoint, name: string): Promise<ClosedBy | undefined> {
  return closedByOf(await exchange(endpoint, { path: pathOf(name), query: { offset: 'now' }, expects: OFFSET }))
}

/** Reads all that a stream of JSON values or text has now. */
export async function readStream<Value>(endpoint: Endpoint, name: string): Promise<InitialStream<Value>> {
  let decode: ReturnType<typeof createDecoder> | undefined
  let values: unknown[] = []
  for (let offset = '-1'; ;) {
    const reply = await exchange(
      { ...endpoint, retryMs: 0 },
      { path: pathOf(name), query: { offset }, expects: OFFSET },
    )
    decode ??= createDecoder(reply.headers.get('content-type') ?? '')
    values = values.concat(decode(reply.body))
    offset = reply.headers.get(OFFSET) as string
    const closedBy = closedByOf(reply)
    if (reply.headers.has('stream-up-to-date'))
      return { name, values: values as Value[], offset, ...(closedBy && { closedBy }) }
  }
}
