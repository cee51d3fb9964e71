import * as Y from 'yjs'
import { createTimer } from '../../util/timer.js'
import { DIFFERENCE, UPDATE } from './messages.js'

/**
 * What becomes of edits on one connection of a document.
 *
 * - `waiting`: nothing is sent, because the difference will have it. The server's vector leads to
 *   `sending`, or to `too-large`.
 * - `sending`: each edit is one message, and the server answers each. A no leads to `rejected`, and
 *   a size over the limit to `too-large`.
 * - `rejected` and `too-large`: nothing is sent, because later edits depend on the one that is
 *   missing. Only a new connection of the document leads back to `waiting`.
 */
export type Saving =
  | { readonly kind: 'waiting' | 'rejected' | 'too-large' }
  | { readonly kind: 'sending'; readonly unacknowledged: number }

/** A smaller difference is sent with whatever deleted content it has. */
const COMPACT_FROM_BYTES = 64 * 1024
const MEASURE_DELAY_MS = 300

export interface SaverOwner {
  send(step: number, update: Uint8Array): void
  /** The document was too large, and may fit now. */
  retry(): void
}

/** Sends the edits of a document, and knows whether the database has them all. */
export class Saver {
  state: Saving = { kind: 'waiting' }
  /** Whether this page has made an edit that the server has not acknowledged. */
  dirty = false
  maxBytes = Number.POSITIVE_INFINITY
  readonly #doc: Y.Doc
  readonly #owner: SaverOwner
  readonly #measuring = createTimer()
  /** Whether anything was deleted since the difference was made. */
  #hasDeleted = false

  constructor(doc: Y.Doc, owner: SaverOwner) {
    this.#doc = doc
    this.#owner = owner
  }

  reset(): void {
    this.state = { kind: 'waiting' }
    this.#measuring._clear()
  }

  /**
   * Answers the server's vector. After a failure, the cause may be content that is deleted by now.
   */
  sendDifference(vector: Uint8Array, afterFailure: boolean): void {
    if (this.state.kind !== 'waiting') return
    let difference = Y.encodeStateAsUpdate(this.#doc, vector)
    if (afterFailure || difference.length > Math.min(COMPACT_FROM_BYTES, this.maxBytes))
      difference = withoutDeletedContent(this.#doc, vector)
    this.#hasDeleted = false
    this.state = { kind: 'sending', unacknowledged: 0 }
    this.#send(DIFFERENCE, difference)
  }

  /** Takes an update that did not come from the server. */
  edited(update: Uint8Array): void {
    this.dirty = true
    this.#send(UPDATE, update)
  }

  #send(step: number, update: Uint8Array): void {
    if (this.state.kind !== 'sending') return
    // The server decides the close cases. What is far too large is not even uploaded.
    if (update.length > 1.25 * this.maxBytes) {
      this.state = { kind: 'too-large' }
      if (step === UPDATE) this.deleted() // It may consist of deleted content.
      return
    }
    this.state = { kind: 'sending', unacknowledged: this.state.unacknowledged + 1 }
    this.#owner.send(step, update)
  }

  answered(stored: boolean): void {
    if (this.state.kind !== 'sending') return
    const unacknowledged = this.state.unacknowledged - 1
    this.state = stored ? { kind: 'sending', unacknowledged } : { kind: 'rejected' }
    if (stored && unacknowledged === 0) this.dirty = false
  }

  /** The server has found an edit too large. It may have been undone while it was on its way. */
  overflowed(maxBytes: number): void {
    this.maxBytes = maxBytes
    this.state = { kind: 'too-large' }
    if (this.#hasDeleted) this.deleted()
  }

  /** Somebody has deleted something. */
  deleted(): void {
    this.#hasDeleted = true
    if (this.state.kind !== 'too-large') return
    this.#measuring._set(MEASURE_DELAY_MS, () => {
      if (withoutDeletedContent(this.#doc).length <= this.maxBytes) this.#owner.retry()
    })
  }
}

/** Encodes a document without the deleted content that an editor's undo history keeps. */
function withoutDeletedContent(doc: Y.Doc, vector?: Uint8Array): Uint8Array {
  const copy = new Y.Doc()
  Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc))
  const update = Y.encodeStateAsUpdate(copy, vector)
  copy.destroy()
  return update
}
