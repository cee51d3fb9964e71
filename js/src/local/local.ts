import type { LinkedClient } from '../client/client.js'
import type { Columns, RecordRef } from '../definitions/tx.js'
import { withConflicts } from '../mutation/conflict.js'
import { keyed } from '../mutation/declared.js'
import { requireValid } from '../mutation/input.js'
import { renamed } from '../mutation/keys.js'
import { orm } from '../mutation/orm-hooks.js'
import { isOnce } from '../mutation/send.js'
import type { AnyOptions, MutationRef, Writing } from '../mutation/types.js'
import { copyInput, resultOf, underway } from '../mutation/writing.js'
import type { RowsFrame, ServerFrame } from '../protocol/frames.js'
import { sameIdentity } from '../protocol/identity.js'
import { WITHDRAWN } from '../query/list.js'
import { type QueryOverlay, queriesOf, type ResetReason, type SharedQuery } from '../query/shared-query.js'
import type { QueryState } from '../query/state.js'
import type { Observable } from '../util/observable.js'
import { IS_NATIVE, isHidden, onLeave } from '../util/platform.js'
import { REWRITTEN_MS } from './arrivals.js'
import { checked } from './check.js'
import { Conflicts } from './conflicts.js'
import { Corrections } from './corrections.js'
import { Counts } from './counts.js'
import { Definitions } from './definitions.js'
import { Dependencies } from './dependencies.js'
import { FirstResults } from './first-results.js'
import { type Author, Identity } from './identity.js'
import { Keeper } from './keeper.js'
import { hasWaitingWrites } from './leftovers.js'
import { localOf } from './local-query.js'
import { lookalikesOf } from './lookalikes.js'
import { OnceWrites } from './once.js'
import { Overlay } from './overlay.js'
import { Persistence } from './persistence.js'
import { ProvisionalAnswers } from './provisional.js'
import { Queue } from './queue.js'
import { Records } from './records.js'
import { Sender } from './sender.js'
import { withoutSiblings } from './siblings.js'
import { storageOf } from './storage.js'
import { Ticket } from './ticket.js'
import type { Local, LocalOptions, RecordState, Update } from './types.js'
import { UndoStack } from './undo.js'
import type { Outbox, OutboxOptions } from './write.js'

// After this many writes in one synchronous run, listeners are notified once, in a microtask.
const BURST = 20

type CreateOutbox = (options: OutboxOptions) => Outbox

/** Connects the parts of `tidewire/local` to each other and to a client. None imports this file. */
class LocalClient implements Local {
  readonly instant: boolean
  readonly _outbox: Local['_outbox']
  readonly _shown: Local['_shown']
  readonly _store: Local['_store']
  readonly #client: LinkedClient
  readonly #options: LocalOptions
  readonly #createOutbox: CreateOutbox
  readonly #definitions: Definitions
  readonly #identity: Identity
  readonly #persistence: Persistence
  readonly #overlay: Overlay
  readonly #firstResults: FirstResults
  readonly #corrections: Corrections
  readonly #conflicts: Conflicts
  readonly #dependencies: Dependencies
  readonly #sender: Sender
  readonly #queue: Queue
  readonly #once: OnceWrites
  readonly #undo: UndoStack
  readonly #records: Records
  readonly #keeper: Keeper | undefined
  readonly #answers: ProvisionalAnswers
  /** Each of these ends a read if its rows are decided. */
  readonly #reads = new Set<() => void>()
  /** The query that the application is asking for right now. */
  #opening: SharedQuery | undefined
  #burst = 0
  #dirty = false
  /** `lost` after a connection has ended, `down` once the server was not reached, until it is. */
  #network: 'up' | 'lost' | 'down' = 'up'

  constructor(client: LinkedClient, options: LocalOptions, createOutbox: CreateOutbox) {
    this.#client = client
    this.#options = options
    this.#createOutbox = createOutbox
    this.#definitions = new Definitions(options, client._options.build, () => {
      this.#queue._sync(true)
      this.#queue._outbox?.wake()
    })
    this.#identity = new Identity(client, options, () => {
      if (IS_NATIVE && this.#queue._assigned) {
        // The option `user` has named the author before storage responded. Stored results and new
        // writes also need that user's last claims.
        const author = this.#identity._assume(true)
        if (author?.identity) this.#assign(author)
      }
      this.#restore()
    })
    this.#overlay = new Overlay(client, this.#definitions, !!options.markPending)
    this._store = this.#overlay._store
    this._shown = this.#overlay._updates
    this.#firstResults = new FirstResults(this.#overlay._lookups, this._store._arrivals)
    const { instant } = options
    this.instant = !!instant
    if (instant) {
      this._store._counts = new Counts(this._store)
      this._store._arrivals._patienceMs = REWRITTEN_MS
    }
    this.#keeper = instant ? new Keeper(client, this._store, instant === true ? {} : instant) : undefined
    this.#answers = new ProvisionalAnswers(this._store, this.instant, () => this.#overlay._refresh())
    this.#persistence = new Persistence(
      client,
      options,
      this.#keeper,
      () => this.#corrections._unsettled(),
      this.#overlay,
    )
    this.#corrections = new Corrections(this.#overlay, this.#persistence, this.#definitions)
    this.#conflicts = new Conflicts(this.#overlay)
    this.#dependencies = new Dependencies(this._store)
    this.#sender = new Sender(client, this.#definitions, this.#identity)
    this.#queue = new Queue(client, this.#overlay, this.#conflicts)
    this.#once = new OnceWrites(client, this.#overlay, this.#queue, this.#dependencies, this.#prepare.bind(this))
    this.#undo = new UndoStack(this._store, this.#queue)
    this.#records = new Records(client, this.#overlay)
    this._outbox = {
      subscribe: this.#queue._view.subscribe,
      getSnapshot: () => {
        this.beforeRead()
        return this.#queue._view.getSnapshot()
      },
    }
    this.#restore()
    this.#watchConnectivity()
  }

  mutate(write: MutationRef): Writing {
    this.#definitions._learn(write)
    const { mutation, input, _options, _basis } = write
    return this.#write(mutation, input, _basis ? { ..._options, _basis } : _options)
  }

  _undo(): Promise<boolean> {
    return this.#undo._undo((name, input) => {
      const { options } = this.#definitions._resolve({ name, input })
      this.#write(name, options._names?.input.to('server', input) ?? input, { ...options, undo: undefined })
    })
  }

  beforeRead(): void {
    if (!this.#dirty) return
    this.#dirty = false
    this.#overlay._refresh(() => this.#queue._sync())
  }

  beforeNotify(): void {
    this.beforeRead()
    // A result that becomes live must have its rows at once, so this ends the throttling.
    this.#firstResults._release(() => this.#overlay._refresh())
    const queries = queriesOf(this.#client)
    this.#keeper?._sync(queries)
    const correct = () => this.#corrections._sync(queries, this.#client._context.connection.connected)
    this.#persistence._sync(correct)
    this.#overlay._replay((key, update) => {
      this.#corrections._settled(update)
      this.#queue._settled(key)
    }, correct)
    this.#persistence._store()
    this.#answers._sync(queries, this.#offline, this.#opening)
    this.#dependencies._sync(this.#queue._writes, queries)
    this.#once._sync()
    this.#records._notify()
    for (const check of this.#reads) this.#client._hub.notify(check)
  }

  overlayOf(query: SharedQuery): QueryOverlay {
    return localOf(query)
  }

  onReset(query: SharedQuery, reason: ResetReason): void {
    localOf(query).reset(reason)
  }

  whenComplete(query: SharedQuery, done: () => void): void {
    const { _awaited: awaited } = this._store._arrivals
    // Later rows do not count, because in a busy table some always wait.
    const names = this._store._results._within(localOf(query), [...awaited])
    const check = () => {
      if (names.some((name) => awaited.has(name))) return
      this.#reads.delete(check)
      done()
    }
    this.#reads.add(check)
    check()
  }

  onQueryRequested(query: SharedQuery): void {
    if (!this.instant || query._listening) return
    this.#persistence._check(query)
    if (!query._lacksRows || localOf(query)._provisional) return
    this.#opening = query
    this.#client._hub.batch(() => {})
    this.#opening = undefined
  }

  onListenersChanged(query: SharedQuery): void {
    const keeper = this.#keeper
    if (!keeper) return
    if (query._listening) this.#client._hub.batch(() => keeper._open(query))
    else keeper._close(query)
  }

  canReadOffline({ _list: list, _lacksRows: lacksRows }: SharedQuery, { status }: QueryState<unknown>): boolean {
    const isOffline = globalThis.navigator?.onLine === false && !this.#client._context.connection.connected
    const isHeld = (status === 'stale' || status === 'loading') && !lacksRows && list?._epoch !== WITHDRAWN
    return isHeld && (isOffline || this.#network === 'down')
  }

  resolveInput(input: unknown): unknown {
    return this.#dependencies._resolve(input)
  }

  _record(ref: RecordRef): Observable<RecordState> {
    const record = this.#records._observe(ref)
    return orm._record?.(ref.of, record) ?? record
  }

  _shownOutbox(): Local['_outbox'] {
    return orm._outbox?.(this._outbox) ?? this._outbox
  }

  onFrame(frame: ServerFrame): void {
    if (frame.type === 'message') this.#records._receive(frame)
    this.#keeper?._heard(frame)
    this.#overlay._lookups._heard(frame)
    if (frame.type !== 'subscribed' || !frame.shape) return
    const query = queriesOf(this.#client).find(({ _sid }) => _sid === frame.sid)
    if (query) this.#firstResults._shaping(query, frame.shape)
  }

  deferFrame(query: SharedQuery, frame: RowsFrame): boolean {
    return this.#firstResults._defers(query, frame)
  }

  onAuthenticated(): void {
    this.#network = 'up'
    this.#assign(this.#identity._confirm())
    this.#keeper?._connected()
    this.#queue._outbox?.wake()
  }

  onUserChanged(): void {
    this.#firstResults._discard()
    this.#identity._forget()
    this.#overlay._refresh(() => this.#close())
  }

  signOut(discard: boolean): number {
    this.#firstResults._discard()
    const { pending } = this._outbox.getSnapshot()
    if (discard) this.#assume(true)
    if (discard && this.#queue._assigned) this.#queue._outbox?.clear()
    return pending.length
  }

  #write(name: string, input: unknown, options: AnyOptions): Writing {
    if (isOnce(options)) return this.#once._write(name, input, options)
    const { person, stopped } = this.#client._context.connection
    const ticket = new Ticket(person)
    try {
      if (stopped) throw stopped
      requireValid(name, input, options)
      this.#assume()
      this.#identity._request()
      this.#queue._add(this.#prepare(name, input, options, ticket), ticket)
      this.#notify()
    } catch (error) {
      ticket._fail(error)
    }
    const progress = () => this._outbox.getSnapshot().pending.find(({ key }) => key === ticket._currentKey)
    return underway(
      name,
      ticket._accepted._promise,
      ticket._settled._promise,
      () => this.#queue._cancel(ticket._currentKey),
      progress,
    )
  }

  /** Runs a new write's optimistic update, and derives from it what is stored and undone. */
  #prepare(name: string, given: unknown, options: AnyOptions, ticket: Ticket): Update {
    const copy = renamed(copyInput(given), this._store._keyOf)
    const input = options.write ? keyed(options.write, copy as Columns) : copy
    const definition = this.#definitions._versionOf(options)
    const update = this.#overlay._predict(
      { name, input, at: Date.now(), definition },
      isOnce(options) ? options : undefined,
    )
    checked(this.#client, this._store, update, options)
    const own = { ...update, _touched: withoutSiblings(options, update._touched) }
    const lookalikes = lookalikesOf(this._store, update)
    const before = this.#conflicts._baseline(withConflicts(this.#client, name, options), own)
    const [[record, touch] = []] = own._touched
    const { steps } = options
    const isSingle = !steps || (steps.length === 1 && !steps[0]?.each && !steps[0]?.match)
    // A write that adds, or that may write other records, cannot stand for an earlier one.
    const replaces = options.merge && isSingle && !steps?.[0]?.increment && !steps?.[0]?.decrement && (record || !steps)
    update._write = {
      ...update._write,
      ...this.#dependencies._of(own),
      ...(lookalikes && { lookalikes }),
      ...(update._steps && { keys: { ...update._steps._keys }, sums: { ...update._steps._sums } }),
      ...(touch?._columns && isSingle && { sets: [...touch._columns] }),
      ...(before && { before }),
      ...(replaces && { merge: `${name} ${record}` }),
      ...(options.send && { custom: true }),
    }
    this.#undo._push(options, update, ticket)
    return update
  }

  #notify(): void {
    this.#dirty = true
    if (!this.#burst++) {
      queueMicrotask(() => {
        this.#burst = 0
        this.beforeRead()
      })
    }
    if (this.#burst <= BURST) this.beforeRead()
  }

  get #offline(): boolean {
    return this.#network !== 'up' || globalThis.navigator?.onLine === false
  }

  /** Whether waiting for the user's name is pointless. A token function may work offline. */
  get #unanswered(): boolean {
    return this.#offline && this.#identity._awaited !== 'token'
  }

  #watchConnectivity(): void {
    this.#identity._watch(() => this.#overlay._refresh(() => this.#restore()))
    this.#client.connection.subscribe(({ status, error }) => {
      if (status === 'connected') return
      this.#keeper?._disconnected()
      this.#overlay._lookups._abandon()
      if (status !== 'waiting') return
      this.#network = error?.code === 'CONNECTION_LOST' || error?.code === 'DRAINING' ? 'lost' : 'down'
      this.#overlay._refresh(() => this.#restore())
    })
    onLeave(() => {
      if (!this.#queue._hasUnassigned) return
      this.#assume(true)
      this.#queue._release({ all: true })
      // A page has no time for its storage, but an application in the background does.
      if (!IS_NATIVE) this.#queue._outbox?.leave()
    })
  }

  /** Shows what the device has stored, before the server responds. */
  #restore(): void {
    const { user, storage, persist } = this.#options
    const shown = this.#queue._author
    // A token that comes late may be another user's.
    if (shown?.assumed && this.#identity._recognizes(shown) === false) this.#close()
    // A server that renders pages has no storage.
    if ((user && (storage ?? globalThis.indexedDB)) || this.#queue._hasUnassigned) this.#assume()
    // A device stores no last author for an anonymous client.
    if (IS_NATIVE && storage && this.#client._options.token === undefined) this.#assume()
    const last = this.#identity._last
    if (!last || this.#queue._outbox || !(persist || this.#offline)) return
    const isThere = this.#identity._recognizes(last)
    if (isThere) this.#open(last)
    if (isThere !== undefined) return
    if (this.#unanswered || this.#identity._awaited === 'nobody') this.#open({ ...last, assumed: true })
    else if (this.#client.connection.getSnapshot().status === 'idle') void this.#dialForWrites(last)
  }

  /** Asks who is there if writes wait on the device, even if nothing else needs a connection. */
  async #dialForWrites({ user }: Author): Promise<void> {
    const place = { user, server: String(this.#client._options.url), storage: storageOf(this.#options) }
    if (await hasWaitingWrites(place)) this.#identity._request()
  }

  #assume(offline = this.#unanswered): void {
    // In the background, the system may end an application without another notice.
    const cannotWait = offline || (IS_NATIVE && isHidden())
    const author = !this.#queue._assigned && this.#identity._assume(cannotWait)
    if (author) this.#assign(author)
  }

  #assign(author: Author): void {
    this.#overlay._refresh(() => {
      const previous = this.#queue._author
      if (previous && previous.user !== author.user) this.#close()
      else if (!sameIdentity(previous?.identity, author.identity)) this.#clearView()
      this.#open(author)
      this.#persistence._save(isHidden())
      this.#queue._assign(author)
    })
  }

  #open(author: Author): void {
    this.#overlay._user = author.user
    this.#persistence._open(author)
    if (this.#queue._outbox) return
    const storage = storageOf(this.#options)
    const outbox = this.#createOutbox({
      user: author.user,
      server: String(this.#client._options.url),
      ...(storage && { storage }),
      owns: this.#queue._isOwn,
      vouches: ({ at }) => this.#identity._vouches(author.user, at),
      canSend: (write) => this.#sender._canSend(write),
      ready: () => this.#sender._ready(() => this.#queue._outbox?.wake()),
      rebases: () => this.#sender._rebases,
      renew: (write) => this.#overlay._beforeSending(this.#definitions._renew(write)),
      convert: (write, code) => this.#definitions._conversion(write, code),
      send: (writes, signal) => this.#sender._send(writes, signal),
      accepted: (write, answer) =>
        this.#queue._applied(write, answer ?? {}, resultOf(this.#definitions._resolve(write).options, answer ?? {})),
      correct: (waiting, applied, answer) => this.#conflicts._correct(waiting, applied, answer ?? {}),
    })
    this.#queue._open(author, outbox)
  }

  #clearView(): void {
    this.#undo._clear()
    this.#queue._dropUnqueued()
    this.#keeper?._clear()
    this.#corrections._clear()
    this.#overlay._clear()
  }

  #close(): void {
    this.#overlay._user = undefined
    this.#clearView()
    this.#persistence._clear()
    this.#queue._close()
  }
}

/** Shows the writes of a client at once, and keeps them in an outbox until they are applied. */
export function createLocal(client: LinkedClient, options: LocalOptions, createOutbox: CreateOutbox): Local {
  return new LocalClient(client, options, createOutbox)
}
