import type { LinkedClient } from './client.js'
import { writeDirectly } from './write/direct.js'
import { register } from './write/registry.js'
import type { AnyOptions, MutationOptions, Writing } from './write/types.js'

export type { MutationOptions, SendContext, SendContextWithMutate, Writing } from './write/types.js'

/** A write with its input, and the type of its result. */
export interface MutationRef<Result = unknown> {
  readonly mutation: string
  readonly input: unknown
  /** Only for the type checker. */
  readonly result?: Result
  /** How it is written without `tidewire/local`: pages that write nothing do not load that. */
  readonly _write: (client: LinkedClient, write: MutationRef) => Writing
  readonly _options: MutationOptions<unknown, unknown>
}

/** A mutation. Called with the input, it gives a write for `client.mutate`. */
export interface MutationDefinition<Input = never, Result = unknown> {
  (...input: object extends Input ? [input?: Input] : [input: Input]): MutationRef<Result>
  readonly mutation: string
  readonly options: MutationOptions<Input, Result>
}

/**
 * Defines a mutation. `tidewire types` writes these for all mutations that a server declares.
 *
 * ```ts
 * const addCard = defineMutation<{ list: number; title: string }>('addCard')
 * await client.mutate(addCard({ list: 7, title: 'x' })).accepted
 * ```
 */
export function defineMutation<Input = Readonly<Record<string, unknown>>, Result = unknown>(
  mutation: string,
  options: MutationOptions<Input, Result> = {},
): MutationDefinition<Input, Result> {
  register({ mutation, options: options as AnyOptions })
  const _write: MutationRef['_write'] = (client, { input }) =>
    writeDirectly(client, mutation, input, options as AnyOptions)
  return Object.assign((input = {}) => ({ mutation, input, _write, _options: options }), { mutation, options }) as never
}
