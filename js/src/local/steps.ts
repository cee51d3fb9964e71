import type { Columns, RecordId } from '../definitions/tx.js'
import type { Predicate } from '../match/index.js'
import { timeOf } from '../match/time.js'
import { type DeclaredStep, valuesOf } from '../mutation/declared.js'
import { isTemporary, nameOf, temporary } from '../mutation/keys.js'
import type { AnsweredRecord } from '../mutation/request.js'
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
  /** It repeats the step for another entity of the table. */
  readonly _isSibling?: boolean
  readonly _values: (declared: Columns | undefined) => Columns
}

/** Only such a key is replaced wherever it occurs: a shorter text could mean something else. */
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i

/** A turn for each entity of its table, its own first. */
function perEntity(turn: Turn): Turn[] {
  const { _step: step } = turn
  return [turn, ...(step.also ?? []).map((of) => ({ ...turn, _step: { ...step, of }, _isSibling: true }))]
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
  /** The records that upserts have shown as new, although the database may have had them. */
  readonly _upserted = new Set<string>()
  /** The records that each condition has matched, by the index of its turn and the entity. */
  readonly #matched = new Map<string, RecordId[]>()
  /** The index of the last such turn that has set a column, by the names of record and column. */
  readonly #lastSet = new Map<string, number>()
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
    this.#lastSet.clear()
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
          for (const one of perEntity(turn)) this.#takeMatching(one, step.match, { ...own, ...actor })
          continue
        }
        const row = this.#take(turn)
        if (step.name) note(scope, `step.${step.name}`, row)
      }
    }
  }

  /** Whether a condition has set a column after a turn, whose record then has an older value. */
  _setsAfter(index: number, name: string, column: string): boolean {
    return (this.#lastSet.get(`${name} ${column}`) ?? -1) > index
  }

  /** Applies a turn with a condition. Rows that arrive after the response are left alone. */
  #takeMatching(turn: Turn, where: Predicate, params: Columns): void {
    const { _tx: tx, _step: step, _index: index } = turn
    const name = `${index} ${step.of}`
    if (!this._records) this.#matched.set(name, matching(this.#store._results, tx, step.of, where, params))
    for (const matched of this.#matched.get(name) ?? []) {
      const id = this.#store._keyOf(matched)
      for (const column in step.update) this.#lastSet.set(`${nameOf(step.of, id)} ${column}`, index)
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
    const turns = perEntity(turn)
    const isShown = turns.some(({ _step }) => tx.get(_step.of, id))
    // An upsert does not depend on a pending write that creates its row: it would do that itself.
    const exists = !insert || (step.where && this.#isStored(turn, id))
    if (exists) this._needs.push(nameOf(of, id))
    else if (!isTemporary(id) || id === this._keys[turn._index]) this._creates.push(nameOf(of, id))
    for (const one of turns) this.#apply(one, id, row, isShown)
    return { ...row, ...tx.get(of, id), ...Object.fromEntries(key.map((column, i) => [column, [id].flat()[i]])) }
  }

  /** Changes the record in the turn's entity. `isShown`: some entity of the table has it. */
  #apply(turn: Turn, id: RecordId, row: Columns, isShown: boolean): void {
    const { _tx: tx, _step: step, _values: values } = turn
    const { of } = step
    const name = nameOf(of, id)
    const shown = tx.get(of, id)
    // A row that was shown as new stays so when one result gets it, because others may lag.
    const wasNew = this._upserted.has(name) || this._upserted.has(nameOf(of, this._keys[turn._index] ?? id))
    if (step.delete) tx.delete(of, id)
    else if (step.where && shown) {
      const change = { ...values(step.update), ...this.#sums(turn, id, shown) }
      if (wasNew) tx.insert(of, id, change)
      else tx.update(of, id, change)
    } else if (step.insert && (!step.where || !isShown || wasNew || !turn._isSibling)) {
      if (step.where) this._upserted.add(name)
      tx.insert(of, id, { ...(!shown && values(step.defaults)), ...row, ...this.#sums(turn, id) })
    }
  }

  #isStored(turn: Turn, id: RecordId): boolean {
    return perEntity(turn).some(({ _step }) => this.#store._server(_step.of, id))
  }

  /** Like `findUnique`, in all entities of the table. */
  #find(turn: Turn, where: Columns): RecordId | null | undefined {
    const found = perEntity(turn).map(({ _tx, _step }) => findUnique(this.#store._results, _tx, _step.of, where))
    return found.find((id) => id !== undefined && id !== null) ?? found.find((id) => id === null)
  }

  /** The record that an insert or an upsert writes. Undefined if the page cannot tell. */
  #target(turn: Turn, row: Columns, where: Columns): RecordId | undefined {
    const { _tx: tx, _step: step, _index: index } = turn
    const store = this.#store
    const { of, key } = step
    const given = keyIn(key, row)
    const unique = Object.keys(step.where ?? {})
    if (unique.some((column) => where[column] === undefined)) return undefined
    const byOtherColumns = unique.length > 0 && !keyIn(key, where)
    const hasInstant = Object.values(where).some((value) => timeOf(value)?._hasZone)
    const found = byOtherColumns || hasInstant ? this.#find(turn, where) : undefined
    if (found === null) return undefined
    if (found !== undefined && this.#isStored(turn, found)) {
      // The row has arrived before the response. Writes to the optimistic row now go to this one.
      const own = this._keys[index]
      if (own && own !== found && store._keyOf(own) === own) {
        for (const { _step } of perEntity(turn)) store._name(_step.of, own, found)
      }
      return found
    }
    if (given === undefined && key.length === 1) this._keys[index] ??= temporary()
    if (isTemporary(given)) this._keys[index] ??= given
    // The upsert may meet a row with another key, which later writes must then use.
    const isProposed = byOtherColumns && typeof given === 'string' && UUID.test(given) && !tx.get(of, given)
    if (isProposed) this._keys[index] ??= given
    const id = given ?? store._keyOf(this._keys[index])
    // The write that has made the found row may still be cancelled.
    if (found !== undefined && id !== undefined) this._creates.push(nameOf(of, id))
    return found ?? id
  }

  /** The incremented columns of a row. One that no query shows is left out. */
  #sums({ _step: step, _index: index, _values: values, _isSibling }: Turn, id: RecordId, shown?: Columns): Columns {
    const { sentAt, sums = {} } = this.#write()
    const summed = { _sums: this._sums, _sent: sentAt || this._records ? sums : undefined }
    const server = shown && this.#store._server(step.of, id)
    const sum = (column: string, _amount: unknown) => {
      const _answered = this._records?.[index]?.row?.[column]
      const cell = { _beneath: shown?.[column], _server: server?.[column] }
      const entity = _isSibling ? ` ${step.of}` : ''
      const _name = `${index} ${column}${step.match ? ` ${nameOf(step.of, id)}` : entity}`
      return sumOf({ _name, _amount, _answered, ...cell }, summed)
    }
    const taken = Object.entries(values(step.decrement)).map(([column, amount]) => [column, negated(amount)] as const)
    const all = [...Object.entries(values(step.increment)), ...taken]
    const amounts = all.filter(([column]) => !shown || column in shown)
    return Object.fromEntries(amounts.map(([column, amount]) => [column, sum(column, amount)]))
  }
}
