/**
 * Reads, on a server, what a page begins with. It keeps nothing between two calls.
 *
 * ```ts
 * const initial = await read(board({ list: 7 }), { url, key, actor: { id: user } })
 * ```
 */
import type { InitialMessages } from './channel/messages.js'
import { type ErrorDetails, TidewireError } from './error.js'
import type { ChannelRef, QueryRef } from './held/definitions.js'
import type { InitialRows } from './query/query.js'

export { TidewireError } from './error.js'

/** Options of {@link read}. */
export interface ReadOptions {
  /** The address of the Tidewire server, such as `https://example.com`. */
  readonly url: string | URL
  /** A backend key of the server. It must not reach a page. */
  readonly key: string
  /**
   * The user for whom the rows of a live query are read: `id`, and the claims of the user's token
   * beside it. Default: an anonymous one. No guard is asked: your application knows what this user
   * may read.
   */
  readonly actor?: { readonly id: string; readonly [claim: string]: unknown } | undefined
  /** How many of the newest messages of a channel to read, 1 to 1,000. Default 50. */
  readonly last?: number | undefined
  /** Milliseconds until it gives up with ANSWER_TIMEOUT. Default 5,000. */
  readonly timeoutMs?: number | undefined
}

/**
 * Reads the rows of a live query, or the newest messages of a channel with history: plain data for
 * the option `initial`. The page goes on from there without a hole or a repetition. All errors are
 * {@link TidewireError}.
 */
export function read(query: QueryRef<unknown>, options: ReadOptions): Promise<InitialRows>
export function read(channel: ChannelRef | string, options: ReadOptions): Promise<InitialMessages>
export async function read(of: QueryRef<unknown> | ChannelRef | string, options: ReadOptions): Promise<InitialRows | InitialMessages> {
  const ref = typeof of === 'string' ? { channel: of } : of
  if ('query' in ref) {
    const { version, epoch, key, rows, sum, window } = await get<InitialRows>(`queries/${encodeURIComponent(ref.query)}`, { input: ref.input ?? {}, actor: options.actor ?? { id: null } }, options)
    return { version, epoch, key, rows, sum, ...(window && { window }) }
  }
  const { offset, epoch, messages } = await get<InitialMessages>(`channels/${encodeURIComponent(ref.channel)}/messages`, { last: options.last ?? 50 }, options)
  return {
    // Where the newest of these is: others may have come while they were read.
    offset: messages.at(-1)?.offset ?? offset,
    epoch,
    messages: messages.map(({ id, data, from, key, offset }) => ({ id, data, ...(from && { from }), ...(key !== undefined && { key }), ...(offset !== undefined && { offset }) })),
  }
}

async function get<T>(path: string, parameters: Readonly<Record<string, unknown>>, { url, key, timeoutMs = 5000 }: ReadOptions): Promise<T> {
  let response: Response | undefined
  let answer: Readonly<Record<string, unknown>> | null
  try {
    const query = new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, JSON.stringify(value)]))
    // Not from the cache of a framework: the rows are those of now, and of this user.
    response = await fetch(`${String(url).replace(/\/$/, '')}/v1/${path}?${query}`, { headers: { authorization: `Bearer ${key}` }, cache: 'no-store', signal: AbortSignal.timeout(timeoutMs) })
    answer = await response.json()
    // Others answer with JSON, too.
    if (answer?.[response.ok ? 'epoch' : 'code'] === undefined) throw new SyntaxError()
  } catch (error) {
    const { name, message } = error as Error
    if (name === 'TimeoutError') throw new TidewireError('ANSWER_TIMEOUT', { cause: `no answer in ${timeoutMs} ms` })
    if (name === 'SyntaxError') throw new TidewireError('CONNECTION_FAILED', { cause: `what answers is no Tidewire server (status ${response?.status})` })
    if (name === 'TypeError') throw new TidewireError('CONNECTION_FAILED', { cause: message })
    throw error // of a framework, which says so that the page cannot be rendered ahead
  }
  if (response.ok) return answer as T
  const { code, detail, ...rest } = answer as unknown as ErrorDetails & { readonly code: string; readonly detail: string }
  throw new TidewireError(code, { ...rest, cause: detail })
}
