import { CORRECTED, WITHDRAWN } from '../query/list.js'
import type { SharedQuery } from '../query/query.js'
import type { Shape, WireRow } from '../socket/frames.js'
import { pick } from '../write/conflict.js'
import { parseName } from '../write/keys.js'
import type { Level } from './level-index.js'
import { mayMove } from './membership.js'
import { addNews, changesOf, corrected, type News } from './news.js'
import type { Overlay } from './overlay.js'
import type { Persistence } from './persistence.js'
import { cached } from './record-set.js'
import type { Touch } from './store.js'
import type { Update } from './types.js'

interface Version {
  readonly _shape: Shape
  readonly _rows: readonly WireRow[]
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
  readonly #seen = new WeakMap<SharedQuery, Version>()
  /** News for results whose answer is on its way. They get it only if that answer does not come. */
  readonly #postponed = new WeakMap<SharedQuery, News>()
  /** Records that have left a result, perhaps because of a write that has not settled yet. */
  readonly #left = new Map<string, Level>()
  /** What each write did to those records. Its update forgets that once no result has them. */
  readonly #causes = new WeakMap<Update, Map<string, Touch>>()
  /** What the results in memory have yet to get. */
  #news: News = new Map()

  constructor(overlay: Overlay, persistence: Persistence) {
    this.#overlay = overlay
    this.#persistence = persistence
  }

  /** Finds the news since the last call, and applies it. */
  _sync(queries: readonly SharedQuery[], connected: boolean): void {
    const older = queries.filter(({ _waiting, _list, _shape }) => _waiting && _list?._rows.length && _shape)
    const isNeeded = older.length > 0 || this.#persistence._enabled || this.#overlay._store._hasLoose
    for (const query of queries) this.#compare(query, isNeeded)
    this.#decideLeft()
    const news = this.#news
    this.#news = new Map()
    if (news.size) this.#overlay._store._supersede(news)
    for (const query of older) this.#correct(query, news, connected)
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
  }

  #publish(news: News, from?: SharedQuery): void {
    if (!news.size) return
    addNews(this.#news, news)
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
    }
    return news
  }

  #compare(query: SharedQuery, isNeeded: boolean): void {
    const { _list: list, _shape: shape } = query
    const before = this.#seen.get(query)
    if (!query._waiting || !list) this.#postponed.delete(query)
    if (!list || !shape) return void this.#seen.delete(query)
    if (before?._rows === list._rows) return
    this.#seen.set(query, { _shape: shape, _rows: list._rows })
    if (!isNeeded || (before && list._epoch === CORRECTED)) return
    if (!before && query._waiting) {
      // The device has all of this page's news, and perhaps that of other tabs.
      if (this.#persistence._isNewest(list)) addNews(this.#news, changesOf(shape, [], list._rows)._news)
      return
    }
    const described = list._epoch === WITHDRAWN && before ? before._shape : shape
    const { _news, _left } = changesOf(described, before?._rows ?? [], list._rows)
    for (const [name, level] of _left) this.#left.set(name, level)
    this.#publish(_news, query)
  }

  #decideLeft(): void {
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
        if (!results._hasLive(level.of, name)) news.set(name, null)
      }
    })
    this.#publish(news)
  }

  #correct(query: SharedQuery, latest: News, connected: boolean): void {
    const { _list: list, _shape: shape } = query
    if (!list || !shape || !(latest.size || this.#postponed.has(query))) return
    const news = cached(this.#postponed, query, (): News => new Map())
    addNews(news, latest)
    if (connected && query._expectsAnswer()) return
    this.#postponed.delete(query)
    const { _results: results } = this.#overlay._store
    const holds = (name: string) => results._indexesOf(query, parseName(name).of).some((index) => index._get(name))
    if (news.size < list._rows.length && ![...news.keys()].some(holds)) return
    const rows = corrected(shape, shape.params, list._rows, news)
    if (rows === list._rows) return
    query._replace({ version: 0, epoch: CORRECTED, key: list._key, rows, sum: '' })
    this.#seen.set(query, { _shape: shape, _rows: query._list?._rows ?? [] })
  }
}

const mayBeApplied = ({ _write, _question }: Update) => !!_write.sentAt || _question !== undefined
