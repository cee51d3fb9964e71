import type { Columns, Tx } from '../definitions/tx.js'
import type { FieldError } from '../util/error.js'
import { writeDirectly } from './direct.js'
import { type AnyEntities, type EntityTx, entityTx } from './entity-tx.js'
import { validate } from './input.js'
import { orm } from './orm-hooks.js'
import { register } from './registry.js'
import type { AnyOptions, CommonOptions, MutationOptions, MutationRef, SendOptions } from './types.js'

export type {
  MutationOptions,
  OnceContext,
  SendContext,
  SendContextWithMutate,
  Writing,
} from './types.js'

/**
 * Returns the same write, as an edit of an earlier state of its row. A form passes the row that the
 * user began to edit, so that `conflict` also detects changes that arrived while the user typed.
 */
export function basedOn<Result>(row: object, write: MutationRef<Result>): MutationRef<Result> {
  return { ...write, _basis: (orm._origin?.(row) ?? row) as Columns }
}

/** A mutation. Called with the input, it gives a write for `client.mutate`. */
export interface MutationDefinition<Input = never, Result = unknown> {
  (...input: object extends Input ? [input?: Input] : [input: Input]): MutationRef<Result>
  readonly mutation: string
  readonly options: MutationOptions<Input, Result>
}

/** Options that an application adds to a mutation. */
export type MutationExtension<Input, Result, Entities = AnyEntities> = SendOptions<Input, Result> &
  Omit<CommonOptions<Input>, 'local' | 'write' | 'steps' | 'input' | '_extends' | '_names' | '_basis'> & {
    /** An optimistic update. It runs after the generated one, if there is one. */
    readonly local?: ((tx: EntityTx<Entities>, input: Input) => void) | undefined
  }

/** A mutation to which an application can add options. */
export interface ExtensibleMutation<Input = never, Result = unknown, Entities = AnyEntities>
  extends MutationDefinition<Input, Result> {
  /** Defines the same mutation with more options. Use the result in place of this definition. */
  with(options: MutationExtension<Input, Result, Entities>): ExtensibleMutation<Input, Result, Entities>
}

/** What {@link defineMutation} makes. */
export interface ValidatingMutation<Input = never, Result = unknown, Entities = AnyEntities>
  extends MutationDefinition<Input, Result>,
    ExtensibleMutation<Input, Result, Entities> {
  with(options: MutationExtension<Input, Result, Entities>): ValidatingMutation<Input, Result, Entities>
  /** Returns up to 20 fields that fail the mutation's `input`, as the server would. */
  validate(input: unknown): readonly FieldError[]
}

/**
 * Defines a mutation. `tidewire types` writes these for all mutations that a server declares.
 *
 * ```ts
 * const addCard = defineMutation<{ list: number; title: string }>('addCard')
 * await client.mutate(addCard({ list: 7, title: 'x' }))
 * ```
 */
export function defineMutation<Input = Columns, Result = unknown, Entities = AnyEntities>(
  mutation: string,
): ValidatingMutation<Input, Result, Entities>
// With an optional parameter, TypeScript would infer no types for a `send` that has no `once`.
/** Defines a mutation with options, such as an optimistic update or an endpoint to call. */
export function defineMutation<Input = Columns, Result = unknown, Entities = AnyEntities>(
  mutation: string,
  options: MutationOptions<Input, Result>,
): ValidatingMutation<Input, Result, Entities>
export function defineMutation<Input, Result, Entities>(
  mutation: string,
  options: MutationOptions<Input, Result> = {},
): ValidatingMutation<Input, Result, Entities> {
  if (options.once && !options.send) throw new TypeError(`tidewire: mutation "${mutation}" has once, but no send`)
  register({ mutation, options: options as AnyOptions })
  const _write: MutationRef['_write'] = (client, { input, _basis }) =>
    writeDirectly(client, mutation, input, (_basis ? { ...options, _basis } : options) as AnyOptions)
  const extend = ({ local, ...more }: MutationExtension<Input, Result, never>) =>
    defineMutation(mutation, {
      ...options,
      ...more,
      ...(local && { local: (tx: Tx, input: Input) => local(entityTx(tx), input), _extends: true }),
    } as MutationOptions<Input, Result>)
  const definition = (input = {}) => ({ mutation, input, _write, _options: options })
  const invalidFields = (input: unknown) => validate(options.input, input)
  return Object.assign(definition, { mutation, options, with: extend, validate: invalidFields }) as never
}
