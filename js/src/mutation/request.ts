/** One attempt at a write over HTTP, and what its response means. */

import type { Connection } from '../connection/types.js'
import type { Columns, RecordId } from '../definitions/tx.js'
import type { Fingerprint } from '../protocol/identity.js'
import { TidewireError } from '../util/error.js'
import { watchRequest } from './patience.js'
import { FIRST_TIMEOUT_MS, isUndeployed, REQUEST_TIMEOUT_MS } from './retry.js'
import type { AnyOptions } from './types.js'

/** A record in a response. `row` is null if it was deleted, and absent in a repeated response. */
export interface AnsweredRecord {
  readonly of: string
  readonly id: RecordId
  readonly row?: Columns | null
}

/** The response to a write that was applied. */
export interface Answer {
  readonly result?: unknown
  readonly records?: readonly AnsweredRecord[]
  /** The row that a declared insert created. */
  readonly row?: Columns
  /** The server's clock, in milliseconds. */
  readonly now?: number
  /** The entries of a batch. */
  readonly results?: readonly (Answer & { readonly error?: Problem })[]
  /** Earlier clients store a lost conflict as an answer with this mark. */
  readonly conflict?: true
}

/** An error response. An endpoint of the application may send no code. */
export interface Problem {
  readonly status: number
  readonly code?: string
  readonly detail?: string
  readonly message?: string
  readonly reason?: string
  readonly record?: AnsweredRecord
}

/** The result of an attempt. Exactly one of `done`, `no` and `later` is set. */
export interface Attempt {
  readonly done?: Answer
  /** A final rejection. */
  readonly no?: TidewireError
  /** With CONFLICT: the record's current row. */
  readonly theirs?: Columns | null | undefined
  /** A failure that is retried. */
  readonly later?: TidewireError
  /** The write itself fails, as opposed to an outage, so retries are bounded. */
  readonly fault?: boolean
  /** The request certainly had no effect. */
  readonly unsent?: boolean
}

/** Whether an HTTP status means that the request is retried without end. */
export const isOutage = (status: unknown) => status === 429 || status === 502 || status === 503 || status === 504

const errorOf = ({ code = 'MUTATION_REFUSED', message, detail = message, ...problem }: Problem) =>
  new TidewireError(code, { ...problem, cause: detail ?? `the response has status ${problem.status}` })

/** Classifies an error response of the Tidewire server. */
export function classify(problem: Problem): Attempt {
  const { status } = problem
  const error = errorOf(problem)
  if (status === 401 || error.code === 'IDENTITY_CHANGED') return { later: error, unsent: true }
  if ((status >= 500 && problem.reason === 'WRITE_FAULT') || error.code === 'TIMEOUT' || isUndeployed(error.code))
    return { later: error, fault: true }
  if (isOutage(status)) return { later: error }
  return status >= 500 || status === 408 ? { later: error, fault: true } : { no: error, theirs: problem.record?.row }
}

/** Rejects after the timeout or when `outer` aborts, even if `run` ignores its signal. */
export function bounded<T>(
  outer: AbortSignal,
  run: (signal: AbortSignal, abort: () => void) => Promise<T>,
): Promise<T> {
  const controller = new AbortController()
  const abort = () => controller.abort()
  const timer = setTimeout(abort, REQUEST_TIMEOUT_MS)
  outer.addEventListener('abort', abort)
  return new Promise<T>((resolve, reject) => {
    controller.signal.addEventListener('abort', () => reject(new Error('no response in time')))
    if (outer.aborted) abort()
    else run(controller.signal, abort).then(resolve, reject)
  }).finally(() => {
    clearTimeout(timer)
    outer.removeEventListener('abort', abort)
  })
}

/** Whether `close()` has stopped the client, which then starts no write until `connect()`. */
export const isClosed = (connection: Connection) => connection.stopped?.code === 'CLOSED'

/** Throws while the next token may be another user's: only a connection tells whose it is. */
export function requireUser(connection: Connection): void {
  if (connection.tokens._taken !== null) return
  if (connection.connected) connection.signIn()
  connection.connectUnlessStopped()
  throw new TidewireError('TOKEN_UNAVAILABLE')
}

interface Request {
  /** The path below `mutations`. */
  readonly path?: string
  readonly body: object
  readonly key?: string
  readonly identity?: Fingerprint
  readonly signal: AbortSignal
  /** Sees the token before it is used, and may throw. */
  readonly check?: (token: string | undefined) => void
}

/**
 * Whether a JSON body is from the Tidewire server. A gateway may respond in JSON too, with any
 * status and with members such as `code` or `result`.
 */
function isFromServer({ ok, status }: Response, body: Columns, isBatch: boolean): boolean {
  if (!ok) return body.status === status && typeof body.code === 'string' && 'fix' in body
  return isBatch ? Array.isArray(body.results) : 'result' in body && typeof body.now === 'number'
}

/** The key of the write that last got no response, and how often that has happened. */
const slow = /* @__PURE__ */ new WeakMap<Connection, readonly [key: string | undefined, silences: number]>()

/** Posts to the Tidewire server whose socket is at `url`. Never rejects. */
export async function post(connection: Connection, url: string | URL, request: Request): Promise<Attempt> {
  const { path = '', body, key, identity } = request
  const { tokens } = connection
  let token: string | undefined
  try {
    requireUser(connection)
    token = tokens._taken ?? (await tokens._take())
    request.check?.(token)
  } catch (error) {
    return { later: error as TidewireError, unsent: true }
  }
  const query = identity ? `?identity=${encodeURIComponent(identity)}` : ''
  const address = String(url)
    .replace(/^ws/, 'http')
    .replace(/[^/]*$/, `mutations${path}${query}`)
  const headers = {
    'Content-Type': 'application/json',
    ...(key && { 'Idempotency-Key': key }),
    ...(token && { Authorization: `Bearer ${token}` }),
  }
  let retryAfterMs: number | undefined
  let timer: ReturnType<typeof setTimeout> | undefined
  return bounded<Attempt>(request.signal, async (signal, abort) => {
    const stopWatching = watchRequest(connection, () => {
      retryAfterMs = 1
      abort()
    })
    // Any of three attempts may meet a frozen node. The time then doubles, up to that of `bounded`,
    // so that a slow write still ends.
    const [slowKey, count] = slow.get(connection) ?? []
    const silences = (slowKey === key && count) || 0
    const ms = FIRST_TIMEOUT_MS << Math.max(silences - 2, 0)
    timer = setTimeout(() => {
      slow.set(connection, [key, silences + 1])
      abort()
    }, ms)
    signal.addEventListener('abort', stopWatching)
    const response = await fetch(address, {
      method: 'POST',
      credentials: connection.credentials,
      headers,
      body: JSON.stringify(body),
      signal,
    }).finally(stopWatching)
    clearTimeout(timer)
    const { ok, status } = response
    const json = await response.json().catch(() => {})
    const answer = isFromServer(response, Object(json), !path) ? json : undefined
    if (status < 500 && slowKey === key) slow.delete(connection)
    if (ok && answer) return { done: answer }
    if (status === 401) tokens._refused(token)
    // The claims behind the token have changed. A new connection learns them.
    if (answer?.code === 'IDENTITY_CHANGED' && !connection.stopped) connection.signIn()
    if (answer) return classify(answer)
    const cause = `a proxy, not the Tidewire server, responded with status ${status}`
    if (status === 413) return { no: new TidewireError('BODY_TOO_LARGE', { cause }) }
    // A captive portal responds with 200 or 511.
    return {
      later: new TidewireError('CONNECTION_FAILED', { cause }),
      fault: !ok && status !== 511 && !isOutage(status),
    }
  }).catch((error) => {
    clearTimeout(timer)
    return { later: new TidewireError('CONNECTION_FAILED', { cause: String(error), retryAfterMs }) }
  })
}

/** Classifies the response of an application's endpoint. The 4xx in `retried` reject no write. */
export async function readEndpoint(
  response: Response,
  { redirect }: AnyOptions,
  retried = [401, 408, 429],
): Promise<Attempt> {
  const { ok, status, redirected, type } = response
  const text = response.bodyUsed ? '' : await response.text()
  let json: object | undefined
  try {
    json = JSON.parse(text)
  } catch {
    // An endpoint need not respond with JSON.
  }
  if (ok ? json === undefined && (redirected || /^\s*<(!doctype|html)/i.test(text)) : status < 400) {
    const isRedirect = redirected || type === 'opaqueredirect' || status >= 300
    if (isRedirect && redirect === 'success') return { done: {} }
    const cause = 'the endpoint responded with a redirect or an HTML page, perhaps a login page'
    return { later: new TidewireError('APP_UNAVAILABLE', { cause }), fault: true }
  }
  if (ok) return { done: { result: json } }
  const problem: Problem = { ...json, status }
  if (status >= 500 || retried.includes(status) || problem.code === 'MUTATION_UNKNOWN') {
    return { later: errorOf({ code: 'APP_UNAVAILABLE', ...problem }), fault: !isOutage(status) }
  }
  return { no: errorOf(problem) }
}
