import { pick } from '../mutation/conflict.js'
import { parseName } from '../mutation/keys.js'
import type { WireRow } from '../protocol/frames.js'
import { CORRECTED, type List, WITHDRAWN } from '../query/list.js'
import type { SharedQuery } from '../query/shared-query.js'
import type { Definitions } from './definitions.js'
import { type Level, nameIn } from './level-index.js'
import { localOf } from './local-query.js'
import { mayMove } from './membership.js'
import { addNews, changesOf, corrected, type News } from './news.js'
import { ANY_DENIED, anyOf, type Described, isOutdated, recordShapeOf } from './origins.js'
import type { Overlay } from './overlay.js'
import type { Persistence } from './persistence.js'
import { cached, sameRows } from './record-set.js'
import type { Touch } from './store.js'
import type { Update } from './types.js'

function describe({ _shape: shape, _origin: origin }: SharedQuery, { _key: key, _rows: rows }: List): Described {
  return { shape, origin, key, rows }
}

/** The names of the records that the live `from` queries have of a table. */
function liveRecordsOf(level: Level, queries: readonly SharedQuery[]): Set<string> {
  const live = queries.filter(({ _origin, _waiting }) => _origin?.of === level.of && !_waiting)
  return new Set(live.flatMap(({ _list }) => _list?._rows.map((row) => nameIn(level, row)) ?? []))
}

/**
 * Keeps the results that do not follow the server from showing what the page knows to be outdated.
 *
 * Each change of a live result, and each applied write, becomes {@link News}. That is applied at
 * once to the other results in memory, and passed on to those on the device. All copies of a record
 * therefore agree, and need no timestamps.
 */
export class Corrections {
  readonly #overlay: Overlay
  readonly #persistence: Persistence
  readonly #definitions: Definitions
  readonly #seen = new WeakMap<SharedQuery, Described>()
  /** News for results whose answer is on its way. They get it only if that answer does not come. */
  readonly #postponed = new WeakMap<SharedQuery, News>()
  /** Records that have left a result, perhaps because of a write that has not settled yet. */
  readonly #left = new Map<string, Level>()
  /** What each write did to those records. Its update forgets that once no result has them. */
  readonly #causes = new WeakMap<Update, Map<string, Touch>>()
  /** What the results in memory have yet to get. */
  #news: News = new Map()
  /** The same without the rows restored from storage, which may be older than a computed result. */
  #learned: News = new Map()

  constructor(overlay: Overlay, persistence: Persistence, definitions: Definitions) {
    this.#definitions = definitions
    this.#overlay = overlay
    this.#persistence = persistence
  }

  /** Finds the news since the last call, and applies it. */
  _sync(queries: readonly SharedQuery[], connected: boolean): void {
    const older = queries.filter(({ _waiting, _list }) => _waiting && _list?._rows.length)
    const isNeeded = older.length > 0 || this.#persistence._enabled || this.#overlay._store._hasLoose
    for (const query of queries) this.#compare(query, isNeeded)
    this.#decideLeft(queries)
    const news = this.#news
    const learned = this.#learned
    this.#news = new Map()
    this.#learned = new Map()
    if (news.size) this.#overlay._store._supersede(news)
    for (const query of older) this.#correct(query, query._origin?.reads ? learned : news, connected)
  }

  /** The live results have a write. */
  _settled(update: Update): void {
    for (const name of this.#causes.get(update)?.keys() ?? []) this.#left.delete(name)
    this.#publish(this.#newsOf(update, true))
  }

  /** The writes that have left the outbox, and that the results may not have yet. */
  _unsettled(): News {
    const news: News = new Map()
    for (const update of this.#overlay._updates.values()) {
      if (update._question !== undefined) addNews(news, this.#newsOf(update, false))
    }
    return news
  }

  _clear(): void {
    this.#left.clear()
    this.#news.clear()
    this.#learned.clear()
  }

  #publish(news: News, from?: SharedQuery): void {
    if (!news.size) return
    addNews(this.#news, news)
    addNews(this.#learned, news)
    this.#persistence._correct(news, from)
  }

  /** What a write has set. Once it has settled, a live result may have later values. */
  #newsOf(update: Update, hasSettled: boolean): News {
    const store = this.#overlay._store
    const news: News = new Map()
    for (const [name, { of, row, _columns }] of [...(this.#causes.get(update) ?? []), ...update._touched]) {
      const live = hasSettled ? store._results._live(of, name) : undefined
      if (row) news.set(name, pick({ ...row, ...live }, [...(_columns ?? Object.keys(row))]))
      else if (!live) news.set(name, null)
      news.set(anyOf(of), null)
    }
    // A write touches no record that the page does not hold.
    const { write, steps = [] } = this.#definitions._resolve(update._write).options
    for (const { of } of write ? [write] : steps) news.set(anyOf(of), null)
    return news
  }

  #compare(query: SharedQuery, isNeeded: boolean): void {
    const { _list: list } = query
    const before = this.#seen.get(query)
    if (!query._waiting || !list) this.#postponed.delete(query)
    // The description of rows that a server has rendered comes with the subscription.
    if (!list || !(query._shape || query._origin)) return void this.#seen.delete(query)
    if (before?.rows === list._rows) return
    const now = describe(query, list)
    // A result that was emptied here says nothing about what its next version has changed.
    if (query._lacksRows) this.#seen.delete(query)
    else this.#seen.set(query, now)
    if (!isNeeded || (before && list._epoch === CORRECTED)) return
    const isDenied = list._epoch === WITHDRAWN && !!before?.rows.length
    // A denial comes with an empty shape and no origin.
    const described = isDenied ? before : now
    const shape = recordShapeOf(described)
    if (!before && query._waiting) {
      // The device has all of this page's news, and perhaps that of other tabs.
      if (shape && this.#persistence._isNewest(list)) addNews(this.#news, changesOf(shape, [], list._rows)._news)
      return
    }
    const changes = shape && changesOf(shape, before?.rows ?? [], list._rows)
    const news: News = changes?._news ?? new Map()
    for (const [name, level] of changes?._left ?? []) this.#left.set(name, level)
    if (before && !sameRows(before.rows, list._rows)) {
      const names = [...news.keys(), ...(changes?._left.keys() ?? [])]
      for (const of of described.origin?.reads ?? names.map((name) => parseName(name).of)) news.set(anyOf(of), null)
    }
    if (isDenied) news.set(ANY_DENIED, null)
    this.#publish(news, query)
  }

  #decideLeft(queries: readonly SharedQuery[]): void {
    const ofTables = new Map<string, Set<string>>()
    const news: News = new Map()
    const { _results: results } = this.#overlay._store
    const sent = this.#left.size ? [...this.#overlay._updates.values()].filter(mayBeApplied) : []
    results._unchanging(() => {
      for (const [name, level] of this.#left) {
        for (const update of sent) {
          const touch = update._touched.get(name)
          if (touch && mayMove(level, touch, true)) cached(this.#causes, update, () => new Map()).set(name, touch)
        }
        if (sent.some((update) => this.#causes.get(update)?.has(name))) continue
        this.#left.delete(name)
        const ofTable = cached(ofTables, level.of, () => liveRecordsOf(level, queries))
        if (!ofTable.has(name) && !results._hasLive(level.of, name)) news.set(name, null)
      }
    })
    this.#publish(news)
  }

  #correct(query: SharedQuery, latest: News, connected: boolean): void {
    const { _list: list } = query
    if (!list || !(latest.size || this.#postponed.has(query))) return
    const news = cached(this.#postponed, query, (): News => new Map())
    addNews(news, latest)
    if (connected && query._expectsAnswer()) return
    this.#postponed.delete(query)
    const rows = this.#correctedRows(query, describe(query, list), news)
    if (rows === list._rows) return
    query._replace({ version: 0, epoch: CORRECTED, key: list._key, rows, sum: '' })
    this.#compare(query, false)
  }

  #correctedRows(query: SharedQuery, result: Described, news: News): readonly WireRow[] {
    const { rows } = result
    const shape = recordShapeOf(result)
    if (!shape) return isOutdated(result, news) ? [] : rows
    const { _results: results } = this.#overlay._store
    const holds = (name: string) =>
      results._indexesOf(localOf(query), parseName(name).of).some((index) => index._get(name))
    if (!result.origin && news.size < rows.length && ![...news.keys()].some(holds)) return rows
    return corrected(shape, shape.params, rows, news)
  }
}

const mayBeApplied = ({ _write, _question }: Update) => !!_write.sentAt || _question !== undefined
