/** The translation of one mutation. Its writes have the server's names from the start. */

import type { MutationExtension, ValidatingMutation } from '../mutation/define.js'
import type { Writing } from '../mutation/types.js'
import { type ErrorDetails, type FieldError, TidewireError } from '../util/error.js'
import { Codec, type Names } from './codec.js'
import { columnName } from './entities.js'

/** The option `names` of a generated mutation. */
export interface MutationNames {
  readonly input: Names
  readonly result: Names
}

type Extension = MutationExtension<unknown, unknown>

/** The mutation has it as the option `_names`. */
export class MutationTranslator {
  readonly input: Codec
  readonly result: Codec

  constructor({ input, result }: MutationNames) {
    this.input = new Codec(input)
    this.result = new Codec(result)
  }

  fields(fields: readonly FieldError[]): readonly FieldError[] {
    return fields.map((field) => ({ ...field, name: this.input.path('page', field.name) }))
  }

  /** Returns the members of an error that name columns or inputs, with the page's names. */
  details({ columns, fields }: ErrorDetails): ErrorDetails {
    return {
      ...(columns && { columns: columns.map((name) => columnName(this.input.path('page', name))) }),
      ...(fields && { fields: this.fields(fields) }),
    }
  }

  /** Translates the outcome of a write. An error stays the same object. */
  outcome<Result>(promise: Promise<Result>): Promise<Result> {
    return promise.then(
      (result) => this.result.to('page', result),
      (error) => Promise.reject(error instanceof TidewireError ? Object.assign(error, this.details(error)) : error),
    )
  }

  /** Returns a write as the page sees it. */
  writing(writing: Writing): Writing {
    // Taking a promise of a write marks its rejection as handled, so that waits for the page.
    const lazily = (name: 'accepted' | 'settled') => {
      let promise: Promise<unknown> | undefined
      const get = () => {
        promise ??= this.outcome(writing[name])
        promise.catch(() => {})
        return promise
      }
      return { enumerable: true, get }
    }
    const members = Object.getOwnPropertyDescriptors(writing)
    return Object.defineProperties(
      {},
      { ...members, accepted: lazily('accepted'), settled: lazily('settled') },
    ) as never
  }

  /** Returns a definition that takes the page's inputs, as do the functions that `with` adds. */
  definition(own: ValidatingMutation<unknown, unknown>): ValidatingMutation<unknown, unknown> {
    return Object.assign((input?: unknown) => own(this.input.to('server', input)), own, {
      with: (options: Extension) => this.definition(own.with(this.#extension(options))),
      validate: (input: unknown) => this.fields(own.validate(this.input.to('server', input))),
    })
  }

  #extension(options: Extension): Extension {
    const { local, send, undo, conflict } = options
    const shown = (input: unknown) => this.input.to('page', input)
    return {
      ...options,
      ...(local && { local: (tx, input) => local(tx, shown(input)) }),
      ...(send && { send: (input: unknown, context: never) => send(shown(input), context) }),
      ...(undo && { undo: (input, before) => undo(shown(input), before) }),
      ...(typeof conflict === 'object' && {
        conflict: {
          merge: (mine, theirs, before) => this.input.to('server', conflict.merge(shown(mine), theirs, before)),
        },
      }),
    } as Extension
  }
}
