/**
 * Reads a durable stream over a WebSocket of its own, from a server that has no subscriptions to
 * streams. It is loaded only for such a server.
 */

import { subprotocols } from '../connection/token.js'
import type { Host } from '../subscription/context.js'
import { createTimer } from '../util/timer.js'
import { type Batch, type Cursor, cursorAt, type Follower, gap, PARTS } from './cursor.js'
import { createDecoder } from './decode.js'
import { addressOf, errorOf, temporary, tokenOf } from './stream-http.js'
import type { ClosedBy } from './types.js'

// The server sends something at least every 15 s.
const SILENCE_MS = 40_000
const LINE_FEED = 10

interface Control {
  readonly streamNextOffset: string
  readonly upToDate?: boolean
  readonly closedBy?: ClosedBy
  readonly contentType?: string
}

/** Follows a stream until `signal` aborts. It rejects when the connection ends before that. */
export async function followSocket(
  client: Host,
  name: string,
  cursor: Cursor,
  follower: Follower,
  signal: AbortSignal,
): Promise<void> {
  // This protocol cannot continue inside an append.
  if (cursor._parts) throw gap()
  const token = await tokenOf(client)
  if (signal.aborted) return
  const offset = cursor._at ? `${String(cursor._at / PARTS).padStart(16, '0')}_${cursor._epoch}` : '-1'
  const address = `${addressOf(client, name)}?offset=${encodeURIComponent(offset)}`
  const Socket = client._options.WebSocket ?? WebSocket
  const socket = new Socket(address.replace(/^http/, 'ws'), subprotocols(token))
  socket.binaryType = 'arraybuffer'
  const silence = createTimer()
  try {
    await new Promise<unknown>((resolve, reject) => {
      const lost = () => reject(temporary('the connection of the stream ended'))
      signal.addEventListener('abort', resolve)
      silence._set(SILENCE_MS, lost)
      socket.onclose = lost
      socket.onerror = lost
      socket.onmessage = ({ data }: MessageEvent<ArrayBuffer | string>) => {
        if (signal.aborted) return
        silence._set(SILENCE_MS, lost)
        try {
          if (typeof data === 'string') throw errorOf(client, token, JSON.parse(data))
          follower._take(advance(cursor, new Uint8Array(data)))
        } catch (error) {
          reject(error)
        }
      }
    })
  } finally {
    silence._clear()
    socket.onmessage = null
    socket.close(1000)
  }
}

/** Reads a message: a control object, a line feed and a body. */
function advance(cursor: Cursor, message: Uint8Array): Batch {
  const end = message.indexOf(LINE_FEED)
  const control: Control = JSON.parse(new TextDecoder().decode(message.subarray(0, end)))
  cursor._decode ??= createDecoder(control.contentType ?? '')
  const values = cursor._decode(message.subarray(end + 1))
  Object.assign(cursor, cursorAt(control.streamNextOffset))
  return { _values: values, _upToDate: !!control.upToDate, _closedBy: control.closedBy }
}
