import type { LinkedClient } from '../../client/client.js'
import { copiesOf, unsavedCopies } from '../../client/document-copies.js'
import { openChannel } from '../../client/tabs.js'
import type { ConnectionState } from '../../connection/state.js'
import { Identity } from '../../local/identity.js'
import { TidewireError } from '../../util/error.js'
import { createStore, type Store } from '../../util/observable.js'
import { pageWide } from '../../util/page.js'
import { createTimer, type Timer } from '../../util/timer.js'
import { type Copy, copyIn, databaseOf, deleteCopy, isSetAside, listCopies, serialInUse, setAside } from './copies.js'
import { Courier } from './courier.js'
import { MAX_EDITOR_VERSION } from './messages.js'
import { checkProvider } from './provider.js'
import { Session } from './session.js'
import { type Content, CopiesSetAside, type Reading } from './set-aside.js'
import { DocumentSocket, type Outage } from './socket.js'
import { absent, type DocumentOptions, type DocumentState, NO_COPIES } from './types.js'
import { UnsavedDocuments } from './unsaved.js'

/** A document outlasts its last user by this time, so that mounting again costs nothing. */
const LINGER_MS = 100
/** How often a page that waits for its edits looks whether they are saved. */
const SAVE_POLL_MS = 25

export const CONNECTING = /* @__PURE__ */ absent('connecting')

/** A name that the page uses. It has a session while the user is known. */
interface Entry {
  readonly name: string
  readonly persist: boolean
  /** False if the application has asked for unlimited offline use. */
  readonly limited: boolean
  readonly editorVersion: number
  readonly store: Store<DocumentState>
  readonly lingering: Timer
  session?: Session | undefined
  /** Its copy was discarded, so the next one must not start from that of an earlier editor. */
  isFresh?: boolean
  /** That of the session's copy. */
  serial: number
  /** The last read of the copies that are set aside. */
  reading?: Promise<Reading>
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
  readonly #setAside = new CopiesSetAside()
  #identity: Identity | undefined
  /** It exists once the server has named the user. */
  #courier: Courier | undefined
  /** Tells the user's other tabs of each copy that is discarded. */
  #discards: BroadcastChannel | undefined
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
  watch(name: string, options: DocumentOptions, run: (state: DocumentState) => void): () => void {
    this.#followUser()
    const entry = this.#entries.get(name) ?? this.#add(name, options)
    return entry.store.subscribe(run)
  }

  #followUser(): void {
    if (!this.#identity) {
      const identity = new Identity(this.#client, {}, () => {})
      this.#identity = identity
      this.#client._context.unsavedDocuments = () => this.#unsavedInPage()
      this.#client.connection.subscribe((state) => this.#follow(state, identity))
    }
    if (!this.#identity._confirmed) this.#client._context.connection.connectUnlessStopped()
  }

  /** Waits for the edits that can be saved, and returns the names of the unsaved documents. */
  async save(timeoutMs: number): Promise<string[]> {
    this.#followUser()
    if (timeoutMs > 0) {
      // The delay before the next dial may be longer than the whole wait.
      if (!this.#courier) this.#client.wake()
      this.#socket.hurry()
    }
    const deadline = Date.now() + timeoutMs
    const until = async (isDone: () => unknown) => {
      while (!isDone() && Date.now() < deadline) await new Promise((resolve) => setTimeout(resolve, SAVE_POLL_MS))
    }
    await until(() => this.#courier)
    void this.#courier?.run()
    await until(() => !this.#courier?.isBusy && ![...this.#entries.values()].some(({ session }) => session?.isBusy))
    const prefix = copiesOf(this.#client._options.url, this.#user ?? this.#identity?._last?.user ?? '')
    const databases = [...unsavedCopies(prefix), ...this.#unsavedInPage()].filter((one) => one.startsWith(prefix))
    return [...new Set(databases.map((database) => copyIn(prefix, database).name))].sort()
  }

  #unsavedInPage(): string[] {
    const open = [...this.#entries.values()].filter(({ session }) => session?.unsaved)
    return [
      ...open.map((entry) => this.#databaseOf(entry)),
      ...this.#unsaved.onlyInMemory(),
      ...this.#setAside.unsavedInMemory(),
    ]
  }

  async discard(name: string, only?: 'set-aside'): Promise<void> {
    this.#followUser()
    if (this.#user === undefined) throw new TidewireError('SIGNED_OUT')
    const prefix = this.#prefix
    this.#setAside.forget({ prefix, name })
    const stored = await listCopies(prefix)
    const inPage = this.#unsavedInPage().filter((database) => database.startsWith(prefix))
    const all = [...new Set([...stored.map(databaseOf), ...inPage])].map((database) => copyIn(prefix, database))
    this.#discard(all.filter((copy) => copy.name === name && (!only || isSetAside(copy))))
    await this.#showSetAside(name)
  }

  #discard(copies: readonly Copy[]): void {
    for (const copy of copies) {
      deleteCopy(copy)
      this.#discards?.postMessage(copy)
      this.#beginAnew(copy)
    }
  }

  #beginAnew(copy: Copy): void {
    this.#unsaved.take(databaseOf(copy))
    const entry = this.#entries.get(copy.name)
    if (!entry || this.#databaseOf(entry) !== databaseOf(copy)) return
    if (entry.store._busy()) {
      this.#restart(entry)
      return
    }
    // Nobody has it open any more, and another session would make a new copy.
    this.#entries.delete(entry.name)
    entry.session?.end()
  }

  #restart(entry: Entry): void {
    entry.session?.end()
    entry.session = undefined
    entry.isFresh = true
    entry.store._set(CONNECTING)
    this.#begin(entry)
  }

  #putAside(entry: Entry, content: Content): void {
    const copy = this.#copyOf(entry)
    if (entry.persist) {
      setAside(copy)
      entry.serial++ // The device may have refused to store that.
    }
    if (!content.durable || !isSetAside(copy)) this.#setAside.keepInMemory(copy, content)
    this.#restart(entry)
  }

  async #showSetAside(name: string): Promise<void> {
    const entry = this.#entries.get(name)
    if (!entry?.session) return
    const { session, store } = entry
    const reading = this.#setAside.read(this.#copyOf(entry), entry.limited && !session.wasConfirmed)
    entry.reading = reading
    const { updates } = await reading
    if (entry.reading !== reading || entry.session !== session) return
    store._set({ ...store.getSnapshot(), setAside: updates.length > 0 ? updates : NO_COPIES })
  }

  async #showWithheldSetAside(entry: Entry): Promise<void> {
    const last = await entry.reading
    if (last?.withheld) await this.#showSetAside(entry.name)
  }

  #eraseSetAside(entry: Entry): void {
    void this.#setAside.eraseSaved(this.#copyOf(entry)).then(() => this.#showSetAside(entry.name))
  }

  #add(name: string, { persist, editorVersion = 0 }: DocumentOptions): Entry {
    if (!Number.isInteger(editorVersion) || editorVersion < 0 || editorVersion > MAX_EDITOR_VERSION)
      throw new RangeError(
        `editorVersion is ${editorVersion}, but must be a whole number from 0 to ${MAX_EDITOR_VERSION}`,
      )
    const store = createStore(this.#absent, undefined, (watched) => watched || this.#closeIfDone(entry))
    const entry: Entry = {
      name,
      persist: persist === undefined || persist,
      limited: persist !== true,
      editorVersion,
      serial: 0,
      store,
      lingering: createTimer(),
    }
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

  get #prefix(): string {
    return copiesOf(this.#client._options.url, this.#user)
  }

  #copyOf({ name, editorVersion, serial }: Entry): Copy {
    return { prefix: this.#prefix, name, editorVersion, serial }
  }

  #databaseOf(entry: Entry): string {
    return databaseOf(this.#copyOf(entry))
  }

  #begin(entry: Entry): void {
    if (this.#user === undefined || entry.session) return
    const connection = this.#client._context.connection
    // Edits that are only in memory continue in their own copy, even if that has been set aside.
    const inMemory = this.#unsaved.onlyInMemory()
    const inUse = serialInUse(this.#copyOf(entry))
    while (entry.serial < inUse && !inMemory.includes(this.#databaseOf(entry))) entry.serial++
    const database = this.#databaseOf(entry)
    entry.session = new Session({
      copy: this.#copyOf(entry),
      user: this.#user,
      socket: this.#socket,
      backoff: connection.newBackoff(),
      persist: entry.persist,
      limited: entry.limited,
      inherits: !entry.isFresh,
      lineage: this.#unsaved.lineageOf(database),
      unsaved: this.#unsaved.take(database),
      changed: (state) => {
        entry.store._set({ ...state, setAside: entry.store.getSnapshot().setAside })
        if (!entry.store._busy()) this.#closeIfDone(entry)
      },
      doubtUser: connection.signIn,
      uncertain: (content) => this.#putAside(entry, content),
      denied: () => this.#eraseSetAside(entry),
      confirmed: () => void this.#showWithheldSetAside(entry),
    })
    void this.#showSetAside(entry.name)
  }

  #end(entry: Entry, copy: 'keep' | 'delete'): void {
    const unsaved = entry.session?.end()
    entry.session = undefined
    // The marks are still there if `signOut` was asked to keep unsaved copies.
    const isKept = copy === 'keep' || unsavedCopies(this.#prefix).includes(this.#databaseOf(entry))
    if (!isKept) deleteCopy(this.#copyOf(entry))
    if (unsaved && copy === 'keep') this.#unsaved.keep(this.#databaseOf(entry), unsaved)
    entry.serial = 0
  }

  #follow(state: ConnectionState, identity: Identity): void {
    if (state.status === 'signed-out') {
      // A token that has expired also signs the user out, who may come back for their edits.
      const isDeliberate = state.error?.code === 'SIGNED_OUT'
      if (isDeliberate) {
        this.#unsaved.clear()
        this.#setAside.forget()
      }
      identity._forget()
      this.#socket.suspend({ status: 'connecting' })
      this.#setUser(undefined, absent('denied', 'nobody is signed in'), isDeliberate ? 'delete' : 'keep')
    } else if (state.status === 'connected') {
      this.#socket.blocked = (state.transport ?? 'websocket') !== 'websocket'
      this.#setUser(identity._confirm().user, CONNECTING)
      if (identity._confirmed) this.#connected()
    } else if (!identity._confirmed || state.status === 'stopped') {
      const outage = outageOf(state)
      const user = this.#user ?? state.user ?? identity._assume(outage.status === 'offline')?.user
      this.#stopCourier()
      this.#socket.suspend(outage)
      // A client without a token may still be known by a cookie, so it is not taken for anonymous
      // early.
      this.#setUser(outage.status === 'offline' ? user : this.#user, absent(outage.status, outage.reason))
    }
  }

  #connected(): void {
    this.#socket.allow()
    this.#courier ??= new Courier({
      user: this.#user ?? '',
      prefix: this.#prefix,
      socket: this.#socket,
      backoff: this.#client._context.connection.newBackoff(),
      isOpen: (database) =>
        [...this.#entries.values()].some((one) => one.persist && this.#databaseOf(one) === database),
    })
    void this.#courier.run()
  }

  #stopCourier(): void {
    this.#courier?.stop()
    this.#courier = undefined
  }

  /** Outside a page there are no tabs, and a channel would keep the program from ending. */
  #hearDiscards(user: string | undefined): void {
    this.#discards?.close()
    const hasTabs = user !== undefined && globalThis.document
    this.#discards = hasTabs ? openChannel(copiesOf(this.#client._options.url, user)) : undefined
    this.#discards?.addEventListener('message', ({ data }: MessageEvent<Copy>) => {
      this.#beginAnew(data)
      void this.#showSetAside(data.name)
    })
  }

  /** Nothing of one user is left in the page when the next one's documents begin. */
  #setUser(user: string | undefined, meanwhile: DocumentState, copies: 'keep' | 'delete' = 'keep'): void {
    const entries = [...this.#entries.values()]
    if (user !== this.#user) {
      this.#stopCourier()
      this.#hearDiscards(user)
      for (const entry of entries) this.#end(entry, copies)
    }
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
