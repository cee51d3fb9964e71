import type { LinkedClient } from '../client.js'
import { copiesOf } from '../document-copies.js'
import { createStore, type Store } from '../held/observable.js'
import { pageWide } from '../held/page.js'
import { Identity } from '../local/identity.js'
import type { ConnectionState } from '../socket/state.js'
import { createTimer, type Timer } from '../socket/timer.js'
import { checkProvider } from './provider.js'
import { Session } from './session.js'
import { DocumentSocket, type Outage } from './socket.js'
import { absent, type DocumentState } from './types.js'
import { UnsavedDocuments } from './unsaved.js'

/** A document outlasts its last user by this time, so that mounting again costs nothing. */
const LINGER_MS = 100

export const CONNECTING = /* @__PURE__ */ absent('connecting')

/** A name that the page uses. It has a session while the user is known. */
interface Entry {
  readonly name: string
  readonly persist: boolean
  readonly store: Store<DocumentState>
  readonly lingering: Timer
  session?: Session | undefined
}

const byClient = /* @__PURE__ */ pageWide('documents', () => new WeakMap<LinkedClient, Documents>())

/** Returns the documents of a client. Nothing is opened until one is watched. */
export function documentsOf(client: LinkedClient): Documents {
  const documents = byClient.get(client) ?? new Documents(client)
  byClient.set(client, documents)
  return documents
}

/** The documents of one client. It gives them to the user whom the client's connection names. */
export class Documents {
  readonly #client: LinkedClient
  readonly #socket: DocumentSocket
  readonly #entries = new Map<string, Entry>()
  /** Edits outlast their session here, because the device may have no storage. */
  readonly #unsaved = new UnsavedDocuments()
  #identity: Identity | undefined
  /** Empty for an anonymous client, and undefined while it is not known. */
  #user: string | undefined
  /** What a document shows while the user is not known. */
  #absent = CONNECTING

  constructor(client: LinkedClient) {
    checkProvider()
    this.#client = client
    this.#socket = new DocumentSocket(client)
  }

  getSnapshot(name: string): DocumentState {
    return this.#entries.get(name)?.store.getSnapshot() ?? CONNECTING
  }

  /** Keeps a document open until the returned function is called, and its edits are saved. */
  watch(name: string, persist: boolean, run: (state: DocumentState) => void): () => void {
    if (!this.#identity) {
      const identity = new Identity(this.#client, {}, () => {})
      this.#identity = identity
      this.#client.connection.subscribe((state) => this.#follow(state, identity))
    }
    const entry = this.#entries.get(name) ?? this.#add(name, persist)
    if (!this.#identity._confirmed) this.#client._link._connection._use()
    return entry.store.subscribe(run)
  }

  #add(name: string, persist: boolean): Entry {
    const store = createStore(this.#absent, undefined, (watched) => watched || this.#closeIfDone(entry))
    const entry: Entry = { name, persist, store, lingering: createTimer() }
    this.#entries.set(name, entry)
    this.#begin(entry)
    return entry
  }

  #closeIfDone(entry: Entry): void {
    entry.lingering._set(LINGER_MS, () => {
      if (entry.store._busy() || entry.session?.isBusy || this.#entries.get(entry.name) !== entry) return
      this.#entries.delete(entry.name)
      this.#end(entry, 'keep')
    })
  }

  #databaseOf(entry: Entry): string {
    return copiesOf(this.#client._options.url, this.#user) + entry.name
  }

  #begin(entry: Entry): void {
    if (this.#user === undefined || entry.session) return
    const connection = this.#client._link._connection
    const database = this.#databaseOf(entry)
    entry.session = new Session({
      name: entry.name,
      user: this.#user,
      socket: this.#socket,
      backoff: connection._newBackoff(),
      database: entry.persist ? database : undefined,
      unsaved: this.#unsaved.take(database),
      changed: (state) => {
        entry.store._set(state)
        if (!entry.store._busy()) this.#closeIfDone(entry)
      },
      doubtUser: connection._signIn,
    })
  }

  #end(entry: Entry, copy: 'keep' | 'delete'): void {
    const unsaved = entry.session?.end(copy)
    entry.session = undefined
    if (unsaved && copy === 'keep') this.#unsaved.keep(this.#databaseOf(entry), unsaved)
  }

  #follow(state: ConnectionState, identity: Identity): void {
    if (state.status === 'signed-out') {
      // A token that has expired also signs the user out, who may come back for their edits.
      const isDeliberate = state.error?.code === 'SIGNED_OUT'
      if (isDeliberate) this.#unsaved.clear()
      identity._forget()
      this.#socket.suspend({ status: 'connecting' })
      this.#setUser(undefined, absent('denied', 'nobody is signed in'), isDeliberate ? 'delete' : 'keep')
    } else if (state.status === 'connected') {
      this.#socket.blocked = (state.transport ?? 'websocket') !== 'websocket'
      this.#setUser(identity._confirm().user, CONNECTING)
      if (identity._confirmed) this.#socket.allow()
    } else if (!identity._confirmed || state.status === 'stopped') {
      const outage = outageOf(state)
      const user = this.#user ?? state.user ?? identity._assume(outage.status === 'offline')?.user
      this.#socket.suspend(outage)
      // A client without a token may still be known by a cookie, so it is not taken for anonymous
      // early.
      this.#setUser(outage.status === 'offline' ? user : this.#user, absent(outage.status, outage.reason))
    }
  }

  /** Nothing of one user is left in the page when the next one's documents begin. */
  #setUser(user: string | undefined, meanwhile: DocumentState, copies: 'keep' | 'delete' = 'keep'): void {
    const entries = [...this.#entries.values()]
    if (user !== this.#user) for (const entry of entries) this.#end(entry, copies)
    this.#user = user
    this.#absent = meanwhile
    for (const entry of entries) {
      if (!entry.session) entry.store._set(this.#absent)
      this.#begin(entry)
      if (!entry.store._busy()) this.#closeIfDone(entry)
    }
  }
}

function outageOf({ status, attempt = 1 }: ConnectionState): Outage {
  if (status === 'stopped') return { status: 'offline', reason: 'the client is closed' }
  if (status === 'waiting' || attempt > 1) return { status: 'offline', reason: 'the server cannot be reached' }
  return { status: 'connecting' }
}
