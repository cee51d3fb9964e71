import type { Predicate } from '../match/index.js'
import type { Shape } from '../protocol/frames.js'
import { temporary } from './keys.js'
import type { Columns, RecordId, Tx } from '../definitions/tx.js'

/**
 * What a mutation that the server declares does to one record. A value `$name` is that of the
 * input, `$actor.name` an attribute of the user, `$now` the time of the write (`$now.date` and the
 * like in other forms), and `$$` begins a text with `$`. The same holds inside arrays and objects.
 * `tidewire types` writes it.
 */
export interface DeclaredWrite {
  readonly of: string
  /** The other entities of the same table, whose queries show the write too. */
  readonly also?: readonly string[]
  /** The columns of the primary key, which are also those of the input. */
  readonly key: readonly string[]
  readonly insert?: Columns
  /** What a new record has in columns that get no value. */
  readonly defaults?: Columns
  readonly update?: Columns
  readonly delete?: true
}

/**
 * One write of a mutation with `upsert`, `increment` or `steps`. Its values may also be `$item`,
 * `$item.name` and `$step.NAME.column`. An upsert has both `insert` and `where`. `tidewire types`
 * writes it.
 */
export interface DeclaredStep extends DeclaredWrite {
  readonly name?: string
  /** The input with the list for whose items it is repeated. */
  readonly each?: string
  /** The values of the primary key, or of an upsert's unique key, that find an existing record. */
  readonly where?: Columns
  readonly increment?: Columns
  readonly decrement?: Columns
  /** The condition that finds the records, in place of `where`. */
  readonly match?: Predicate
}

/** Resolves declared values, except those that the input omits or only the database knows. */
export function valuesOf(declared: Columns | undefined, tx: Tx, input: Columns, shape: Shape | undefined, user: string | undefined): Columns {
  const valueOf = (value: unknown): unknown => {
    if (value && typeof value === 'object') {
      const parts = Object.entries(value).map(([name, part]) => [name, leafOf(part)] as const)
      const values = parts.map(([, part]) => part)
      if (values.includes(undefined)) return undefined
      return Array.isArray(value) ? values : Object.fromEntries(parts)
    }
    if (typeof value !== 'string' || !value.startsWith('$')) return value
    if (value.startsWith('$$')) return value.slice(1)
    const [now, form] = value.split('.')
    if (now === '$now') return timeOf(form, tx.now)
    // An anonymous user has no id.
    if (value === '$actor.id') return user === '' ? null : user
    return ((now === '$actor' ? shape?.params : input) ?? {})[value.slice(1)]
  }
  // Inside a JSON value, an input that is left out is null.
  const leafOf = (leaf: unknown) => {
    const value = valueOf(leaf)
    return value === undefined && /^\$(item\.)?\w+$/.test(String(leaf)) ? null : value
  }
  return Object.fromEntries(Object.entries(declared ?? {}).map(([column, value]) => [column, valueOf(value)]).filter(([, value]) => value !== undefined))
}

/**
 * Predicts a declared write of a user, if it is known who that is. `shape` is that of any list of
 * the entity.
 */
export function predict({ of, key, insert, defaults, update }: DeclaredWrite, tx: Tx, input: Columns, shape: Shape | undefined, user: string | undefined): void {
  const given = (columns: Columns | undefined) => valuesOf(columns, tx, input, shape, user)
  const row = given(insert ?? update)
  const ids = key.map((column) => row[column] ?? input[column])
  const id = (ids.length > 1 ? ids : ids[0]) as RecordId
  if (insert) tx.insert(of, id, { ...(!tx.get(of, id) && given(defaults)), ...row })
  else if (update) tx.update(of, id, row)
  else tx.delete(of, id)
}

// A value that the client gives, and its name.
const GIVEN = /^\$(?!now$)(\w+)$/

const inputName = (value: unknown) => (typeof value === 'string' ? GIVEN.exec(value)?.[1] : undefined)

/** Whether a declared value, or a part of it, comes from the input. */
export const isSupplied = (value: unknown): boolean =>
  value && typeof value === 'object' ? Object.values(value).some(isSupplied) : !!inputName(value)

// What the server sets anew with each write.
const SET = /^\$(now$|\w+\.)/

/** The input with which the same mutation takes an update back. Undefined if it cannot. */
export function reverse({ key, update = {} }: DeclaredWrite, input: Columns, before: Columns): Columns | undefined {
  const isSet = (value: unknown) => typeof value === 'string' && SET.test(value)
  const given = Object.entries(before).filter(([column]) => !isSet(update[column]))
  const back = given.map(([column, value]) => [value !== undefined && inputName(update[column]), value] as const)
  return back.length && back.every(([name]) => name) ? Object.fromEntries([...key.map((column) => [column, input[column]] as const), ...back]) : undefined
}

/** The input of a write, with a key for a record that gets its own from the database. */
export function keyed({ key: [column = '', ...more], insert }: DeclaredWrite, input: Columns): Columns {
  const { [column]: value = `$${column}` } = insert ?? {}
  const name = String(value).startsWith('$new.') ? column : inputName(value)
  return !insert || more.length || !name || input[name] !== undefined ? input : { ...input, [name]: temporary() }
}

/** A time in one of the forms that the server has for columns. */
function timeOf(form: string | undefined, now: string): string | number {
  if (form === 'ms') return Date.parse(now)
  if (form === 's') return Math.floor(Date.parse(now) / 1000)
  if (form === 'sql') return now.slice(0, 19).replace('T', ' ')
  return form === 'date' ? now.slice(0, 10) : form === 'local' ? now.slice(0, -1) : now
}
