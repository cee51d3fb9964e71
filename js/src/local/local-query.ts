import type { Origin, RowsFrame, Shape, WireRow } from '../protocol/frames.js'
import type { List } from '../query/list.js'
import type { ProvisionalAnswer, QueryOverlay, ResetReason, SharedQuery } from '../query/shared-query.js'
import type { Listed } from './results.js'

/**
 * All that `tidewire/local` assigns for one query, beside a read-only view of that query. The store
 * works on it as a {@link Listed}, and the query shows it as its {@link QueryOverlay}.
 */
export class LocalQuery implements Listed, QueryOverlay {
  _shown: readonly WireRow[] | undefined
  _catchUp: (() => void) | undefined
  _provisional: ProvisionalAnswer | undefined
  _inDoubt = false
  _deferred: RowsFrame[] | undefined
  _unvetted = false
  _withheld = false

  readonly name: string
  readonly _show: () => void
  readonly _unused: () => boolean
  readonly #query: SharedQuery

  constructor(query: SharedQuery) {
    this.#query = query
    this.name = query.name
    this._show = query._show
    this._unused = query._unused
  }

  get _shape(): Shape | undefined {
    return this.#query._shape
  }

  get _origin(): Origin | undefined {
    return this.#query._origin
  }

  get _list(): List | undefined {
    return this.#query._list
  }

  get _waiting(): boolean {
    return this.#query._waiting
  }

  /** Shows rows that were selected from other results, or withdraws them. */
  answer(answer: ProvisionalAnswer | undefined): void {
    if (answer === this._provisional) return
    this._provisional = answer
    this._show()
  }

  /** Drops the rows that the user may have lost access to. No later replay is needed for that. */
  reset(reason: ResetReason): void {
    // Deferred frames belong to one answer of the server, which each reason makes obsolete.
    this._deferred = undefined
    if (reason === 'forbidden') this._shown = undefined
    if (reason === 'forgotten') this._provisional = undefined
  }
}

const localQueries = /* @__PURE__ */ new WeakMap<SharedQuery, LocalQuery>()

/** Returns the one {@link LocalQuery} of a query. It must not be given an ORM's view of a query. */
export function localOf(query: SharedQuery): LocalQuery {
  let local = localQueries.get(query)
  if (!local) {
    local = new LocalQuery(query)
    localQueries.set(query, local)
  }
  return local
}
