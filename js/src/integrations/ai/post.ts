import { TidewireError } from '../../util/error.js'
import { encodeJSON } from '../../util/json.js'
import { withTimeout } from '../../util/timer.js'
import { DEFAULT_API } from './stored.js'
import type { Action, Answer } from './types.js'

type MaybeFunction<T> = T | (() => T | PromiseLike<T>)

/** How a page reaches the chat's endpoint. */
export interface EndpointOptions {
  /** The address of the handler. Default `/api/chat`. */
  readonly api?: string | undefined
  /** Headers of the requests to `api`. Tidewire's token is never among them. */
  readonly headers?: MaybeFunction<HeadersInit> | undefined
  /** Reaches the handler's `reply` as `body`. */
  readonly body?: MaybeFunction<object> | undefined
  readonly credentials?: RequestCredentials | undefined
  /** Makes the requests to `api`. Default: the global fetch. */
  readonly fetch?: typeof fetch | undefined
}

const RETRY_DELAYS_MS = [250, 1000, 3000]
const TIMEOUT_MS = 60_000

export const resolve = async <T>(value: MaybeFunction<T>): Promise<T> =>
  typeof value === 'function' ? (value as () => T)() : value

export const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * Sends an action, and repeats it after temporary failures, which the handler makes harmless. Its
 * last error has `retryAfterMs` if it was temporary too.
 */
export async function post(options: EndpointOptions, chat: string, action: Action): Promise<Answer> {
  const body = encodeJSON({ chat, action, body: await resolve(options.body) })
  const { api = DEFAULT_API } = options
  return withRetries(async (isLast) => {
    const keepalive = action.type === 'release' && !isLast
    const { response, text } = await send(options, api, { method: 'POST', body, keepalive })
    const answer = parse(text)
    if (response.ok && typeof answer?.version === 'number') return answer as Answer
    throw failureOf(api, response, text)
  })
}

/** Returns the JSON text of a stored part. */
export function download(options: EndpointOptions, address: string): Promise<string> {
  return withRetries(async () => {
    const { response, text } = await send(options, address, { method: 'GET' })
    if (response.ok && parse(text) !== undefined) return text
    throw failureOf(address, response, text)
  })
}

async function withRetries<T>(attempt: (isLast: boolean) => Promise<T>): Promise<T> {
  for (const delay of RETRY_DELAYS_MS) {
    try {
      return await attempt(false)
    } catch (error) {
      if ((error as TidewireError).retryAfterMs === undefined) throw error
      await pause(delay)
    }
  }
  return attempt(true)
}

async function send(options: EndpointOptions, address: string, request: RequestInit) {
  const { credentials = 'same-origin' } = options
  const headers = new Headers(await resolve(options.headers))
  if (request.body) headers.set('Content-Type', 'application/json')
  try {
    return await withTimeout(TIMEOUT_MS, async (signal) => {
      const response = await (options.fetch ?? fetch)(address, { ...request, headers, credentials, signal })
      return { response, text: await response.text() }
    })
  } catch (error) {
    throw new TidewireError('CONNECTION_FAILED', { cause: `${address} cannot be reached: ${error}`, retryAfterMs: 0 })
  }
}

function failureOf(address: string, { status }: Response, text: string): TidewireError {
  const problem = parse(text)
  // A reverse proxy rejects a large attachment with a page that has no code.
  const codeOfStatus = status === 413 ? 'BODY_TOO_LARGE' : 'APP_UNAVAILABLE'
  return new TidewireError(problem?.code ?? codeOfStatus, {
    cause: problem?.detail ?? `${address} answered with status ${status}, and not as a chat handler does`,
    reason: problem?.reason,
    retryAfterMs: status >= 500 || status === 429 ? 0 : undefined,
  })
}

function parse(text: string): Partial<Answer & Record<'code' | 'detail' | 'reason', string>> | undefined {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
