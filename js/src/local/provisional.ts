import type { Columns, RecordId } from '../definitions/tx.js'
import { pick } from '../mutation/conflict.js'
import { renamed } from '../mutation/keys.js'
import type { Shape, WireRow } from '../protocol/frames.js'
import { idOf } from '../query/included.js'
import type { ProvisionalAnswer, SharedQuery } from '../query/shared-query.js'
import { canonical } from '../util/checksum.js'
import { createTimer } from '../util/timer.js'
import { entitiesOf } from './conditions.js'
import { sameJoined } from './join.js'
import { nameIn } from './level-index.js'
import { localOf } from './local-query.js'
import { sameRows } from './record-set.js'
import { matching, ownColumns, proven, type Selection } from './selection.js'
import type { Store } from './store.js'
import { bind, borrow } from './template.js'
import { View } from './view.js'

/** The time that a scan gets before the browser may draw a frame. */
const SLICE_MS = 8
const NONE: readonly WireRow[] = Object.freeze([])

/** How a query is answered, and from what. */
interface Work {
  readonly _shape: Shape
  /** The server is out of reach or late, so all held matches are better than none. */
  readonly _guesses: boolean
  readonly _inputs: readonly unknown[]
  /** Set until the rows have been found. */
  _selection: Selection | undefined
}

/**
 * Answers the queries that have no result from the results of others: with `instant` wherever one
 * of them proves the answer, and with all held matches while the server does not respond.
 */
export class ProvisionalAnswers {
  readonly #store: Store
  readonly #instant: boolean
  readonly #refresh: () => void
  readonly #work = new WeakMap<SharedQuery, Work>()
  /** The fingerprint that the server has sent last for each query name. */
  readonly #served = new Map<string, string | undefined>()
  readonly #timer = createTimer()

  /** `refresh` must lead to a call of `_sync`. */
  constructor(store: Store, instant: boolean, refresh: () => void) {
    this.#store = store
    this.#instant = instant
    this.#refresh = refresh
  }

  /** Brings the answers up to date. `opening` is about to get a listener, as in a first render. */
  _sync(queries: readonly SharedQuery[], offline: boolean, opening: SharedQuery | undefined): void {
    for (const { name, _qid, _shape, _served } of queries) if (_qid && _shape?.of) this.#served.set(name, _served)
    this.#store._results._unchanging(() => {
      for (const query of queries) {
        const isShown = this.#instant ? query._listening || query === opening : query._status !== 'idle'
        const work = this.#work.get(query)
        if (query._lacksRows && isShown) this.#answer(query, queries, offline)
        // An answer that nobody shows is not computed again, but it must not outlive its sources.
        else if (!this.#instant || !query._lacksRows || !work || !this.#isCurrent(work)) this.#withdraw(query)
      }
    })
  }

  #versionsOf(shape: Shape): unknown[] {
    return entitiesOf(shape).map((of) => this.#store._version(of))
  }

  #isCurrent({ _shape, _inputs }: Work): boolean {
    return sameRows(_inputs, this.#versionsOf(_shape))
  }

  #withdraw(query: SharedQuery): void {
    this.#work.delete(query)
    localOf(query).answer(undefined)
  }

  #shapeOf(query: SharedQuery, queries: readonly SharedQuery[], guesses: boolean): Shape | undefined {
    const { name, _template: template } = query
    if (this.#instant ? template === null : !guesses) return undefined
    const input = renamed(query._input as Columns, this.#store._keyOf) ?? {}
    const isOutdated = this.#served.has(name) && this.#served.get(name) !== template?.fingerprint
    const bound = isOutdated ? undefined : bind(query, input, queries)
    const mayBorrow = guesses || (!template && query._declared && !query._declared.page)
    const shape = bound ?? (mayBorrow ? borrow(query, input, queries) : undefined)
    return this.#instant && shape?.restricted ? undefined : shape
  }

  *#select(shape: Shape, guesses: boolean): Selection {
    const rows = this.#instant ? yield* proven(this.#store, shape) : NONE
    return rows.length || !guesses ? rows : yield* matching(this.#store, shape)
  }

  #answer(query: SharedQuery, queries: readonly SharedQuery[], offline: boolean): void {
    let work = this.#work.get(query)
    const shown = localOf(query)._provisional?.rows ?? NONE
    const guesses = offline || query._overdue || (!!work?._guesses && shown.length > 0)
    const bound = this.#shapeOf(query, queries, guesses)
    const nothing = this.#instant && offline ? { rows: NONE } : undefined
    if (!bound) {
      this.#work.delete(query)
      localOf(query).answer(nothing)
      return
    }
    // The compiled condition belongs to the shape object.
    const shape = work && canonical(work._shape) === canonical(bound) ? work._shape : bound
    if (work?._shape !== shape || work._guesses !== guesses || !this.#isCurrent(work)) {
      const selection = this.#select(shape, guesses)
      work = { _shape: shape, _guesses: guesses, _inputs: this.#versionsOf(shape), _selection: selection }
      this.#work.set(query, work)
    }
    if (!work._selection) {
      if (!shown.length) localOf(query).answer(nothing)
      return
    }
    // Rows that are shown must change in the same notification as their source.
    const found = run(work._selection, this.#instant && !shown.length ? SLICE_MS : Infinity)
    if (!found) {
      this.#timer._set(0, this.#refresh)
      return
    }
    work._selection = undefined
    localOf(query).answer(found.length ? this.#complete(query, shape, found) : nothing)
  }

  /** Gives selected rows their includes. Whatever is unchanged keeps its object. */
  #complete(query: SharedQuery, shape: Shape, found: readonly Columns[]): ProvisionalAnswer {
    const { rows: shown = NONE, unknown: named = [] } = localOf(query)._provisional ?? {}
    const before = new Map(shown.map((row) => [nameIn(shape, row), row]))
    const columns = ownColumns(shape)
    const plain = found.map((row) => Object.freeze(pick(row, columns)))
    const rows = this.#store._join({ name: query.name }, shape, plain).map((row) => {
      const old = before.get(nameIn(shape, row))
      return old && sameJoined(shape, old, row) ? old : row
    })
    const unknown = this.#unknownIn(query, shape, rows)
    return {
      rows: sameRows(rows, shown) ? shown : Object.freeze(rows),
      ...(unknown.length > 0 && { unknown: sameRows(unknown, named) ? named : Object.freeze(unknown) }),
    }
  }

  /** The includes that no result has supplied for some of the rows. A new record has none yet. */
  #unknownIn({ name }: SharedQuery, shape: Shape, rows: readonly WireRow[]): string[] {
    const view = new View(this.#store, { name }, shape)
    return Object.entries(shape.include ?? {}).flatMap(([member, include]) => {
      const on = include.kind === 'one' && include.key.every((column) => include.on?.[column]) && include.on
      function isKnown(row: WireRow): boolean {
        if (view._elsewhere(shape, nameIn(shape, row), member)) return true
        if (!on) return !view._server(shape.of, idOf(shape.key, row) as RecordId)
        return row[member] ? !('include' in include) : Object.values(on).some((column) => row[column] === null)
      }
      return rows.every(isKnown) ? [] : [member]
    })
  }
}

/** Continues a selection for some time. Undefined if it has not finished. */
function run(selection: Selection, ms: number): readonly Columns[] | undefined {
  const deadline = performance.now() + ms
  let step = selection.next()
  while (!step.done && performance.now() < deadline) step = selection.next()
  return step.done ? step.value : undefined
}
