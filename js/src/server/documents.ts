import { TidewireError } from '../util/error.js'
import type { ReadOptions } from './read.js'
import { type Endpoint, exchange, request, sleep } from './request.js'

/** What a backend uses of the module `yjs`. `Doc` is its class of documents. */
export interface Yjs<Doc> {
  readonly Doc: new (options?: { gc?: boolean }) => Doc
  readonly UndoManager: new (
    scope: never,
    options: { trackedOrigins: Set<unknown>; ignoreRemoteMapChanges: boolean },
  ) => { canUndo(): boolean; undo(): unknown }
  applyUpdate(doc: never, update: Uint8Array): void
  encodeStateAsUpdate(doc: never, vector?: Uint8Array): Uint8Array
  encodeStateVector(doc: never): Uint8Array
}

/** Options of the methods of a {@link BackendDocument}. */
export interface BackendDocumentOptions {
  /**
   * The user whose rights apply, and who is named as the author: an id, or `{ id, claims }`.
   * Without this member the guards are not asked. If it is undefined or empty, the call fails.
   */
  readonly as?: string | number | NonNullable<ReadOptions['actor']>
  /**
   * For `edit`: commits only if the document is still as it was read, and otherwise calls the
   * function again with a new copy. After ten attempts, it fails with `CONFLICT`.
   */
  readonly ifUnchanged?: boolean | undefined
}

/** How often a conditional edit is tried, and by how much each conflict lengthens the pause. */
const ATTEMPTS = 10
const PAUSE_STEP_MS = 40

/** A collaborative document as a backend sees it. Each call works on what is committed. */
export interface BackendDocument<Doc> {
  /** Returns a copy of the document. Changing the copy stores nothing. */
  read(options?: BackendDocumentOptions): Promise<Doc>
  /**
   * Gives a document its first content: an update, a document, or a function that fills an empty
   * one. It resolves with false, and changes nothing, if the document has been written before.
   */
  seed(content: Uint8Array | Doc | ((doc: Doc) => unknown), options?: BackendDocumentOptions): Promise<boolean>
  /**
   * Passes a copy to a function, and commits what that has changed when it returns. The edit merges
   * with those that others make meanwhile. It resolves with the function's result.
   */
  edit<Result>(change: (doc: Doc) => Result, options?: BackendDocumentOptions): Promise<Awaited<Result>>
  /**
   * Brings back the content of a version, which is an earlier result of `read` or its update. The
   * restore is an edit, so open and offline editors merge it like any other. It starts over if a
   * new author writes meanwhile, so two restores at once do not both insert the content.
   */
  restore(version: Uint8Array | Doc, options?: BackendDocumentOptions): Promise<void>
}

export function createDocument<Doc>(
  endpoint: () => Endpoint,
  module: Yjs<Doc> | undefined,
  name: string,
): BackendDocument<Doc> {
  const path = `documents/${encodeURIComponent(name)}`

  function yjs(): Yjs<Doc> {
    if (module) return module
    throw new TidewireError('CONFIG_INVALID', {
      cause: "documents need the option yjs: import * as Y from 'yjs', and call createBackend({ yjs: Y })",
    })
  }

  const updateOf = (content: Uint8Array | Doc) =>
    content instanceof Uint8Array ? content : yjs().encodeStateAsUpdate(content as never)

  async function download(options: BackendDocumentOptions | undefined) {
    const reply = await exchange(endpoint(), { path, query: queryOf(options), expects: 'tidewire-max-bytes' })
    const { body: update, headers } = reply
    return { update, state: headers.get('tidewire-state'), authors: headers.get('tidewire-authors') }
  }

  /** An update that is sent twice changes nothing the second time, so retries are safe. */
  async function upload(
    to: string,
    update: Uint8Array,
    options: BackendDocumentOptions | undefined,
    ifState: string | null = null,
  ): Promise<boolean> {
    const { stored } = await request<{ stored: boolean }>(endpoint(), {
      method: 'POST',
      path: to,
      query: queryOf(options),
      headers: { 'content-type': 'application/octet-stream', ...(ifState && { 'tidewire-if-state': ifState }) },
      body: update as Uint8Array<ArrayBuffer>,
      expects: 'stored',
    })
    return stored
  }

  async function open(options: BackendDocumentOptions | undefined) {
    const Y = yjs()
    const doc = new Y.Doc()
    const { update, state } = await download(options)
    Y.applyUpdate(doc as never, update)
    return { doc, state }
  }

  /** Returns false, after a pause that sets rivals apart, if the upload should be made anew. */
  async function succeeds(uploading: Promise<unknown>, attempt: number): Promise<boolean> {
    try {
      await uploading
      return true
    } catch (error) {
      if ((error as TidewireError).code !== 'CONFLICT' || attempt === ATTEMPTS) throw error
      await sleep(Math.random() * attempt * PAUSE_STEP_MS, undefined)
      return false
    }
  }

  return {
    read: async (options) => (await open(options)).doc,
    async seed(content, options) {
      if (typeof content !== 'function') return upload(`${path}/seed`, updateOf(content), options)
      const doc = new (yjs().Doc)()
      await (content as (doc: Doc) => unknown)(doc)
      return upload(`${path}/seed`, updateOf(doc), options)
    },
    async edit<Result>(change: (doc: Doc) => Result, options?: BackendDocumentOptions): Promise<Awaited<Result>> {
      const Y = yjs()
      for (let attempt = 1; ; attempt++) {
        const { doc, state } = await open(options)
        if (options?.ifUnchanged && !state)
          throw new TidewireError('CONFIG_INVALID', { cause: 'the option ifUnchanged needs a newer server' })
        const before = Y.encodeStateVector(doc as never)
        let changed = false
        ;(doc as { on(event: 'update', listener: () => void): void }).on('update', () => {
          changed = true
        })
        const result = await change(doc)
        if (!changed) return result
        const update = Y.encodeStateAsUpdate(doc as never, before)
        if (await succeeds(upload(path, update, options, options?.ifUnchanged ? state : null), attempt)) return result
      }
    },
    async restore(version, options) {
      const past = updateOf(version)
      const Y = yjs()
      for (let attempt = 1; ; attempt++) {
        // Every restore is a new author. Those who are typing already must not hold it up.
        const { update, authors } = await download(options)
        if (await succeeds(upload(path, undoSince(Y, past, update), options, authors), attempt)) return
      }
    },
  }
}

/**
 * Returns the edit that takes the present content back to that of a version. The version still has
 * what was deleted since, so Yjs can undo all that the present adds to it.
 */
function undoSince<Doc>(Y: Yjs<Doc>, version: Uint8Array, present: Uint8Array): Uint8Array {
  const now = new Y.Doc() as never
  Y.applyUpdate(now, present)
  const doc = new Y.Doc({ gc: false }) as never
  Y.applyUpdate(doc, version)
  const history = new Y.UndoManager(doc, { trackedOrigins: new Set([null]), ignoreRemoteMapChanges: true })
  Y.applyUpdate(doc, present)
  while (history.canUndo()) history.undo()
  return Y.encodeStateAsUpdate(doc, Y.encodeStateVector(now))
}

/** A user who was lost on the way must not turn into the backend, whom no guard restricts. */
function queryOf(options: BackendDocumentOptions = {}): Record<string, unknown> {
  if ('actor' in options)
    throw new TidewireError('DATA_INVALID', { cause: 'the option for a user is named as, not actor' })
  if (!('as' in options)) return {}
  const { as } = options
  if (as && typeof as === 'object') return { actor: as }
  if ((typeof as === 'string' && as !== '') || Number.isFinite(as)) return { actor: { id: String(as), claims: {} } }
  throw new TidewireError('DATA_INVALID', { cause: `the option as is "${as}", want a user's id or { id, claims }` })
}
