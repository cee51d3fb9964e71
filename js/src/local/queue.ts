import type { LinkedClient } from '../client/client.js'
import type { Connection } from '../connection/types.js'
import type { Columns } from '../definitions/tx.js'
import type { Answer } from '../mutation/request.js'
import { TEMPORARY } from '../mutation/temporary.js'
import { copyInput } from '../mutation/writing.js'
import { sameIdentity } from '../protocol/identity.js'
import { TidewireError } from '../util/error.js'
import { createStore, type Store } from '../util/observable.js'
import type { Conflicts } from './conflicts.js'
import type { Author } from './identity.js'
import { MAX_WRITES, withdrawn } from './outbox-rows.js'
import type { Overlay } from './overlay.js'
import type { Ticket } from './ticket.js'
import type { FailedItem, OutboxView, PendingItem, Update } from './types.js'
import type { FailedWrite, Outbox, Write } from './write.js'

const EMPTY: OutboxView = { pending: [], failed: [], sending: false, durable: false }
const OTHER_IDENTITY = {
  code: 'IDENTITY_CHANGED',
  message: 'the write was made with other claims and waits for a tab that has them',
}

/**
 * The writes as this tab sees them. Keeps their promises, the overlay and the public view in step.
 *
 * Most writes are in the user's outbox. An *unassigned* write waits in memory until its author is
 * known, and until the rows that it refers to have their keys if an unqueued write creates them. An
 * *unqueued* write is sent once: it is shown, but is neither stored nor sent from here.
 */
export class Queue {
  readonly _view: Store<OutboxView>
  _outbox: Outbox | undefined
  /** Whose outbox is open. */
  _author: Author | undefined
  /** The pending and the unqueued writes, as of the last `_sync`. */
  _writes: readonly Write[] = []
  readonly #connection: Connection
  readonly #overlay: Overlay
  readonly #conflicts: Conflicts
  readonly #tickets = new Map<string, Ticket>()
  readonly #unassigned = new Map<string, Write>()
  readonly #unqueued = new Map<string, Write>()
  #items = new WeakMap<Write, PendingItem>()
  /** The person who may write to the outbox. Undefined while it is only shown. */
  #owner: object | undefined
  #count = 0
  /** While above zero, a write that is missing from the outbox may come back or be replaced. */
  #changing = 0
  #unsubscribe = () => {}

  constructor(client: LinkedClient, overlay: Overlay, conflicts: Conflicts) {
    this._view = createStore(EMPTY, client._hub.notify)
    this.#connection = client._context.connection
    this.#overlay = overlay
    this.#conflicts = conflicts
  }

  /** Whether new writes go to the outbox. */
  get _assigned(): boolean {
    return !!this._outbox && this.#owner === this.#connection.person
  }

  get _hasUnassigned(): boolean {
    return this.#unassigned.size > 0
  }

  /** Whether a write was made with this tab's claims. */
  readonly _isOwn = (write: Write): boolean => sameIdentity(write.identity, this._author?.identity)

  /** Shows an outbox. */
  _open(author: Author, outbox: Outbox): void {
    this._author = author
    this._outbox = outbox
    this.#unsubscribe = outbox.state.subscribe(() => this.#changing || this._sync())
  }

  /** Stores new writes as an author's from now on, first those that waited for one. */
  _assign(author: Author): void {
    this._author = author
    this.#owner = this.#connection.person
    this.#items = new WeakMap()
    this._release()
  }

  /** Stores the unassigned writes in order, up to one that awaits a key, or else all of them. */
  _release({ all = false } = {}): void {
    for (const [key, write] of this._assigned ? this.#unassigned : []) {
      if (!all && this.#awaitsKey(write)) break
      const ticket = this.#tickets.get(key) as Ticket
      const update = this.#overlay._updates.get(key) ?? this.#overlay._predict(write)
      update._write = write
      this.#unassigned.delete(key)
      this.#tickets.delete(key)
      this.#enter(update, ticket, this._outbox)
    }
    this._sync()
  }

  /** Queues a write, or fails its ticket. The view has it after `_sync`. */
  _add(update: Update, ticket: Ticket): void {
    const waits = !this._assigned || this._hasUnassigned || this.#awaitsKey(update._write)
    this.#enter(update, ticket, waits ? undefined : this._outbox)
  }

  /** Whether a write refers to a row that an unqueued write is creating. */
  #awaitsKey({ needs = [] }: Update['_write']): boolean {
    const created = [...this.#unqueued.values()].flatMap(({ creates = [] }) => creates)
    return needs.some((name) => name.includes(TEMPORARY) && created.includes(name))
  }

  /** Shows an unqueued write, and gives its ticket a key. */
  _addUnqueued(update: Update, ticket: Ticket): void {
    const key = `once ${++this.#count}`
    ticket._key = key
    this.#tickets.set(key, ticket)
    this.#unqueued.set(key, { ...update._write, key })
    this.#overlay._append(key, update)
    this._sync()
  }

  /** Notes that the database may have an unqueued write from now on. */
  _markSent(key: string): void {
    const write = this.#unqueued.get(key)
    if (write) this.#unqueued.set(key, this.#overlay._beforeSending({ ...write, sentAt: Date.now() }))
    this._sync()
  }

  /** Ends an unqueued write, which has failed unless it has an answer. */
  _endUnqueued(key: string, answer: Answer | undefined): void {
    const unqueued = this.#unqueued.get(key)
    this.#unqueued.delete(key)
    if (unqueued && answer) {
      // The keys of steps would refer to the records in a response of the Tidewire server.
      const { keys: _, ...write } = unqueued
      for (const waiting of this.#unassigned.values()) {
        this.#unassigned.set(waiting.key, this.#conflicts._correct(waiting, write, answer))
      }
      this._applied(write, answer, undefined)
    }
    this._release()
  }

  /** Stops showing the unqueued writes, which another identity has made. */
  _dropUnqueued(): void {
    this.#unqueued.clear()
  }

  /** Adds a write to an outbox, or holds it without one. */
  #enter(update: Update, ticket: Ticket, outbox: Outbox | undefined): void {
    this.#changing++
    try {
      ticket._key = outbox ? this.#store(outbox, update._write, ticket) : this.#hold(update._write)
      this.#tickets.set(ticket._key, ticket)
      this.#overlay._append(ticket._key, update)
    } catch (error) {
      ticket._fail(error)
    } finally {
      this.#changing--
    }
  }

  #hold(write: Update['_write']): string {
    if (this.#unassigned.size >= MAX_WRITES) throw new TidewireError('OUTBOX_FULL')
    const key = `early ${++this.#count}`
    this.#unassigned.set(key, { ...write, key })
    return key
  }

  #store(outbox: Outbox, write: Update['_write'], ticket: Ticket): string {
    const similar = () =>
      write.merge
        ? outbox.state
            .getSnapshot()
            .pending.filter(({ merge }) => merge === write.merge)
            .map(({ key }) => key)
        : []
    const before = similar()
    const { identity, assumed } = this._author ?? {}
    const { key } = outbox.add({ ...write, identity, ...(assumed && { assumed }) })
    const after = similar()
    for (const replaced of before.filter((key) => !after.includes(key))) {
      this.#tickets.get(replaced)?._follow(ticket)
      this.#tickets.delete(replaced)
    }
    return key
  }

  /** A write was applied, in whichever tab. */
  _applied(write: Write, answer: Answer, result: unknown): void {
    const ticket = this.#tickets.get(write.key)
    if (answer.conflict)
      ticket?._fail(new TidewireError('CONFLICT', { cause: 'someone else changed the same columns' }))
    if (ticket) ticket._applied = true
    ticket?._accepted._resolve(result)
    if (this._isOwn(write)) this.#overlay._applied(write, answer)
  }

  /** The live queries have a write. */
  readonly _settled = (key: string): void => {
    this.#tickets.get(key)?._settled._resolve()
    this.#tickets.delete(key)
  }

  /** Removes a write that was never sent, with its dependents. Resolves with whether it did. */
  async _withdraw(key: string): Promise<boolean> {
    const held = withdrawn([...this.#unassigned.values()], key)
    for (const gone of held) this.#unassigned.delete(gone)
    this.#changing++
    const removing = held.size > 0 || this._outbox?.cancel(key)
    this.#overlay._refresh(() => this._sync())
    const removed = await removing
    this.#changing--
    this.#overlay._refresh(() => this._sync())
    return !!removed
  }

  /** Withdraws a write, or gives it up if it is being retried. */
  async _cancel(key: string): Promise<boolean> {
    if (await this._withdraw(key)) return true
    this._outbox?.abandon(key)
    return false
  }

  /** Closes the outbox, whose writes stay stored for their user. */
  _close(): void {
    this.#unsubscribe()
    this._outbox?.close()
    this._outbox = this._author = this.#owner = undefined
    for (const [key, ticket] of this.#tickets) {
      // A write made since the change of user belongs to the next one.
      if (this.#unassigned.has(key) && ticket._person === this.#connection.person) continue
      this.#unassigned.delete(key)
      this.#tickets.delete(key)
      ticket._fail(new TidewireError('SIGNED_OUT'))
    }
    this._sync()
  }

  /** Brings promises, overlay and view up to date with the outbox. */
  _sync(redefined = false): void {
    // Reading the state may notify its listeners, which include this queue.
    this.#changing++
    const state = this._outbox?.state.getSnapshot() ?? EMPTY
    this.#changing--
    const pending = [...state.pending, ...this.#unassigned.values()]
    this._writes = this.#withUnqueued(pending)
    this.#overlay._sync(this._writes.filter(this._isOwn), redefined)
    this.#endTickets(new Set(pending.map(({ key }) => key)), state.failed)
    this._view._set({
      pending: pending.map((write) => this.#pendingItem(write)),
      // Nobody may retry what could be another user's.
      failed: this._assigned ? state.failed.map((write) => this.#failedItem(write)) : [],
      sending: state.sending,
      durable: this._assigned && state.durable && !this._hasUnassigned,
    })
  }

  /** Puts each unqueued write before the first pending write that this tab has made after it. */
  #withUnqueued(pending: readonly Write[]): readonly Write[] {
    const numberOf = ({ key }: Write) => this.#tickets.get(key)?._number ?? 0
    const writes = [...pending]
    for (const write of this.#unqueued.values()) {
      const later = writes.findIndex((other) => numberOf(other) > numberOf(write))
      writes.splice(later < 0 ? writes.length : later, 0, write)
    }
    return writes
  }

  #endTickets(pending: ReadonlySet<string>, failed: readonly FailedWrite[]): void {
    const errors = new Map(failed.map(({ key, error }) => [key, error]))
    for (const [key, ticket] of this.#tickets) {
      if (pending.has(key) || this.#overlay._updates.has(key)) continue
      const error = errors.get(key)
      if (ticket._applied) ticket._settled._resolve()
      else if (error) ticket._fail(new TidewireError(error.code, { ...error, cause: error.message }))
      else if (this.#changing) continue
      else ticket._fail(new TidewireError('CANCELLED'))
      this.#tickets.delete(key)
    }
  }

  #pendingItem(write: Write): PendingItem {
    let item = this.#items.get(write)
    if (!item) {
      // Not enumerable: applications clone and serialize pending writes.
      const data = this._isOwn(write) ? { ...write } : { ...write, lastError: OTHER_IDENTITY }
      item = Object.defineProperty(data, 'cancel', { value: () => this._cancel(write.key) }) as PendingItem
      this.#items.set(write, Object.freeze(item))
    }
    return item
  }

  #failedItem(write: FailedWrite): FailedItem {
    return {
      ...write,
      retry: (input) => {
        const before =
          write.error.code === 'CONFLICT' && this._isOwn(write) ? this.#conflicts._rebase(write) : undefined
        this._outbox?.retry(write.key, input && copyInput({ ...(write.input as Columns), ...input }), before)
      },
      discard: () => this._outbox?.discard(write.key),
    }
  }
}
