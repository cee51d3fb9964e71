/**
 * Shows the writes whose `send` function is called once, which bypass the outbox.
 *
 * Such a write has an optimistic update like any other, but `send` is called at once, and its
 * outcome goes straight to the caller. Only the update depends on the Tidewire server: after a
 * success, it stays until the live queries include the commit.
 *
 * One kind of write has to wait. If its input has the temporary key of a row that another write is
 * still creating, the endpoint could not find that row, so `send` is called with the real key.
 */
import type { LinkedClient } from '../client.js'
import { TidewireError } from '../error.js'
import { attempt } from '../held/observable.js'
import { queriesOf } from '../query/query.js'
import { encodeJSON } from '../socket/json.js'
import { keyed } from '../write/declared.js'
import { parseName, renamed, temporaries, withoutKeys, withTemporaries } from '../write/keys.js'
import { callOnce } from '../write/once.js'
import type { Answer } from '../write/request.js'
import type { Columns, Tx } from '../write/tx.js'
import type { AnyOptions, Writing } from '../write/types.js'
import { Deferred, underway } from '../write/writing.js'
import { levelsOf } from './conditions.js'
import type { Dependencies } from './dependencies.js'
import type { Overlay } from './overlay.js'
import type { Queue } from './queue.js'
import { Ticket } from './ticket.js'
import type { Update } from './types.js'

/** Runs the optimistic update of a new write, whose input is JSON. */
type Prepare = (name: string, input: unknown, options: AnyOptions, ticket: Ticket) => Update

const ignore = () => {}

/** The part of an input that is JSON. The overlay looks there for keys and for a row's values. */
function jsonOf(input: unknown): unknown {
  const replace = (_: string, value: unknown) => {
    if (typeof value === 'bigint') return String(value)
    return ArrayBuffer.isView(value) ? null : value
  }
  return JSON.parse(encodeJSON(input, replace))
}

/** The running writes that are sent once. */
export class OnceWrites {
  readonly #client: LinkedClient
  readonly #overlay: Overlay
  readonly #queue: Queue
  readonly #dependencies: Dependencies
  readonly #prepare: Prepare
  /** For each update that is shown as pending, a promise that resolves when that has ended. */
  readonly #running = new Map<Update, Promise<void>>()
  /** Each of these ends a write's wait for real keys, if that is decided. */
  readonly #waits = new Set<() => void>()

  constructor(client: LinkedClient, overlay: Overlay, queue: Queue, dependencies: Dependencies, prepare: Prepare) {
    this.#client = client
    this.#overlay = overlay
    this.#queue = queue
    this.#dependencies = dependencies
    this.#prepare = prepare
  }

  _write(name: string, input: unknown, options: AnyOptions): Writing {
    const ticket = new Ticket(this.#client._link._connection._person)
    // The ticket follows the update, which ends early if another user signs in.
    ticket._accepted._promise.catch(ignore)
    const settled = ticket._settled._promise.catch(ignore)
    const update = attempt(() => this.#prepare(name, ...this.#predictable(input, options), ticket))
    if (!update) return underway(name, callOnce(this.#client, name, options, input))

    const earlier = [...this.#running].filter(([other]) => overlaps(other, update)).map(([, ended]) => ended)
    const ended = new Deferred<void>()
    this.#running.set(update, ended._promise)
    this.#overlay._refresh(() => this.#queue._addUnqueued(update, ticket))
    const accepted = this.#deliver(update, ticket._key, input, options)
    const end = (answer?: Answer) => {
      this.#running.delete(update)
      this.#overlay._refresh(() => this.#queue._endUnqueued(ticket._key, answer))
      ended._resolve()
    }
    // The overlay shows applied writes beneath pending ones. If the responses for one row come out
    // of order, the later write therefore stays pending, or the earlier value would come back.
    const succeed = async (result: unknown) => {
      if (earlier.length) await Promise.all(earlier)
      end({ result: this.#naming(update, result) })
    }
    accepted.then(succeed, () => end())
    const included = accepted.then(() => settled)
    return underway(name, accepted, included)
  }

  /** Lets the writes go on whose keys are now known, or will never be. */
  _sync(): void {
    for (const check of this.#waits) check()
  }

  /**
   * Returns the input and the options for the overlay. The `local` function gets a copy of the
   * input that keeps values such as dates, and the same temporary keys in each replay.
   */
  #predictable(input: unknown, options: AnyOptions): [input: unknown, options: AnyOptions] {
    const { _keyOf: keyOf } = this.#overlay._store
    const { local, write } = options
    const copy = renamed(input, keyOf)
    const own = write ? keyed(write, copy as Columns) : copy
    const keys: string[] = []
    const replay = (tx: Tx) => withTemporaries(keys, keyOf, () => local?.(tx, renamed(own, keyOf)))
    return [jsonOf(own), local ? { ...options, local: replay } : options]
  }

  async #deliver({ _write: write }: Update, key: string, input: unknown, options: AnyOptions): Promise<unknown> {
    const needed = temporaries(write.input).filter((id) => write.needs?.some((name) => parseName(name).id === id))
    if (needed.length) await this.#named(needed)
    this.#overlay._refresh(() => this.#queue._markSent(key))
    const hasKeys = temporaries(jsonOf(input)).length > 0
    const sent = hasKeys ? withoutKeys(renamed(input, this.#overlay._store._keyOf)) : input
    return callOnce(this.#client, write.name, options, sent)
  }

  /** Resolves when the rows with these temporary keys have their real ones. */
  #named(keys: readonly string[]): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = () => {
        const open = keys.filter((id) => this.#overlay._store._keyOf(id) === id)
        if (open.length && open.every((id) => this.#dependencies._isPending(id))) return
        this.#waits.delete(check)
        if (!open.length) return resolve()
        const cause = 'the write refers to a new row that was not created, or whose send function returned no key'
        reject(new TidewireError('RECORD_GONE', { cause }))
      }
      this.#waits.add(check)
      check()
    })
  }

  /**
   * Returns the result as the overlay reads it. Its `id` becomes its `key` if the update has
   * created one row whose key column is `id`. That row's own column `key` then does not count.
   */
  #naming({ _write: { creates = [] } }: Update, result: unknown): unknown {
    const { id }: Columns = Object(result)
    const rows = creates.map(parseName)
    const isOneRow = new Set(rows.map((row) => String(row.id))).size === 1
    if (!isOneRow || !['string', 'number', 'bigint'].includes(typeof id)) return result
    const level = queriesOf(this.#client)
      .flatMap(({ _shape, _declared }) => _shape ?? _declared ?? [])
      .flatMap(levelsOf)
      .find(({ of }) => of === rows[0]?.of)
    if (level?.key.join() !== 'id') return result
    // Drivers return a 64-bit integer as a bigint or as text, and rows have it as a number.
    const type = level.order?.columns.find((column) => column.name === 'id')?.type
    const isInteger = typeof id !== 'string' || type === 'int'
    return { key: isInteger && Number.isSafeInteger(Number(id)) ? Number(id) : String(id) }
  }
}

const overlaps = (one: Update, other: Update) => [...one._touched.keys()].some((name) => other._touched.has(name))
