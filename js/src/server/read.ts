import type { InitialMessages } from '../channel/messages.js'
import type { ChannelRef, InitialRows, QueryRef } from '../definitions/definitions.js'
import { requestOnce } from './request.js'

/** Options of {@link read}. */
export interface ReadOptions {
  /** The address of the Tidewire server, such as `https://example.com`. */
  readonly url: string | URL
  /** A backend key of the server. It must not reach a page. */
  readonly key: string
  /**
   * The user for whom it reads: `{ id, claims }`, as `connect` returns it and handlers get it. If
   * it has other members, they are the claims instead, as in `{ id, org }`. The guards are asked,
   * so give it the claims that they read. Undefined means an anonymous user. Without this option, a
   * query is read for an anonymous user, and a channel for the backend, without guards.
   */
  readonly actor?:
    | { readonly id: string | number | undefined; readonly claims?: object | undefined }
    | { readonly id: string; readonly [claim: string]: unknown }
    | undefined
  /** How many of the newest messages of a channel to read, 1 to 1,000. Default 50. */
  readonly last?: number | undefined
  /** Milliseconds until it gives up with ANSWER_TIMEOUT. Default 5,000. */
  readonly timeoutMs?: number | undefined
}

/**
 * Reads the rows of a live query, or the newest messages of a channel with history: plain data for
 * the option `initial`. The page goes on from there without a hole or a repetition. All errors are
 * `TidewireError`.
 */
export function read<Row>(query: QueryRef<Row>, options: ReadOptions): Promise<InitialRows<Row>>
export function read(channel: ChannelRef | string, options: ReadOptions): Promise<InitialMessages>
export async function read(
  of: QueryRef<unknown> | ChannelRef | string,
  options: ReadOptions,
): Promise<InitialRows | InitialMessages> {
  const ref = typeof of === 'string' ? { channel: of } : of
  const actor = options.actor ?? { id: null }
  if ('query' in ref) {
    const { version, epoch, key, rows, sum, window } = await get<InitialRows>(
      `queries/${encodeURIComponent(ref.query)}`,
      { input: ref.input ?? {}, actor },
      options,
    )
    return { version, epoch, key, rows: ref._names?.row.to('page', rows) ?? rows, sum, ...(window && { window }) }
  }
  const { offset, epoch, messages } = await get<InitialMessages>(
    `channels/${encodeURIComponent(ref.channel)}/messages`,
    // The missing user of a signed-out visitor must not become the backend.
    { last: options.last ?? 50, ...('actor' in options && { actor }) },
    options,
  )
  return {
    // Where the newest of these is: others may have come while they were read.
    offset: messages.at(-1)?.offset ?? offset,
    epoch,
    messages: messages.map(({ id, data, from, key, offset }) => ({
      id,
      data,
      ...(from && { from }),
      ...(key !== undefined && { key }),
      ...(offset !== undefined && { offset }),
    })),
  }
}

function get<T>(path: string, query: Readonly<Record<string, unknown>>, options: ReadOptions): Promise<T> {
  const { url, key, timeoutMs } = options
  return requestOnce({ url, key, timeoutMs }, { path, query, expects: 'epoch' })
}
