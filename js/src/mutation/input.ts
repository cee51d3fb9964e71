/** Validates an input as the server will. Both run the cases in `spec/vectors/input.json`. */

import type { Columns } from '../definitions/tx.js'
import { type FieldError, TidewireError } from '../util/error.js'
import { bytesOf, compare, hasType, type InputRule, type Interval, TYPE_NOUNS, violation } from './input-values.js'
import { isTemporary } from './temporary.js'
import { copyInput } from './writing.js'

type Rules = readonly InputRule[] | undefined
type Size = readonly [count: number, unit: string]

const MAX_FAILURES = 20

/** One pass over an input. Its methods return the value to use in place of theirs. */
class Validation {
  readonly failures: FieldError[] = []
  readonly #fillsDefaults: boolean

  constructor(fillsDefaults: boolean) {
    this.#fillsDefaults = fillsDefaults
  }

  object(rules: readonly InputRule[], prefix: string, input: unknown): Columns {
    const given = new Map(Object.entries(input ?? {}))
    for (const rule of rules) {
      const path = prefix + rule.name
      const [sent, second] = [rule.name, ...(rule.aliases ?? [])].filter((name) => given.has(name))
      if (second) {
        this.#fail(path, 'aliases', `is also given as ${second}`)
        continue
      }
      const fallback = this.#fillsDefaults ? rule.default : undefined
      const value = this.#value(rule, path, sent ? given.get(sent) : fallback)
      if (sent) given.delete(sent)
      if (value !== undefined) given.set(rule.name, value)
    }
    return Object.fromEntries(given)
  }

  #fail(name: string, rule: FieldError['rule'], message: string): void {
    if (this.failures.length < MAX_FAILURES) this.failures.push({ name, rule, message })
  }

  #value(rule: InputRule, path: string, value: unknown): unknown {
    if (value === undefined || value === null) {
      if (!rule.optional) this.#fail(path, 'required', 'is required')
      return value
    }
    if (!rule.list) return this.#scalar(rule, path, value)
    if (!Array.isArray(value)) return this.#fail(path, 'list', 'must be a list')
    if (!this.#fits(rule, path, [value.length, 'item'], [value.length, 'item'])) return value
    return value.map((item, i) => this.#item(rule, `${path}.${i}`, item))
  }

  #item(rule: InputRule, path: string, item: unknown): unknown {
    if (!rule.members) return this.#scalar(rule, path, item)
    if (!item || typeof item !== 'object' || Array.isArray(item)) return this.#fail(path, 'type', 'must be an object')
    return this.object(rule.members, `${path}.`, item)
  }

  #scalar(rule: InputRule, path: string, value: unknown): unknown {
    const { type, in: allowed } = rule
    // The server gets the real key, which is not known yet.
    if (isTemporary(value)) return value
    if (type && !hasType(type, value)) return this.#fail(path, 'type', `must be ${TYPE_NOUNS[type]}`)
    if (!rule.list && typeof value === 'string') {
      if (!this.#fits(rule, path, [bytesOf(type, value), 'byte'], [[...value].length, 'character'])) return value
    }
    const bound = violation(value, rule.range)
    if (bound) return this.#fail(path, 'range', `must be ${bound}`)
    if (allowed) {
      const choice = allowed.find((one) => (typeof one === 'number' ? compare(one, value) === 0 : one === value))
      return choice ?? this.#fail(path, 'in', `must be one of ${allowed.join(', ')}`)
    }
    return type === 'int' && Number.isSafeInteger(Number(value)) ? Number(value) : value
  }

  #fits({ max, length }: InputRule, path: string, forMax: Size, forLength: Size): boolean {
    const holds = (rule: FieldError['rule'], [count, unit]: Size, interval: Interval | undefined) => {
      const bound = violation(count, interval)
      if (bound) this.#fail(path, rule, `must have ${bound} ${unit}${bound.endsWith(' 1') ? '' : 's'}`)
      return !bound
    }
    return (!max || holds('max', forMax, { max: String(max) })) && holds('length', forLength, length)
  }
}

/** The invalid fields of an input. */
export function validate(rules: Rules, input: unknown): readonly FieldError[] {
  const validation = new Validation(true)
  if (rules) validation.object(rules, '', copyInput(input ?? {}))
  return validation.failures
}

/**
 * Throws the error with which the server would reject an input. That of a `send` function is left
 * alone, because the function may pass on another.
 */
export function requireValid(name: string, input: unknown, options: { input?: Rules; send?: unknown }): void {
  const fields = options.send ? [] : validate(options.input, input)
  if (!fields.length) return
  const cause = `the input of ${name}: ${fields.map((field) => `${field.name} ${field.message}`).join('; ')}`
  throw new TidewireError('INPUT_INVALID', { cause, fields })
}

/** An input as the server's write will see it, for an optimistic update. */
export function normalize(rules: Rules, input: Columns, { defaults }: { defaults: boolean }): Columns {
  return rules ? new Validation(defaults).object(rules, '', input) : input
}
