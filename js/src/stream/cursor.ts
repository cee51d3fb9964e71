import { TidewireError } from '../util/error.js'
import type { BodyDecoder } from './decode.js'
import type { ClosedBy } from './types.js'

/** The offset of a message is that of the Durable Streams protocol times this. */
export const PARTS = 64

/** Where a reader is. Reading changes it. */
export interface Cursor {
  /** The offset of the last message, or 0 before the start. */
  _at: number
  _epoch: string
  /** The beginning of a large append, with one character for each byte. */
  _parts: string
  _decode?: BodyDecoder
}

/** Returns the cursor for an offset of the Durable Streams protocol, or for the start. */
export const cursorAt = (offset = '0'): Cursor => ({
  _at: Number.parseInt(offset, 10) * PARTS,
  _epoch: offset.slice(17),
  _parts: '',
})

export const gap = () => new TidewireError('HISTORY_GAP', { cause: 'the stream changed' })

/** Some consecutive values. */
export interface Batch {
  readonly _values: readonly unknown[]
  readonly _upToDate: boolean
  readonly _closedBy?: ClosedBy | undefined
}

/** Whom one attempt to read a stream reports to. */
export interface Follower {
  /** Gets each batch once, in order. */
  _take(batch: Batch): void
  /** The attempt has ended. With `standby`, the server says when another may succeed. */
  _failed(error: TidewireError, standby?: boolean): void
}
