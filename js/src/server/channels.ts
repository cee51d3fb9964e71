import type { Message } from '../channel/messages.js'
import type { Published } from '../channel/publisher.js'
import { type Member, NOBODY, rosterAfter } from '../channel/roster.js'
import { type ChannelRef, isName } from '../definitions/definitions.js'
import type { PresenceFrame } from '../protocol/frames.js'
import { TidewireError } from '../util/error.js'
import { randomId } from '../util/id.js'
import { type Endpoint, request } from './request.js'

export interface BackendPublishOptions {
  /** Identifies the message, 1 to 64 bytes. Default: a random one, which every retry keeps. */
  readonly id?: string | undefined
  /** What the message replaces, on channels with the policy `latest`. */
  readonly key?: string | undefined
  /** Stops waiting and retrying, with CANCELLED. The message may have been published. */
  readonly signal?: AbortSignal | undefined
}

export interface BackendPublished extends Published {
  /** The history already had a message with this id, at this position. */
  readonly duplicate?: boolean
}

export interface PresenceList<Data, State> {
  /** The 256 longest-present members, at most. */
  readonly members: readonly Member<Data, State>[]
  readonly total: number
}

/** The newest messages (default 100), or those after a position. A page has at most 1,000. */
export type HistoryOptions =
  | { readonly last?: number | undefined; readonly after?: undefined; readonly limit?: undefined }
  | {
      readonly after: { readonly offset: number; readonly epoch: string }
      readonly limit?: number | undefined
      readonly last?: undefined
    }

export interface HistoryPage<Data> {
  /** Oldest first. `time` is in RFC 3339 format. */
  readonly messages: readonly (Omit<Message<Data>, 'channel'> & { readonly offset: number; readonly time: string })[]
  /** The offset of the channel's newest message, which may be beyond this page. */
  readonly offset: number
  readonly epoch: string
  /** The offset of the oldest message that is retained. */
  readonly first: number
}

/** Returns a channel's name, which needs no escaping in a path. */
export function nameOf(channel: ChannelRef | string): string {
  const name = typeof channel === 'string' ? channel : channel.channel
  if (typeof name === 'string' && isName(name)) return name
  const cause = `${JSON.stringify(name)} is not a channel name; is a parameter missing or empty?`
  throw new TidewireError('CHANNEL_INVALID', { cause })
}

export async function publish(
  endpoint: Endpoint,
  channel: ChannelRef | string,
  data: unknown,
  { id, key, signal }: BackendPublishOptions = {},
): Promise<BackendPublished> {
  const path = `channels/${nameOf(channel)}/messages`
  let body: string
  try {
    body = JSON.stringify({ data, id: id || randomId(), key })
  } catch (error) {
    throw new TidewireError('DATA_INVALID', { cause: `data cannot be encoded as JSON: ${(error as Error).message}` })
  }
  return request(endpoint, { method: 'POST', path, body, expects: 'id', signal })
}

export async function presence<Data, State>(
  endpoint: Endpoint,
  channel: ChannelRef | string,
): Promise<PresenceList<Data, State>> {
  type List = Omit<PresenceFrame, 'type'> & { members: PresenceFrame['snapshot'] }
  const list = await request<List>(endpoint, { path: `channels/${nameOf(channel)}/presence`, expects: 'total' })
  // Members get the shape that they have in the client.
  const { members, total } = rosterAfter(NOBODY, { ...list, type: 'presence', snapshot: list.members ?? [] })
  return { members: members as readonly Member<Data, State>[], total }
}

export async function history<Data>(
  endpoint: Endpoint,
  channel: ChannelRef | string,
  { last, after, limit }: HistoryOptions = {},
): Promise<HistoryPage<Data>> {
  const { messages, offset, epoch, first } = await request<HistoryPage<Data>>(endpoint, {
    path: `channels/${nameOf(channel)}/messages`,
    query: { last, offset: after?.offset, epoch: after?.epoch, limit },
    expects: 'messages',
  })
  return { messages, offset, epoch, first }
}
