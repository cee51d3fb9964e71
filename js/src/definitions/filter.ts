/** The types of the inputs `filter` and `sort`. */

/** The tests of a column whose values have the type T. All of them must hold. */
interface Tests<T> {
  readonly not?: T | undefined
  readonly in?: readonly NonNullable<T>[] | undefined
  readonly notIn?: readonly NonNullable<T>[] | undefined
  readonly lt?: NonNullable<T> | undefined
  readonly lte?: NonNullable<T> | undefined
  readonly gt?: NonNullable<T> | undefined
  readonly gte?: NonNullable<T> | undefined
  /** Finds a text in any case. Only a column of any text has it, so an enum does not. */
  readonly contains?: ([NonNullable<T>] extends [string] ? (string extends T ? string : never) : never) | undefined
}

/** The tests of the rows of an include. */
interface RelatedTests<Columns> {
  readonly some?: Filter<Columns> | undefined
  readonly none?: Filter<Columns> | undefined
}

/**
 * The input `filter` of a query. `Columns` has the columns that it may test, and `Includes` has
 * those of each include. All members must hold, and one that is undefined is left out.
 *
 * ```ts
 * const filter: Filter<{ state: string; due: string | null }, { labels: { id: number } }> = {
 *   or: [{ due: null }, { state: { in: ['open', 'started'] } }],
 *   labels: { some: { id: 7 } },
 * }
 * ```
 */
export type Filter<Columns, Includes = unknown> = {
  readonly [Name in keyof Columns]?: Columns[Name] | Tests<Columns[Name]> | undefined
} & {
  readonly [Name in keyof Includes]?: RelatedTests<Includes[Name]> | undefined
} & {
  readonly and?: readonly Filter<Columns, Includes>[] | undefined
  readonly or?: readonly Filter<Columns, Includes>[] | undefined
}

/** The input `sort` of a query: up to three names, each with a `-` before it to descend. */
export type Sort<Name extends string> = readonly (Name | `-${Name}`)[]
