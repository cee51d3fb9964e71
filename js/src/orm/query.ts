/** The translation of one query. Its subscription and its stored results keep the server's rows. */
import type { AnyRow, InitialRows, QueryInput } from '../definitions/definitions.js'
import { digest, fromSnapshot } from '../query/list.js'
import type { SharedQuery } from '../query/shared-query.js'
import type { QueryState } from '../query/state.js'
import { Codec, cached, type Names } from './codec.js'
import { viewOf } from './view.js'

/** The option `names` of a generated query. */
export interface QueryNames {
  readonly input: Names
  readonly row: Names
  /** Its input `from` is a cursor. */
  readonly paged?: true
}

/** Every reference to the query has it as `_names`. */
export class QueryTranslator {
  readonly row: Codec
  readonly #input: Codec
  /** The inputs that name columns. */
  readonly #reserved: readonly string[]
  readonly #views = new WeakMap<SharedQuery, SharedQuery>()
  readonly #initials = new WeakMap<InitialRows, InitialRows>()

  constructor({ input, row, paged }: QueryNames, reserved: readonly string[] = []) {
    this.row = new Codec(row)
    this.#input = new Codec(input)
    this.#reserved = paged ? [...reserved, 'from'] : reserved
  }

  /** Translates an input for the server. */
  input(given: QueryInput): QueryInput {
    const input = { ...this.#input.to('server', given) }
    const has = (name: string) => this.#reserved.includes(name) && input[name]
    if (has('filter')) input.filter = this.row.filter(input.filter)
    if (has('from')) input.from = this.row.cursor(input.from)
    if (has('sort') && Array.isArray(input.sort)) {
      input.sort = input.sort.map((by) => String(by).replace(/[^-].*/, (name) => this.row.path('server', name)))
    }
    return input
  }

  /** Returns a query as the page sees it. */
  view(query: SharedQuery): SharedQuery {
    const translate = ({ rows, unknown, ...state }: QueryState<AnyRow>) => ({
      ...state,
      rows: this.row.shown(rows),
      ...(unknown && { unknown: unknown.map((name) => this.row.path('page', name)) }),
    })
    return cached(this.#views, query, () => viewOf(query, translate))
  }

  /**
   * Translates what a backend has read for the server. On the way to the page, its dates may have
   * lost their microseconds. It then loses its position, so that the server sends a snapshot.
   */
  initial(read: InitialRows): InitialRows {
    return cached(this.#initials, read, () => {
      const own = { ...read, rows: this.row.to('server', read.rows) }
      return digest(fromSnapshot(own, undefined)) === read.sum ? own : { ...own, version: 0, epoch: '' }
    })
  }

  /** Returns the rows of a first render. They have dates even if they have come as JSON. */
  firstRows(read: InitialRows): readonly AnyRow[] {
    return this.row.shown(this.initial(read).rows)
  }
}
