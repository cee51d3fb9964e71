import type { Columns } from '../definitions/tx.js'
import { pick } from '../mutation/conflict.js'
import { reverse } from '../mutation/declared.js'
import { orm } from '../mutation/orm-hooks.js'
import type { AnyOptions } from '../mutation/types.js'
import type { Queue } from './queue.js'
import { equal } from './record-set.js'
import type { Store, Touch } from './store.js'
import type { Ticket } from './ticket.js'
import type { Update } from './types.js'

const MAX_ENTRIES = 100

interface Entry {
  readonly _ticket: Ticket
  readonly _update: Update
  /** What the write was first predicted to change. */
  readonly _predicted: ReadonlyMap<string, Touch>
  readonly _inverse: () => readonly [mutation: string, input: unknown] | undefined
}

/** The writes made in this tab that can be undone, newest last. */
export class UndoStack {
  readonly #store: Store
  readonly #queue: Queue
  #entries: Entry[] = []

  constructor(store: Store, queue: Queue) {
    this.#store = store
    this.#queue = queue
  }

  /** Records a write before its update is shown. */
  _push(options: AnyOptions, update: Update, ticket: Ticket): void {
    const { undo, write, steps } = options
    if (!undo && (!(write ?? steps) || 'undo' in options)) return
    const { name, input } = update._write
    const [touch] = update._touched.values()
    const before = touch?._before ?? (touch && this.#store._get(touch.of, touch.id)) ?? {}
    // Writing the old values back would repeat an increment.
    const reversed = write && !steps ? reverse(write, input as Columns, before) : undefined
    const entry: Entry = {
      _ticket: ticket,
      _update: update,
      _predicted: update._touched,
      _inverse: () => (undo ? undo(input, orm._columns?.(touch?.of, before) ?? before) : reversed && [name, reversed]),
    }
    if (this.#entries.push(entry) > MAX_ENTRIES) this.#entries.shift()
    const drop = () => {
      this.#entries = this.#entries.filter((other) => other !== entry)
    }
    // Reverting a merged write would also revert the other user's edit.
    ticket._accepted._promise.then(() => (update._write.merges || !(undo || reversed)) && drop(), drop)
  }

  /** Withdraws the newest write, or passes its inverse to `write`. */
  async _undo(write: (mutation: string, input: unknown) => void): Promise<boolean> {
    const entry = this.#entries.pop()
    if (!entry) return false
    if (await this.#queue._withdraw(entry._ticket._currentKey)) return true
    const inverse = this.#unchanged(entry) && entry._inverse()
    if (inverse) write(...inverse)
    return !!inverse
  }

  _clear(): void {
    this.#entries = []
  }

  /** Whether nobody else has changed the write's columns since. */
  #unchanged({ _update, _predicted }: Entry): boolean {
    return [..._update._touched].every(([name, { of, id, row, _columns = [] }]) => {
      const current = this.#store._get(of, this.#store._keyOf(id))
      const columns = [..._columns]
      // An earlier undo may show 1.5 where the database stored 1.50.
      return (
        !current ||
        [row, _predicted.get(name)?.row].some((own) => own && equal(pick(current, columns), pick(own, columns)))
      )
    })
  }
}
