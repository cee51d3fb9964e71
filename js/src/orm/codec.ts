/** Translates one kind of row or input between the server's spelling and the page's. */

import { isObject } from '../query/spelling.js'
import { pageWide } from '../util/page.js'
import { toDate, toText } from './dates.js'

/**
 * The members that a page sees otherwise than the server, by the server's names. Each has the
 * page's name, followed by `date` for an instant or by the members of a nested row.
 */
export interface Names {
  readonly [server: string]: readonly [page: string, inner?: Names | 'date']
}

type Side = 'server' | 'page'

interface Member extends Record<Side, string> {
  readonly inner: Codec | 'date' | undefined
}

/** For each row that a page shows, the row with the server's names. */
export const origins = /* @__PURE__ */ pageWide('origins', () => new WeakMap<object, object>())

/** Returns the value that a map has for a key, after making it if there is none. */
export function cached<Key extends object, Value>(map: WeakMap<Key, Value>, key: Key, make: () => Value): Value {
  if (!map.has(key)) map.set(key, make())
  return map.get(key) as Value
}

function mapDeep(value: unknown, convert: (item: unknown) => unknown): unknown {
  return Array.isArray(value) ? value.map((item) => mapDeep(item, convert)) : convert(value)
}

/**
 * A member that the table does not list passes unchanged, so no JSON value is entered, and
 * translating a value twice does no harm.
 */
export class Codec {
  /** The members by the name that they have before they are translated for a side. */
  readonly #members = { page: new Map<string, Member>(), server: new Map<string, Member>() }
  readonly #shown = new WeakMap<object, unknown>()

  constructor(names: Names = {}) {
    for (const [server, [page, inner]] of Object.entries(names)) {
      const member = { server, page, inner: typeof inner === 'object' ? new Codec(inner) : inner }
      this.#members.page.set(server, member)
      this.#members.server.set(page, member)
    }
  }

  /** Translates an object, or a list of them, for a side. */
  to<T>(side: Side, value: T): T {
    return mapDeep(value, (item) => this.#rename(side, item, (inner, nested) => inner.to(side, nested))) as T
  }

  /** Translates the server's rows, and returns the same frozen object for the same one. */
  shown<T>(value: T): T {
    if (!value || typeof value !== 'object') return value
    return cached(this.#shown, value, () => {
      const shown = Array.isArray(value)
        ? value.map((item) => this.shown(item))
        : this.#rename('page', value, (inner, nested) => inner.shown(nested))
      if (shown === value) return value
      origins.set(shown as object, value)
      return Object.freeze(shown)
    }) as T
  }

  /** Translates a name, or a path such as `owner.firstName` or `lines.2.unitPrice`. */
  path(side: Side, path: string): string {
    const [head = '', ...rest] = path.split('.')
    const member = this.#members[side].get(head)
    const inner = /^\d+$/.test(head) ? this : member?.inner
    const tail = rest.length && inner instanceof Codec ? [inner.path(side, rest.join('.'))] : rest
    return [member?.[side] ?? head, ...tail].join('.')
  }

  /** Whether a member is an instant. It takes the server's name. */
  isDate(name: string): boolean {
    return this.#members.page.get(name)?.inner === 'date'
  }

  /** Translates the input `filter` for the server. Whatever is invalid stays, to be reported. */
  filter(filter: unknown): unknown {
    return mapEntries(filter, (name, test) => {
      if (name === 'and' || name === 'or') return [name, mapDeep(test, (branch) => this.filter(branch))]
      const { server = name, inner } = this.#members.server.get(name) ?? {}
      if (!inner) return [server, test]
      if (test instanceof Date) return [server, toText(test)]
      const operandOf = (operand: unknown) => (inner === 'date' ? mapDeep(operand, toText) : inner.filter(operand))
      return [server, mapEntries(test, (operator, operand) => [operator, operandOf(operand)])]
    })
  }

  /** Translates a row or a cursor for the server. A cursor names an included column by its path. */
  cursor<T>(row: T): T {
    return mapEntries(this.to('server', row), (name, value) => [
      this.path('server', name),
      value instanceof Date ? toText(value) : value,
    ]) as T
  }

  #rename(side: Side, value: unknown, enter: (inner: Codec, nested: unknown) => unknown): unknown {
    const members = this.#members[side]
    // An object without such members may be a FormData or the like, which a copy would lose.
    if (!isObject(value) || !Object.keys(value).some((name) => members.has(name))) return value
    return mapEntries(value, (name, given) => {
      const member = members.get(name)
      if (!member?.inner) return [member?.[side] ?? name, given]
      const convert = side === 'page' ? toDate : toText
      return [member[side], member.inner === 'date' ? mapDeep(given, convert) : enter(member.inner, given)]
    })
  }
}

function mapEntries(value: unknown, map: (name: string, member: unknown) => [string, unknown]): unknown {
  if (!isObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => map(name, member)))
}
