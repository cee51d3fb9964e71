import type { AnyRow, InitialRows, QueryRef } from './definitions.js'
import { pageWide } from '../util/page.js'

const people = /* @__PURE__ */ pageWide('people', () => new WeakMap<object, object>())

/**
 * Whether what a server has read may be shown to the person before the page. It belongs to the
 * first who got it: a page may hand it over again after another user has come.
 */
export function belongsTo(initial: object, person: object): boolean {
  if (!people.has(initial)) people.set(initial, person)
  return people.get(initial) === person
}

/** Returns the rows that a first render shows of what a server has read for a query. */
export function firstRows(query: unknown, initial: InitialRows): readonly AnyRow[] {
  return (query as QueryRef)._names?.firstRows(initial) ?? initial.rows
}
