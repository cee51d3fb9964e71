/**
 * Collaborative documents without a framework. `tidewire/yjs/react`, `/vue`, `/svelte`, `/solid`
 * and `/angular` have `useDocument`. All need `yjs`, `@hocuspocus/provider` and `y-indexeddb`.
 *
 * ```ts
 * const page = openDocument('page.7')
 * page.subscribe(({ status, doc }) => show(status, doc))
 * ```
 */
import { theClient } from '../client.js'
import { createStore, type Observable } from '../held/observable.js'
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
export function openDocument(name: string, { client, persist = true }: DocumentOptions = {}): DocumentHandle {
  const { getSnapshot, subscribe, _set } = createStore(CONNECTING)
  const close = documentsOf(theClient(client)).watch(name, persist, _set)
  return { getSnapshot, subscribe, close }
}
