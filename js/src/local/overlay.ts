import type { LinkedClient } from '../client/client.js'
import type { Columns, RecordRef, Tx } from '../definitions/tx.js'
import { withBigints } from '../mutation/bigints.js'
import { pick, withConflicts } from '../mutation/conflict.js'
import { predict } from '../mutation/declared.js'
import { normalize } from '../mutation/input.js'
import { nameOf, renamed } from '../mutation/keys.js'
import { orm } from '../mutation/orm-hooks.js'
import { createReach, type Reach } from '../mutation/reach.js'
import type { Answer, AnsweredRecord } from '../mutation/request.js'
import { TEMPORARY } from '../mutation/temporary.js'
import type { AnyOptions } from '../mutation/types.js'
import { queriesOf } from '../query/shared-query.js'
import { createTimer } from '../util/timer.js'
import type { Unnamed } from './arrivals.js'
import type { Definitions } from './definitions.js'
import { localOf } from './local-query.js'
import { lookalikesOf, unnamedRecords } from './lookalikes.js'
import { inserts, isStuck, Lookups } from './lookups.js'
import { named } from './named.js'
import { NewRows } from './new-rows.js'
import { withSiblings } from './siblings.js'
import { Steps } from './steps.js'
import { Store, type StoreTx, type Touch } from './store.js'
import type { Period } from './stored-list.js'
import type { Update } from './types.js'
import type { Write } from './write.js'

// Above this many updates, changes from the server are replayed at most once per interval.
const THROTTLE_ABOVE = 50
const THROTTLE_MS = 50

/** A record, and the key that it had before the server named it. */
interface Renamed extends RecordRef {
  readonly _temporary: string
}

/** The optimistic updates of a client, each shown until the live queries have its write. */
export class Overlay {
  readonly _store: Store
  readonly _lookups: Lookups
  /** By write key, in the order of the writes. */
  readonly _updates = new Map<string, Update>()
  /** The value of `unaware` of each restored result. */
  readonly _unaware = new Map<string, Period>()
  /** The value of `$actor.id`. */
  _user: string | undefined
  readonly #client: LinkedClient
  readonly #definitions: Definitions
  readonly #marksPending: boolean
  readonly #newRows: NewRows
  readonly #reach: Reach
  readonly #throttle = createTimer()
  /** The updates of pending writes, by the names of the records that they touch. */
  readonly #byRecord = new Map<string, Update[]>()
  #skipped = false
  /** The barrier after which resubscribed queries have the writes that they missed. */
  #catchUp: number | undefined

  constructor(client: LinkedClient, definitions: Definitions, marksPending: boolean) {
    this.#client = client
    this.#definitions = definitions
    // In a busy table, waits end all the time. Their replays are throttled like those of patches.
    const replay = () => client._hub.batch(() => {})
    this._store = new Store((call) => queriesOf(client).map(localOf).forEach(call), replay)
    this._lookups = new Lookups(client._context.connection, this._updates, replay)
    this._store._arrivals._lookups = this._lookups
    this.#marksPending = marksPending
    this.#newRows = new NewRows(this._store)
    this.#reach = createReach(client, () => this._refresh())
  }

  /** Runs `change`, replays without throttling, then notifies listeners. */
  _refresh(change = () => {}): void {
    this.#throttle._clear()
    this.#client._hub.batch(change)
  }

  /** Makes the update of a write, without showing it. */
  _predict(write: Update['_write'], _options?: AnyOptions): Update {
    const _marks = this.#marksPending
    const update: Update = { _write: write, _options, _at: write.at, _touched: new Map(), _marks, _run() {} }
    this.#define(update)
    return update
  }

  /** Makes an update run the present definition of its write. */
  #define(update: Update): void {
    const { _write: made, _options: given } = update
    const { input, options } = given ? { input: made.input, options: given } : this.#definitions._shown(made)
    const { local, _extends } = options
    const declared = withConflicts(this.#client, made.name, options)
    const { write, steps } = local && !_extends ? {} : declared
    // A function may already update the table's other entities, and an amount must count once.
    const own = local ? steps?.map((step) => ({ ...step, also: [] })) : steps
    const writes = write ? [write, ...(local ? [] : (write.also ?? [])).map((of) => ({ ...write, of }))] : []
    const store = this._store
    update._steps = steps && (update._steps ?? new Steps(store, () => update._write))
    update._run = (storeTx) => {
      const tx = withBigints(storeTx)
      const rules = options.send ? undefined : options.input
      const sent = normalize(rules, renamed(input, store._keyOf) as Columns, { defaults: false })
      const current = normalize(rules, sent, { defaults: true })
      if (own) update._steps?._run(own, tx as StoreTx, current, this._user, sent)
      else for (const one of writes) predict(one, tx, current, store._shapeOf(one.of), this._user)
      local?.(orm._tx?.(tx) ?? tx, current)
      // The server may have rewritten the predicted values.
      for (const { of, id } of update._named ?? []) {
        const row = store._server(of, id)
        if (row) tx.update(of, id, row)
      }
    }
  }

  /** A write with what this tab knows now, for tabs that first see it once it is sent. */
  _beforeSending(write: Write): Write {
    const update = this._updates.get(write.key)
    const sums = update?._steps?._sums
    const isFindable =
      this.#client._context.connection.supportsLookup && write.creates?.some((name) => name.includes(TEMPORARY))
    return {
      ...write,
      ...(isFindable && { findable: true }),
      ...(sums && { sums: { ...write.sums, ...sums } }),
      ...(update && { lookalikes: lookalikesOf(this._store, update, this._store._written()) }),
    }
  }

  /** Adds an update that has been run. Later writes see it at once, queries after a replay. */
  _append(key: string, update: Update): void {
    this._updates.set(key, update)
    this._store._append(update)
    this.#index(update)
  }

  /** Shows exactly these pending writes, after those that have been applied. */
  _sync(pending: readonly Write[], redefined = false): void {
    const previous = this.#inOrder(pending) ? this._updates : new Map(this._updates)
    if (previous !== this._updates) {
      for (const [key, { _question }] of previous) if (_question === undefined) this._updates.delete(key)
    }
    for (const write of pending) {
      const update = previous.get(write.key) ?? this._predict(write)
      if (!previous.has(write.key) && this._lookups._rowsAt >= (write.sentAt ?? Infinity)) {
        this._lookups._doubt()
        update._shownAfter = this._lookups._next
      }
      const merged = update._write.merges !== write.merges || update._write.upgraded !== write.upgraded
      update._write = write
      if (redefined || merged) this.#define(update)
      this._updates.set(write.key, update)
    }
    if (previous !== this._updates && [...previous.keys()].some((key) => !this._updates.has(key))) this.#recount()
  }

  /** After a write was rejected or cancelled, unsent increments no longer count on top of it. */
  #recount(): void {
    for (const update of this._updates.values()) {
      if (!update._steps || update._write.sentAt) continue
      update._steps._sums = {}
      update._saw = undefined
    }
  }

  /** Whether the updates are those of applied writes, followed by those of exactly these writes. */
  #inOrder(pending: readonly Write[]): boolean {
    let count = 0
    for (const [key, { _question }] of this._updates) {
      if (_question === undefined ? key !== pending[count++]?.key : count > 0) return false
    }
    return count === pending.length
  }

  /** The updates of pending writes to a record, oldest first. */
  _pendingOn(name: string): readonly Update[] {
    return this.#byRecord.get(name) ?? []
  }

  /** A write was applied: shows the records of its response until the queries have them. */
  _applied(write: Write, answer: Answer): void {
    const store = this._store
    const update = this._updates.get(write.key) ?? this._predict(write)
    this._updates.set(write.key, update)
    // Predicted times should not move with each response.
    const ahead = (answer.now ?? Number.NaN) - Date.now()
    if (Math.abs(ahead - store._ahead) > 100) store._ahead = ahead
    const { options } = this.#definitions._resolve(write)
    const created = this.#recordsOf(write, answer)
    this.#name(created)
    // The response of an existing endpoint may come long after its row, which others can change.
    if (update._options) update._named = created

    const { records = [] } = answer
    const { _touched: predicted, _run: run } = update
    const known = records.filter(({ id }) => id !== null)
    const entities = new Set(known.flatMap(({ of }) => withSiblings(options, of)))
    const answered = new Set(known.flatMap(({ of, id }) => withSiblings(options, of).map((one) => nameOf(one, id))))
    // In a long backlog, the update may end before a replay has run it with the real keys.
    for (const name of answered) store._own(name)
    const { steps = [] } = update._steps ? options : {}
    const isSum = (of: string, column: string) =>
      steps.some((step) => step.of === of && (step.increment?.[column] ?? step.decrement?.[column]))
    if (update._steps) update._steps._records = records
    update._run = (tx) => {
      run(tx)
      // The database may spell a key differently: 7.50 for 7.5.
      for (const [name, { of, id, _columns }] of predicted) {
        if (!_columns && entities.has(of) && !answered.has(name)) tx.delete(of, id)
      }
      for (const [index, record] of records.entries()) {
        if (record.id === null) continue
        const name = nameOf(record.of, record.id)
        const stays = (column: string) => isSum(record.of, column) || update._steps?._setsAfter(index, name, column)
        this.#adopt(tx, record, predicted.get(name), stays)
      }
    }
    update._marks = false
    update._question = this.#reach._ask()
  }

  /**
   * Replays all updates over the server's rows. It first calls `settled` for each update that has
   * ended, and then `retired` if there were any.
   */
  _replay(settled: (key: string, update: Update) => void, retired: () => void): void {
    this.#skipped = this.#throttle._on && this._store._stands()
    if (this.#skipped) return
    if (this._updates.size > THROTTLE_ABOVE) this.#throttle._set(THROTTLE_MS, () => this.#skipped && this._refresh())
    const { size } = this._updates
    this.#retire(settled)
    if (this._updates.size < size) retired()
    const updates = [...this._updates.values()]
    const pending = updates.filter(({ _question }) => _question === undefined)
    this.#nameFound(pending)
    // An existing endpoint may return no key, so the rows of `once` are still told by their values.
    const inserting = updates.filter(({ _question, _options }) => _question === undefined || _options)
    this._store._replay([...this.#newRows._neededBy(updates), ...updates], () =>
      inserting.filter((update) => inserts(update)).flatMap((update) => this.#unnamed(update)),
    )
    this._lookups._plan()
    this.#byRecord.clear()
    for (const update of pending) this.#index(update)
  }

  /**
   * The names of the rows that are, or may be, those of inserts in the outbox. The device must not
   * store them, because the next page would show them beside their optimistic rows.
   */
  _twins(): string[] {
    const isFindable = [...this._updates.values()].some(({ _write }) => _write.findable)
    if (!isFindable && !this.#client._context.connection.supportsLookup) return []
    const names = this._store._arrivals._candidates()
    for (const { _write, _found, _question, _touched } of this._updates.values()) {
      if (!_found || _question !== undefined) continue
      for (const { of, id } of this.#recordsOf(_write, _found)) names.push(nameOf(of, id))
      // The key of a child may contain that of its new parent.
      for (const [name, { row, _written }] of _touched) if (row && !_written) names.push(name)
    }
    return names
  }

  /** When the last write was sent whose rows this page keeps out of the results that it stores. */
  _awareUntil(): number {
    return Math.max(
      0,
      ...[...this._updates.values()].map(({ _write, _shownAfter }) => (!_shownAfter && _write.sentAt) || 0),
    )
  }

  _clear(): void {
    this._updates.clear()
    this.#newRows._clear()
    this._store._clear()
  }

  /** The records to which an answer gives their keys, in all entities of their tables. */
  #recordsOf(write: Update['_write'], answer: Answer): Renamed[] {
    const { options } = this.#definitions._resolve(write)
    return [...named(write, answer)].flatMap(([_temporary, { of, id }]) =>
      withSiblings(options, of).map((of) => ({ of, id, _temporary })),
    )
  }

  #name(records: readonly Renamed[]): void {
    for (const { of, id, _temporary } of records) this._store._name(of, _temporary, id)
    if (records.length) for (const query of queriesOf(this.#client)) query._unblock()
  }

  /**
   * Gives the records of found writes their keys once a result has one of the rows. An earlier edit
   * by the real key would take predicted values for the server's, and could lose a false conflict.
   */
  #nameFound(pending: readonly Update[]): void {
    for (const update of pending) {
      const { _write: write, _found: found } = update
      if (!found || update._named) continue
      const records = this.#recordsOf(write, found)
      const children = (found.records ?? []).filter(
        ({ id }) => Array.isArray(id) && records.some((parent) => id.includes(parent.id)),
      )
      if (records.length && ![...records, ...children].some(({ of, id }) => this._store._server(of, id))) continue
      update._named = records
      this.#name(records)
      for (const { of, id } of records) this._store._own(nameOf(of, id))
    }
  }

  /** The records of a pending write whose rows the page cannot tell from others yet. */
  #unnamed(update: Update): Unnamed[] {
    const lookups = this._lookups
    const { sentAt = Infinity } = update._write
    if (update._found && !update._named) return []
    if (!this.#client._context.connection.connected) update._shownAfter = 0
    const _isExact = lookups._covers(update)
    // A result that was stored after the write was sent may have its row. The first lookup tells,
    // and until then values do, unless the tab that stored it has left equal rows out.
    for (const [after, until] of this._unaware.values()) {
      if (!_isExact || sentAt > until) continue
      lookups._awaits(1)
      if (sentAt > after) lookups._due ||= 1
    }
    const _isWithheld = _isExact && lookups._awaits(update._shownAfter)
    return unnamedRecords(update).map((record) => ({ ...record, _isExact, _isWithheld, _isStuck: isStuck(update) }))
  }

  #index(update: Update): void {
    for (const name of update._touched.keys()) {
      const updates = this.#byRecord.get(name)
      if (updates) updates.push(update)
      else this.#byRecord.set(name, [update])
    }
  }

  /**
   * A query's row takes precedence over a response's, except in the predicted columns. Incremented
   * ones have the response's value already, unless the query's is newer. They stay as they are,
   * like those that a later step has set.
   */
  #adopt(
    tx: Tx,
    { of, id, row }: AnsweredRecord,
    predicted: Touch | undefined,
    stays: (column: string) => unknown,
  ): void {
    if (row === undefined) return
    if (row === null) tx.delete(of, id)
    else if (!this._store._server(of, id)) tx.insert(of, id, row)
    else if (predicted) {
      const columns = [...(predicted._columns ?? Object.keys(row))].filter((column) => !stays(column))
      tx.update(of, id, pick(row, columns))
    }
  }

  #retire(settled: (key: string, update: Update) => void): void {
    const lookups = this._lookups
    let waiting = false
    const hidesRows = lookups._hasOpen() && this._store._arrivals._candidates().length > 0
    for (const [key, update] of this._updates) {
      if (update._question === undefined) continue
      const isReached = this.#reach._has(update._question)
      if (isReached) update._endsAfter ??= lookups._next
      // A row that a write has made without naming it may be hidden because of a later insert.
      if (isReached && !(hidesRows && lookups._awaits(update._endsAfter))) {
        this._store._over(update)
        this.#newRows._add(update)
        this._updates.delete(key)
        settled(key, update)
      } else waiting = true
    }
    if (this._store._keeps()) {
      this.#catchUp ??= this.#reach._ask()
      if (!this.#reach._has(this.#catchUp)) return
      this._store._keeps(true)
    }
    this.#catchUp = undefined
    if (!waiting) this.#reach._stop()
  }
}
