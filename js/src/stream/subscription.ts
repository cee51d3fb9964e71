import type { ServerFrame, SubscribedFrame } from '../protocol/frames.js'
import type { Context } from '../subscription/context.js'
import { TidewireError } from '../util/error.js'
import { type Cursor, type Follower, gap } from './cursor.js'
import { createDecoder, isJSON } from './decode.js'
import type { ClosedBy } from './types.js'

/** An entry of a stream, or a part of one. spec/protocol.md describes the members. */
interface StreamMessage {
  readonly after: number
  readonly offset: number
  readonly data?: readonly unknown[]
  readonly bytes?: string
  readonly contentType: string
  readonly continues?: boolean
  readonly more?: boolean
  readonly behind?: boolean
  readonly closedBy?: ClosedBy
}

/** One attempt to read a stream. */
export interface Attempt {
  _take?(frame: ServerFrame): void
  /** A heartbeat is due. */
  _beat?(): void
  _end(): void
}

/** Subscribes to a stream on the client's connection, as to a channel with history. */
export function subscribe(context: Context, channel: string, cursor: Cursor, follower: Follower): Attempt {
  const { queue } = context.connection
  const sid = context.nextId()
  let phase: 'asking' | 'reading' | 'standby' | 'ended' = 'asking'
  const retry = () => follower._failed(new TidewireError('UNSUBSCRIBED', { retryAfterMs: 0 }))
  const since = { offset: cursor._at, epoch: cursor._epoch }
  queue._control({ type: 'subscribe', sid, channel, since, standby: true })

  function begin({ offset, epoch }: SubscribedFrame): void {
    phase = 'reading'
    if (!since.offset) Object.assign(cursor, { _at: offset, _epoch: epoch })
    // A connection that tabs share may have been placed for another of them.
    else if (epoch !== since.epoch) follower._failed(gap())
    else follower._take({ _values: [], _upToDate: true })
  }

  function take(message: StreamMessage): void {
    if (message.after === cursor._at) {
      cursor._at = message.offset
      const values = message.data ?? valuesOf(cursor, message)
      follower._take({ _values: values, _upToDate: !message.behind, _closedBy: message.closedBy })
    } else if (message.offset > cursor._at) retry()
  }

  return {
    _take(frame) {
      if (frame.type === 'message' && phase === 'reading') take(frame as unknown as StreamMessage)
      if (!('sid' in frame) || frame.sid !== sid) return
      if (frame.type === 'subscribed') begin(frame)
      else if (frame.type === 'granted') retry()
      else {
        phase = frame.standby ? 'standby' : 'ended'
        follower._failed(new TidewireError(frame.code as string, frame), frame.standby)
      }
    },
    // A connection that tabs share leaves it to them to ask again after a temporary refusal.
    _beat: () => phase === 'asking' && retry(),
    _end: () => phase !== 'ended' && queue._control({ type: 'unsubscribe', sid }),
  }
}

/** Returns the values that a message without `data` completes. */
function valuesOf(cursor: Cursor, { bytes = '', contentType, continues, more }: StreamMessage): unknown[] {
  const parts = (continues ? cursor._parts : '') + atob(bytes)
  cursor._parts = more ? parts : ''
  if (more || !parts) return []
  cursor._decode ??= createDecoder(contentType)
  const body = isJSON(contentType) ? `[${parts}]` : parts
  return cursor._decode(new Uint8Array(body.length).map((_, i) => body.charCodeAt(i)))
}
