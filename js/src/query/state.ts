import type { Standing } from '../subscription/lifecycle.js'

/**
 * The rows in the order of the query, and whether they follow the database. `rows` is the same
 * array until they change, and a row the same object until it changes. Both are frozen.
 */
export interface QueryState<Row> extends Standing {
  readonly rows: readonly Row[]
  /** With `tidewire/local`: the rows come from other queries, and some may be missing. */
  readonly provisional?: true
  /**
   * The includes of provisional rows that no result has supplied. Their values are placeholders.
   */
  readonly unknown?: readonly string[]
  /** With `instant`, in a hook with `keepPrevious`: the rows are those of the last input. */
  readonly previous?: true
}
