import type { HocuspocusProvider } from '@hocuspocus/provider'
import type { Doc } from 'yjs'
import type { ClientOption } from '../../bindings/hooks.js'

/**
 * - `connecting`: the document is being opened.
 * - `saving`: edits are on their way to the database.
 * - `saved`: the database has every edit.
 * - `offline`: the document is not connected, or the server cannot read it. Edits wait on the
 *   device.
 * - `read-only`: the user may not edit. Edits from before wait on the device.
 * - `too-large`: the edits would exceed `max_bytes`. Saving resumes when enough is deleted.
 * - `denied`: the user may not open the document. It opens by itself when that changes.
 */
export type DocumentStatus = 'connecting' | 'saving' | 'saved' | 'offline' | 'read-only' | 'too-large' | 'denied'

/** A collaborative document, and whether its edits are saved. */
export interface DocumentState {
  readonly status: DocumentStatus
  /** Why it is `offline`, `too-large` or `denied`, in English. */
  readonly reason: string | undefined
  /** Whether the editor should take input. It stays true while the document is too large. */
  readonly editable: boolean
  /** Whether edits that are not saved survive a reload. */
  readonly durable: boolean
  /** Whether the content has ever come from the server. Until then, an empty one means nothing. */
  readonly loaded: boolean
  /** Whether any tab has made an edit that the server has not acknowledged. */
  readonly unsaved: boolean
  /** Whether the document needs a higher `editorVersion`. It is `offline` until a reload. */
  readonly outdated: boolean
  /**
   * The copies that this device has set aside, as Yjs updates, because they may be those of a
   * deleted row with the same key. Apply one to `doc` to bring its content back.
   */
  readonly setAside: readonly Uint8Array[]
  /**
   * These three are there once the user is known and the copy on the device is loaded. They are
   * replaced only when the user changes, or the copy is discarded or set aside. Do not destroy
   * them.
   */
  readonly doc: Doc | undefined
  readonly provider: HocuspocusProvider | undefined
  readonly awareness: NonNullable<HocuspocusProvider['awareness']> | undefined
}

/** Options of `useDocument` and `openDocument`. */
export interface DocumentOptions extends ClientOption {
  /**
   * By default the document is stored, and opens offline for 30 days after the server last
   * confirmed access. True lifts that limit, and false keeps the document in memory only. The first
   * to open it on a page decides.
   */
  readonly persist?: boolean | undefined
  /**
   * A whole number that rises when the editor learns a new kind of content. The server compares it
   * with `min_editor_version`. The default is 0. The first to open it on a page decides.
   */
  readonly editorVersion?: number | undefined
}

export const NO_COPIES: DocumentState['setAside'] = []

/** The state of a document that is not there yet. */
export function absent(status: DocumentStatus, reason?: string): DocumentState {
  return {
    status,
    reason,
    editable: false,
    durable: false,
    loaded: false,
    unsaved: false,
    outdated: false,
    setAside: NO_COPIES,
    doc: undefined,
    provider: undefined,
    awareness: undefined,
  }
}
