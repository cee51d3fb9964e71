/**
 * Collaborative documents without a framework. `tidewire/yjs/react`, `/vue`, `/svelte`, `/solid`
 * and `/angular` have `useDocument`. All need `yjs`, `@hocuspocus/provider` and `y-indexeddb`.
 *
 * ```ts
 * const page = openDocument('page.7')
 * page.subscribe(({ status, doc }) => show(status, doc))
 * ```
 */
import type { ClientOption } from '../../bindings/hooks.js'
import { type Client, theClient } from '../../client/client.js'
import { createStore, type Observable } from '../../util/observable.js'
import { CONNECTING, documentsOf } from './documents.js'
import type { DocumentOptions, DocumentState } from './types.js'

export type { DocumentOptions, DocumentState, DocumentStatus } from './types.js'

/** An open document. */
export interface DocumentHandle extends Observable<DocumentState> {
  /** Stops using the document. Edits that are on their way are still saved. */
  close(): void
}

/**
 * Opens a document with the client's address and identity. All handles of a name share one copy.
 */
export function openDocument(name: string, { client, ...options }: DocumentOptions = {}): DocumentHandle {
  const { getSnapshot, subscribe, _set } = createStore(CONNECTING)
  const close = documentsOf(theClient(client)).watch(name, options, _set)
  return { getSnapshot, subscribe, close }
}

/** Options of {@link saveDocuments}. */
export interface SaveOptions extends ClientOption {
  /** The longest wait for the server. The default is 2,000, and 0 only counts. */
  readonly timeoutMs?: number | undefined
}

/**
 * Sends the user's unsaved edits, also those of closed documents and tabs, and resolves with the
 * names of the documents that still have some. The page goes on sending them afterwards.
 */
export function saveDocuments({ client, timeoutMs = 2000 }: SaveOptions = {}): Promise<string[]> {
  return documentsOf(theClient(client)).save(timeoutMs)
}

/** Calls {@link saveDocuments} and then `client.signOut`, whose count it resolves with. */
export async function signOut(options: SaveOptions & Parameters<Client['signOut']>[0] = {}): Promise<number> {
  const client = theClient(options.client)
  await saveDocuments(options)
  return client.signOut(options)
}

/** Options of {@link discardDocument}. */
export interface DiscardOptions extends ClientOption {
  /** Deletes only the copies in `setAside`, and leaves the open document as it is. */
  readonly only?: 'set-aside' | undefined
}

/**
 * Deletes the user's copies of a document with their unsaved edits. Tabs that have it open get a
 * new `doc` with the server's content.
 */
export function discardDocument(name: string, { client, only }: DiscardOptions = {}): Promise<void> {
  return documentsOf(theClient(client)).discard(name, only)
}
