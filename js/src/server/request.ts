import { type ErrorDetails, TidewireError } from '../util/error.js'
import { encodeInput } from '../util/json.js'

/** A Tidewire server, and how long to wait for it. */
export interface Endpoint {
  readonly url: string | URL
  readonly key: string
  /** The limit of one attempt. Default 5,000. */
  readonly timeoutMs?: number | undefined
  /** No attempt starts later than this after the first. Default 10,000, at most 90,000. */
  readonly retryMs?: number | undefined
}

/** A request to the HTTP API. */
export interface Call {
  /** Default GET. */
  readonly method?: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** The path below /v1/, already escaped. */
  readonly path: string
  /** A string is sent as it is, any other value as JSON, and undefined not at all. */
  readonly query?: Readonly<Record<string, unknown>>
  /** JSON text or bytes, so that every attempt sends the same. */
  readonly body?: string | Uint8Array<ArrayBuffer>
  readonly headers?: Readonly<Record<string, string>>
  /**
   * What every successful response has, which tells Tidewire from other servers: a member for
   * {@link request}, and a header for {@link exchange}.
   */
  readonly expects?: string
  readonly signal?: AbortSignal | undefined
}

/** A response that has been read. */
export interface Reply {
  readonly ok: boolean
  readonly status: number
  readonly headers: Headers
  readonly body: Uint8Array
}

/** Returns what the caller gets of a reply, or undefined if the reply is not a success. */
type Success<T> = (reply: Reply) => T | undefined

type Failure = { readonly kind: 'temporary' | 'final'; readonly error: TidewireError }

/** The result of one attempt. */
export type Outcome<T> = { readonly kind: 'done'; readonly value: T } | Failure

export const TIMEOUT_MS = 5000
const FIRST_DELAY_MS = 100
const MAX_DELAY_MS = 2000
// The server recognizes a message's id for two minutes. A later retry could publish it twice.
const MAX_RETRY_MS = 90_000

/** Makes one attempt, and returns the response's JSON. */
export function requestOnce<T>(endpoint: Endpoint, call: Call): Promise<T> {
  return request({ ...endpoint, retryMs: 0 }, call)
}

/**
 * Returns the response's JSON, and retries temporary failures with exponential backoff. An attempt
 * that fails may have taken effect, so the call must be safe to repeat.
 */
export function request<T>(endpoint: Endpoint, call: Call): Promise<T> {
  const success = (reply: Reply) => {
    const body = reply.ok ? objectOf(reply) : undefined
    return !call.expects || body?.[call.expects] !== undefined ? (body as T | undefined) : undefined
  }
  return retry(endpoint, call.signal, () => attempt(endpoint, call, success))
}

/** Like {@link request}, for a response that says what matters in its headers. */
export function exchange(endpoint: Endpoint, call: Call): Promise<Reply> {
  const success = (reply: Reply) => (reply.ok && (!call.expects || reply.headers.has(call.expects)) ? reply : undefined)
  return retry(endpoint, call.signal, () => attempt(endpoint, call, success))
}

export const objectOf = ({ body }: Pick<Reply, 'body'>) => parseObject(new TextDecoder().decode(body))

/** Repeats an attempt while it fails temporarily, for as long as the endpoint allows. */
export async function retry<T>(
  endpoint: Endpoint,
  signal: AbortSignal | undefined,
  once: () => Promise<Outcome<T>>,
): Promise<T> {
  const deadline = Date.now() + Math.min(endpoint.retryMs ?? 10_000, MAX_RETRY_MS)
  for (let backoff = FIRST_DELAY_MS; ; backoff = Math.min(2 * backoff, MAX_DELAY_MS)) {
    const outcome = await once()
    if (outcome.kind === 'done') return outcome.value
    const delay = Math.max(outcome.error.retryAfterMs ?? 0, backoff * (0.5 + Math.random() / 2))
    const inTime = Date.now() + delay < deadline
    if (outcome.kind === 'final' || !inTime) throw outcome.error
    await sleep(delay, signal)
  }
}

/** Makes one request. */
export async function attempt<T>(endpoint: Endpoint, call: Call, success: Success<T>): Promise<Outcome<T>> {
  const { key, timeoutMs = TIMEOUT_MS } = endpoint
  let reply: Reply
  const timeout = AbortSignal.timeout(timeoutMs)
  try {
    const response = await fetch(`${urlOf(endpoint, call.path)}${queryString(call)}`, {
      method: call.method ?? 'GET',
      headers: {
        authorization: `Bearer ${key}`,
        ...(call.body && { 'content-type': 'application/json' }),
        ...call.headers,
      },
      body: call.body ?? null,
      // A framework's cache would return old rows, or those of another user.
      cache: 'no-store',
      signal: call.signal ? AbortSignal.any([call.signal, timeout]) : timeout,
    })
    const { ok, status, headers } = response
    reply = { ok, status, headers, body: new Uint8Array(await response.arrayBuffer()) }
  } catch (error) {
    if (call.signal?.aborted) return failure('final', 'CANCELLED', 'the request was aborted; it may have taken effect')
    if (!timeout.aborted && isFrameworkSignal(error)) throw error
    // Runtimes do not agree on what a network error looks like.
    const { name, message } = error as Error
    return timeout.aborted || name === 'TimeoutError'
      ? failure('temporary', 'ANSWER_TIMEOUT', `no answer in ${timeoutMs} ms`)
      : failure('temporary', 'CONNECTION_FAILED', message)
  }
  return judge(reply, success)
}

/** Returns the address of a path below /v1/. */
export const urlOf = ({ url }: Endpoint, path: string): string => `${String(url).replace(/\/$/, '')}/v1/${path}`

/** Returns the outcome of an attempt that has got a reply. */
export function judge<R extends Omit<Reply, 'headers'>, T>(reply: R, success: (reply: R) => T | undefined): Outcome<T> {
  const value = success(reply)
  return value === undefined ? outcomeOf(reply.status, reply.ok ? undefined : objectOf(reply)) : { kind: 'done', value }
}

/**
 * Frameworks throw from fetch to redirect, or to signal that a page cannot be rendered ahead of
 * time. They throw an abort, an error with a mark of Next.js or React, or a plain value.
 */
function isFrameworkSignal(thrown: unknown): boolean {
  const { name, digest, $$typeof, code } = Object(thrown)
  return Boolean(!name || name === 'AbortError' || digest || $$typeof || /^NEXT_/.test(code))
}

/** Interprets a response that is no success. `body` is its problem document, if it has one. */
export function outcomeOf(status: number, body: { readonly code?: unknown } | undefined): Failure {
  const kind = status >= 500 || status === 429 || status === 408 ? 'temporary' : 'final'
  if (body?.code === undefined) {
    return failure(kind, 'CONNECTION_FAILED', `what answers is no Tidewire server (status ${status})`)
  }
  const { code, detail, ...rest } = body as unknown as ErrorDetails & { code: string; detail: string }
  return { kind, error: new TidewireError(code, { ...rest, cause: detail }) }
}

export function failure(kind: Failure['kind'], code: string, cause: string): Failure {
  return { kind, error: new TidewireError(code, { cause }) }
}

function queryString({ query = {} }: Call): string {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined) continue
    parameters.set(name, typeof value === 'string' ? value : encodeInput(value))
  }
  const text = String(parameters)
  return text && `?${text}`
}

/** Returns undefined for text that is not a JSON object. */
export function parseObject(text: string): Record<string, unknown> | undefined {
  try {
    const value = JSON.parse(text)
    return value && typeof value === 'object' ? value : undefined
  } catch {
    return undefined
  }
}

/** Resolves after ms, or as soon as signal aborts. */
export function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(wake, ms)
    signal?.addEventListener('abort', wake)
    function wake(): void {
      clearTimeout(timer)
      signal?.removeEventListener('abort', wake)
      resolve()
    }
  })
}
