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
import type { LinkedClient } from '../client/client.js'
import type { Columns } from '../definitions/tx.js'
import { keyed } from '../mutation/declared.js'
import { parseName, renamed, temporaries, withoutKeys } from '../mutation/keys.js'
import { callOnce } from '../mutation/once.js'
import type { Answer } from '../mutation/request.js'
import type { AnyOptions, Writing } from '../mutation/types.js'
import { Deferred, underway } from '../mutation/writing.js'
import { TidewireError } from '../util/error.js'
import { bigintAsText, encodeJSON } from '../util/json.js'
import { attempt } from '../util/observable.js'
import type { Dependencies } from './dependencies.js'
import type { Overlay } from './overlay.js'
import type { Queue } from './queue.js'
import { Recording } from './recording.js'
import { expectKeys } from './response-key.js'
import { Ticket } from './ticket.js'
import type { Update } from './types.js'

/** Runs the optimistic update of a new write, whose input is JSON. */
type Prepare = (name: string, input: unknown, options: AnyOptions, ticket: Ticket) => Update

const ignore = () => {}

/** The part of an input that is JSON. The overlay looks there for keys and for a row's values. */
function jsonOf(input: unknown): unknown {
  const replace = (name: string, value: unknown) => (ArrayBuffer.isView(value) ? null : bigintAsText(name, value))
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
    const ticket = new Ticket(this.#client._context.connection.person)
    // The ticket follows the update, which ends early if another user signs in.
    ticket._accepted._promise.catch(ignore)
    const settled = ticket._settled._promise.catch(ignore)
    const [json, recording] = attempt(() => this.#predictable(input, options)) ?? []
    const shown = options.local ? { ...options, local: recording?._play } : options
    const update = recording && attempt(() => this.#prepare(name, json, shown, ticket))
    if (!update) return underway(name, callOnce(this.#client, name, options, input))
    recording._isOutdated = this.#watchEarlier(update)

    const earlier = [...this.#running].filter(([other]) => overlaps(other, update)).map(([, ended]) => ended)
    const ended = new Deferred<void>()
    this.#running.set(update, ended._promise)
    this.#overlay._refresh(() => this.#queue._addUnqueued(update, ticket))
    let keysOf: (result: unknown) => unknown
    const send = () => {
      this.#overlay._refresh(() => this.#queue._markSent(ticket._key))
      keysOf = expectKeys(this.#client, this.#overlay._store, update)
      return callOnce(this.#client, name, options, this.#withRealKeys(input))
    }
    const sendLater = () => {
      // The rows may have changed during the wait.
      recording._erase()
      update._saw = undefined
      return send()
    }
    const accepted = this.#keysFor(update)?.then(sendLater) ?? send()
    const end = (answer?: Answer) => {
      this.#running.delete(update)
      this.#overlay._refresh(() => this.#queue._endUnqueued(ticket._key, answer))
      ended._resolve()
    }
    // The overlay shows applied writes beneath pending ones. If the responses for one row come out
    // of order, the later write therefore stays pending, or the earlier value would come back.
    const succeed = async (result: unknown) => {
      if (earlier.length) await Promise.all(earlier)
      end({ result: keysOf(result) })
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
   * Returns the input for the overlay, and the recording of `local`. That function gets a copy of
   * the input that keeps values such as dates.
   */
  #predictable(input: unknown, { local, write }: AnyOptions): [json: unknown, Recording] {
    const { _keyOf: keyOf } = this.#overlay._store
    const copy = renamed(input, keyOf)
    const own = write ? keyed(write, copy as Columns) : copy
    return [jsonOf(own), new Recording((tx) => local?.(tx, renamed(own, keyOf)), keyOf)]
  }

  /** Returns a function that tells whether an earlier write to an update's rows has just failed. */
  #watchEarlier(update: Update): () => boolean {
    const { _updates: shown } = this.#overlay
    let pending = [...shown.values()].filter((other) => overlaps(other, update))
    return () => {
      const remaining = new Set(pending.length ? shown.values() : [])
      const ended = pending.filter((other) => !remaining.has(other))
      pending = pending.filter((other) => remaining.has(other))
      return ended.some(({ _question }) => _question === undefined)
    }
  }

  /** Waits for the keys that a write needs. It returns no promise if there are none. */
  #keysFor({ _write: write }: Update): Promise<void> | undefined {
    const isNeeded = (id: string) => write.needs?.some((name) => parseName(name).id === id)
    const needed = temporaries(write.input).filter(isNeeded)
    return needed.length ? this.#named(needed) : undefined
  }

  /** Returns the input for `send`, which has real keys in place of temporary ones. */
  #withRealKeys(input: unknown): unknown {
    const hasKeys = temporaries(jsonOf(input)).length > 0
    return hasKeys ? withoutKeys(renamed(input, this.#overlay._store._keyOf)) : input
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
}

const overlaps = (one: Update, other: Update) => [...one._touched.keys()].some((name) => other._touched.has(name))
