import { TidewireError } from '../error.js'
import { encodeJSON } from '../socket/json.js'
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
  for (const delay of RETRY_DELAYS_MS) {
    try {
      return await attempt(options, body, action.type === 'release')
    } catch (error) {
      if ((error as TidewireError).retryAfterMs === undefined) throw error
      await pause(delay)
    }
  }
  return attempt(options, body, false)
}

async function attempt(options: EndpointOptions, body: string, keepalive: boolean): Promise<Answer> {
  const { api = '/api/chat', credentials = 'same-origin' } = options
  const headers = new Headers(await resolve(options.headers))
  headers.set('Content-Type', 'application/json')
  let response: Response
  let text: string
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    response = await (options.fetch ?? fetch)(api, { method: 'POST', headers, body, credentials, keepalive, signal })
    text = await response.text()
  } catch (error) {
    throw new TidewireError('CONNECTION_FAILED', { cause: `${api} cannot be reached: ${error}`, retryAfterMs: 0 })
  }
  const { ok, status } = response
  const answer = parse(text)
  if (ok && typeof answer?.version === 'number') return answer as Answer
  throw new TidewireError(answer?.code ?? 'APP_UNAVAILABLE', {
    cause: answer?.detail ?? `${api} answered with status ${status}, and not as a chat handler does`,
    retryAfterMs: status >= 500 || status === 429 ? 0 : undefined,
  })
}

function parse(text: string): (Partial<Answer> & { readonly code?: string; readonly detail?: string }) | undefined {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
