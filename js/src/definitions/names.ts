import { channelName, type ParamNames, type Params } from './definitions.js'

type Arguments<Pattern extends string> = [ParamNames<Pattern>] extends [never] ? [] : [params: Params<Pattern>]

/** The name of a durable stream, with the type of its values. */
export type StreamName<Value = unknown> = string & {
  /** Only for the type checker. */
  readonly carries?: Value
}

/** A family of durable streams. Called with the parameters, it gives the name of one. */
export interface StreamDefinition<Pattern extends string = string, Value = unknown> {
  (...params: Arguments<Pattern>): StreamName<Value>
  /** Returns the same definition with the type of its streams' values. */
  types<V>(): StreamDefinition<Pattern, V>
}

/** A family of documents. Called with the parameters, it gives the name of one. */
export type DocumentDefinition<Pattern extends string = string> = (...params: Arguments<Pattern>) => string

/** Defines a family of documents. Parameters are escaped as in the names of channels. */
export function defineDocument<const Pattern extends string>(pattern: Pattern): DocumentDefinition<Pattern> {
  return ((params?: Params<string>) => channelName(pattern, params)) as never
}

/**
 * Defines a family of durable streams. Parameters are escaped as in the names of channels.
 *
 * ```ts
 * const reply = defineStream('reply.{run}').types<string>()
 * useStream(reply({ run: 7 }))
 * ```
 */
export function defineStream<const Pattern extends string>(pattern: Pattern): StreamDefinition<Pattern> {
  const definition = defineDocument(pattern)
  return Object.assign(definition, { types: () => definition }) as never
}
