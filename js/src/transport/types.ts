import type { TransportName } from '../protocol/frames.js'

/** Why a socket has closed. */
export interface Closed {
  readonly code: number
  readonly reason: string
}

/** The part of WebSocket's interface that the client and the relay use. */
export interface Socket {
  onopen: (() => void) | null
  onmessage: ((event: { readonly data: unknown }) => void) | null
  onclose: ((event: Closed) => void) | null
  onerror: (() => void) | null
  readonly bufferedAmount: number
  send(text: string): void
  close(code?: number, reason?: string): void
}

/** The options of a client that concern its transport. They can be posted to a worker. */
export interface TransportOptions {
  readonly transports?: readonly TransportName[] | undefined
  readonly cookies?: boolean | undefined
}

/** The close code of a connection that ended without one. */
export const LOST = 1006
/** The close code of a client that goes on elsewhere, and so has not left. */
export const MOVING = 4004

/** The constructor of WebSocket, or of anything that behaves the same. */
export type WebSocketLike = new (url: string, protocols: string[]) => WebSocket
