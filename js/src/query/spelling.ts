/**
 * Gives equal filters and sorts one spelling, so that they share a subscription and a stored list.
 * Whatever is invalid stays, so that the server reports it.
 */
import type { QueryInput } from '../definitions/definitions.js'
import { canonical } from '../util/checksum.js'

export const isObject = (value: unknown): value is QueryInput =>
  !!value && typeof value === 'object' && !Array.isArray(value)

/** Returns a list as the server compares it: sorted, and without repeated values. */
export const asSet = (list: readonly unknown[]): unknown[] =>
  [...new Set(list.map(canonical))].sort().map((text) => JSON.parse(text))

const isEmpty = (value: unknown) => isObject(value) && !Object.keys(value).length

/** Replaces each member of an object. One that becomes undefined is left out. */
function mapMembers(object: unknown, replace: (name: string, value: unknown) => unknown): unknown {
  if (!isObject(object)) return object
  const members = Object.entries(object).map(([name, value]) => [name, replace(name, value)])
  return Object.fromEntries(members.filter(([, value]) => value !== undefined))
}

function spellTest(operator: string, operand: unknown): unknown {
  if (operator === 'some' || operator === 'none') return mapMembers(operand, spellMember)
  return Array.isArray(operand) ? asSet(operand) : operand
}

/** Spells one member of a filter. It returns undefined for a member that tests nothing. */
function spellMember(name: string, value: unknown): unknown {
  if (name !== 'and' && name !== 'or') {
    const tests = mapMembers(value, spellTest)
    return isEmpty(tests) ? undefined : tests
  }
  if (!Array.isArray(value) || (name === 'or' && !value.length)) return value
  const filters = value.map((filter) => mapMembers(filter, spellMember))
  const testing = filters.filter((filter) => !isEmpty(filter))
  return testing.length ? testing : undefined
}

/** Returns a JSON input whose `filter` and `sort` have one spelling, if they are reserved. */
export function spellInput(input: unknown, reserved: readonly string[] = []): unknown {
  return mapMembers(input, (name, given) => {
    if (!reserved.includes(name)) return given
    const value = mapMembers(given, spellMember)
    const nothing = name === 'sort' ? '[]' : '{}'
    return value === null || canonical(value) === nothing ? undefined : value
  })
}
