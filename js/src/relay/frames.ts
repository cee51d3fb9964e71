// The frames that the relay reads. They are the frames of spec/protocol.md, with the members that
// only a shared connection uses. A frame of any other type passes through the relay unchanged.
import type * as wire from '../protocol/frames.js'

/** Any frame, with the members that say which subscription it concerns and how that ended. */
export interface Frame {
  readonly type: string
  readonly sid?: unknown
  readonly for?: unknown
  readonly channel?: unknown
  readonly code?: unknown
  readonly standby?: unknown
}

/**
 * Where a page wants a subscription to start: after `offset` in `epoch`, or with the `last` few
 * messages. An empty object means a channel's next message, or a live query's current rows.
 */
export interface Since {
  readonly offset?: number
  readonly epoch?: string
  readonly last?: number
  readonly sum?: string
}

/** A page's request for a channel or a live query. It has either `channel` or `query`. */
export interface PageSubscribe
  extends Partial<Omit<wire.SubscribeFrame, 'since'>>,
    Partial<Omit<wire.QueryFrame, 'since'>> {
  readonly type: 'subscribe'
  readonly sid: string
  readonly since?: Since
}

export interface PagePublish {
  readonly type: 'publish'
  readonly channel: string
  readonly id?: string
  readonly echo?: boolean
}

/** A frame that a page sends to the relay. */
export type PageFrame =
  PageSubscribe | PagePublish | wire.TicketFrame | Exclude<wire.ClientFrame, { type: 'subscribe' }>

/** The server repeats the `tab` of a page's frame in its response. */
export interface Tabbed {
  readonly tab?: string
}

/** A channel's message, the response to a publish, or the placeholder for an omitted echo. */
export type Publication = (wire.MessageFrame | wire.PublishedFrame) & Pick<wire.MessageFrame, 'from'> & Tabbed

export interface Refusal extends wire.RefusedFrame, Tabbed {
  /** The rejected subscription was a spare one. The relay adds this. */
  readonly spare?: true
}

/** The response to `auth`. */
export interface Authenticated extends Pick<wire.Welcome, 'identity' | 'claims' | 'expiresInMs'> {
  readonly type: 'authenticated'
}

/** A frame that the server sends to the relay. */
export type ServerFrame =
  | Publication
  | Refusal
  | Authenticated
  | Exclude<wire.ServerFrame, { type: 'message' | 'published' | 'refused' | 'authenticated' }>
