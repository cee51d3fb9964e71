import type { Predicate } from '../match/index.js'
import { type DeclaredStep, valuesOf } from '../write/declared.js'
import { isTemporary, nameOf, temporary } from '../write/keys.js'
import type { AnsweredRecord } from '../write/request.js'
import type { Columns, RecordId } from '../write/tx.js'
import { matching } from './matching.js'
import type { Store, StoreTx } from './store.js'
import { negated, sumOf } from './sums.js'
import { findUnique } from './unique.js'
import type { Write } from './write.js'

/** One step, or one item of it. */
interface Turn {
  readonly _tx: StoreTx
  readonly _step: DeclaredStep
  /** Its position among all of the write, which is also that of its record in the response. */
  readonly _index: number
  readonly _values: (declared: Columns | undefined) => Columns
}

/** The primary key in a row. Undefined if only the server knows a part of it. */
function keyIn(key: readonly string[], row: Columns): RecordId | undefined {
  const values = key.map((column) => row[column] ?? undefined)
  return values.includes(undefined) ? undefined : ((key.length > 1 ? values : values[0]) as RecordId)
}

/** The parameters that defaults have added to an input or an item. */
function added(prefix: string, sent: unknown, filled: unknown): string[] {
  if (sent === filled) return []
  const given = Object.keys(sent ?? {})
  return Object.keys(filled ?? {}).flatMap((name) => (given.includes(name) ? [] : prefix + name))
}

/** An upsert applies a default only when it inserts. */
function withoutUpdatesFrom(defaulted: readonly unknown[], step: DeclaredStep): DeclaredStep {
  if (!defaulted.length || !step.update) return step
  return { ...step, update: Object.fromEntries(Object.entries(step.update).filter(([, v]) => !defaulted.includes(v))) }
}

/** The optimistic update of one write with an upsert, an increment or steps. */
export class Steps {
  /** The temporary keys of its new rows, by the index of their records in the response. */
  readonly _keys: Record<number, string>
  /** See `sums.ts`. */
  _sums: Record<string, unknown> = {}
  /** The records of the response, once it has come. */
  _records: readonly AnsweredRecord[] | undefined
  /** The names of the records that the last run needed and created, whether shown or not. */
  _needs: string[] = []
  _creates: string[] = []
  /** The records that each condition has matched, by the index of its turn. */
  readonly #matched: RecordId[][] = []
  readonly #store: Store
  readonly #write: () => Omit<Write, 'key'>

  /** `write` returns the write as the outbox has it now. */
  constructor(store: Store, write: () => Omit<Write, 'key'>) {
    this.#store = store
    this.#write = write
    this._keys = { ...write().keys }
  }

  /** `sent` is the input without its defaults. */
  _run(steps: readonly DeclaredStep[], tx: StoreTx, input: Columns, user: string | undefined, sent = input): void {
    this._needs = []
    this._creates = []
    const scope: Record<string, unknown> = { ...input }
    const note = (into: typeof scope, prefix: string, row: unknown) => {
      for (const [name, value] of Object.entries(row ?? {})) into[`${prefix}.${name}`] = value
    }
    let index = 0
    for (const step of steps) {
      const shape = this.#store._shapeOf(step.of)
      const itemsOf = (from: Columns) => (step.each ? ((from[step.each] ?? []) as readonly unknown[]) : [from.item])
      for (const [i, item] of itemsOf(input).entries()) {
        const own = { ...scope, item }
        if (typeof item === 'object') note(own, 'item', item)
        const _values: Turn['_values'] = (declared) => valuesOf(declared, tx, own, shape, user)
        const defaulted = [...added('$', sent, input), ...added('$item.', itemsOf(sent)[i] ?? item, item)]
        const turn = { _tx: tx, _step: withoutUpdatesFrom(defaulted, step), _index: index, _values }
        index++
        if (step.match) {
          // A query's parameters have the claims, but its inputs are not those of the write.
          const claims = Object.entries(shape?.params ?? {}).filter(([name]) => name.startsWith('actor.'))
          const actor = { ...Object.fromEntries(claims), ..._values({ 'actor.id': '$actor.id' }) }
          this.#takeMatching(turn, step.match, { ...own, ...actor })
          continue
        }
        const row = this.#take(turn)
        if (step.name) note(scope, `step.${step.name}`, row)
      }
    }
  }

  /** Applies a turn with a condition. Rows that arrive after the response are left alone. */
  #takeMatching(turn: Turn, where: Predicate, params: Columns): void {
    const { _tx: tx, _step: step, _index: index } = turn
    if (!this._records) this.#matched[index] = matching(this.#store._results, tx, step.of, where, params)
    for (const matched of this.#matched[index] ?? []) {
      const id = this.#store._keyOf(matched)
      if (step.delete) tx.delete(step.of, id)
      else tx.update(step.of, id, (shown) => ({ ...turn._values(step.update), ...this.#sums(turn, id, shown) }))
    }
  }

  /** Applies a turn, and returns what is known of its row. */
  #take(turn: Turn): Columns {
    const { _tx: tx, _step: step, _values: values } = turn
    const { of, key, insert } = step
    const where = values(step.where)
    const row = insert ? values(insert) : where
    const id = insert ? this.#target(turn, row, where) : keyIn(key, where)
    if (id === undefined) return row
    const shown = tx.get(of, id)
    // An upsert does not depend on a pending write that creates its row: it would do that itself.
    const exists = !insert || (step.where && this.#store._server(of, id))
    if (exists) this._needs.push(nameOf(of, id))
    else if (!isTemporary(id) || id === this._keys[turn._index]) this._creates.push(nameOf(of, id))
    if (step.delete) tx.delete(of, id)
    else if (step.where && shown) tx.update(of, id, { ...values(step.update), ...this.#sums(turn, id, shown) })
    else if (insert) tx.insert(of, id, { ...(!shown && values(step.defaults)), ...row, ...this.#sums(turn, id) })
    return { ...row, ...tx.get(of, id), ...Object.fromEntries(key.map((column, i) => [column, [id].flat()[i]])) }
  }

  /** The record that an insert or an upsert writes. Undefined if the page cannot tell. */
  #target({ _tx: tx, _step: step, _index: index }: Turn, row: Columns, where: Columns): RecordId | undefined {
    const store = this.#store
    const { of, key } = step
    const given = keyIn(key, row)
    const unique = Object.keys(step.where ?? {})
    if (unique.some((column) => where[column] === undefined)) return undefined
    const found = unique.length && !keyIn(key, where) ? findUnique(store._results, tx, of, where) : undefined
    if (found === null) return undefined
    if (found !== undefined && store._server(of, found)) {
      // The row has arrived before the response. Writes to the optimistic row now go to this one.
      const own = this._keys[index]
      if (own && store._keyOf(own) === own) store._name(of, own, found)
      return found
    }
    if (given === undefined && key.length === 1) this._keys[index] ??= temporary()
    if (isTemporary(given)) this._keys[index] ??= given
    const id = given ?? store._keyOf(this._keys[index])
    // The write that has made the found row may still be cancelled.
    if (found !== undefined && id !== undefined) this._creates.push(nameOf(of, id))
    return found ?? id
  }

  /** The incremented columns of a row. One that no query shows is left out. */
  #sums({ _step: step, _index: index, _values: values }: Turn, id: RecordId, shown?: Columns): Columns {
    const { sentAt, sums = {} } = this.#write()
    const summed = { _sums: this._sums, _sent: sentAt || this._records ? sums : undefined }
    const server = shown && this.#store._server(step.of, id)
    const sum = (column: string, _amount: unknown) => {
      const _answered = this._records?.[index]?.row?.[column]
      const cell = { _beneath: shown?.[column], _server: server?.[column] }
      const _name = `${index} ${column}${step.match ? ` ${nameOf(step.of, id)}` : ''}`
      return sumOf({ _name, _amount, _answered, ...cell }, summed)
    }
    const taken = Object.entries(values(step.decrement)).map(([column, amount]) => [column, negated(amount)] as const)
    const all = [...Object.entries(values(step.increment)), ...taken]
    const amounts = all.filter(([column]) => !shown || column in shown)
    return Object.fromEntries(amounts.map(([column, amount]) => [column, sum(column, amount)]))
  }
}
