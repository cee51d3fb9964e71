/** The types that files of `tidewire types` refer to. */

/** The input of a query or a mutation that has no parameters. */
export interface NoInput {
  readonly noInput?: never
}

/** An object or an array, but not a function. */
export type JsonObject = Readonly<Record<string, unknown>> | (object & { readonly [Symbol.hasInstance]?: never })

/** The input for a JSON column, or for a parameter whose type the database does not report. */
export type JsonInput = string | number | boolean | JsonObject

/**
 * The input of a mutation with `sql` or `call`. The members that the application declares in
 * `MutationTypes` replace those that are known.
 */
export type DeclaredInput<Types, Name extends string, Known = never> =
  Types extends Record<Name, { readonly input: infer Input }>
    ? [Known] extends [never]
      ? Input
      : Omit<Known, keyof Input> & Input
    : [Known] extends [never]
      ? Readonly<Record<string, unknown>>
      : Known

/** The result of such a mutation: the one that the application declares, or else the known one. */
export type DeclaredResult<Types, Name extends string, Known = unknown> =
  Types extends Record<Name, { readonly result: infer Result }> ? Result : Known
