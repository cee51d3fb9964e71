/** What a configuration declares, and the inputs that each declaration needs. */
import { defineChannel } from './tidewire.js'

export interface Application {
  readonly declarations: readonly Declaration[]
  /** Whether `tidewire serve` accepts anonymous clients. */
  readonly anonymous: boolean
}

export interface Declaration {
  readonly kind: 'query' | 'mutation' | 'channel' | 'stream' | 'document'
  /** The name of a query or a mutation, or a pattern. */
  readonly name: string
  readonly guard: string
  readonly entity?: string
  readonly inputs?: readonly Input[]
  /** A query's columns, in the order of its table. */
  readonly columns?: readonly string[]
  /** The conditions that a mutation must meet, beside its guard. */
  readonly rules?: readonly string[]
  /** The backend runs this mutation, so its inputs are not known. */
  readonly call?: boolean
  readonly presence?: boolean
  readonly history?: boolean
}

export interface Input {
  readonly name: string
  /** In TypeScript. Of a list, that of its items. */
  readonly type: string
  readonly list?: boolean
  readonly optional?: boolean
  readonly null?: boolean
}

/** What was typed, by the name of the input. */
export type Typed = Readonly<Record<string, string>>

/** A wildcard has no parameter name, so such a pattern takes the whole name as its input. */
const hasWildcard = (pattern: string) => pattern.includes('*')

export function inputsOf({ kind, name, inputs = [], call }: Declaration): readonly Input[] {
  if (call) return [{ name: 'input', type: 'JSON', optional: true }]
  if (kind === 'query' || kind === 'mutation') return inputs
  if (hasWildcard(name)) return [{ name: 'name', type: 'string' }]
  return Array.from(name.matchAll(/\{([^}]*)\}/g), ([, parameter = '']) => ({ name: parameter, type: 'string' }))
}

export function nameOf(pattern: string, typed: Typed): string {
  if (hasWildcard(pattern)) return typed['name'] ?? ''
  const define = defineChannel(pattern) as (parameters: Typed) => { channel: string }
  return define(typed).channel
}

/** Reads text as JSON if it is JSON. A whole number that would lose digits stays a string. */
export function jsonOrText(text: string): unknown {
  if (/^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text))) return text
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}

/** Converts what was typed to a query's input. The server rejects what does not fit. */
export function queryInput(inputs: readonly Input[], typed: Typed): Record<string, unknown> {
  const values: Record<string, unknown> = {}
  for (const { name, type, list } of inputs) {
    const text = typed[name]
    if (!text) continue
    const isText = type === 'string' || /^['"]/.test(type)
    const convert = (item: string) => (isText ? item : jsonOrText(item))
    values[name] = list ? text.split(',').map((item) => convert(item.trim())) : convert(text)
  }
  return values
}

/** Converts what was typed to a mutation's input. A column that can be NULL takes `null`. */
export function mutationInput({ inputs = [], call }: Declaration, typed: Typed): unknown {
  if (call) return jsonOrText(typed.input || '{}')
  const values = queryInput(inputs, typed)
  for (const input of inputs) if (input.null && typed[input.name] === 'null') values[input.name] = null
  return values
}
