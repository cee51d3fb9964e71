import type { Columns } from '../definitions/tx.js'
import { WITHDRAWN } from '../query/list.js'
import { randomId } from '../util/id.js'
import { IS_NATIVE, isAndroid } from '../util/platform.js'
import { createTimer } from '../util/timer.js'
import { type Disk, type DiskOptions, kept, openDisk, recalled, type Shelf, stringify } from './disk.js'
import { addNews, type News } from './news.js'
import { ALL_LISTS, type CachedList, contentsOf, correctedList, hashOf, listKey, parseList } from './stored-list.js'
import { type Unwritten, UnwrittenLists } from './unwritten-lists.js'

// The shelf begins anew when this changes: pages with another layout do not understand the lists.
const INDEX = 'index 1'
const WRITE_MS = 1000
/** A result with more rows is written when the page is idle. */
const LARGE_ROWS = 1000
const MAX_LISTS = 200
const MAX_TEXT = 50 * 2 ** 20
// On Android, AsyncStorage holds 6 MB, which the application and the outbox need too, and it cannot
// read back a value of over 2 MB.
const ANDROID_MAX_BYTES = 4_000_000
const ANDROID_MAX_LIST_BYTES = 1_000_000
/** If more news than this cannot be stored, all results are given up. */
const MAX_UNSTORED_TEXT = 500_000
export const MAX_AGE_MS = 30 * 86_400_000

/** An earlier client stores no `contents`, and drops them when it uses a result. */
type Index = Map<string, [usedAt: number, size: number, contents?: number[] | undefined]>

const parseIndex = (text: string | null | undefined): Index => new Map(JSON.parse(text || '[]'))

type Lists = ReadonlyMap<string, CachedList | undefined>

/** What one transaction writes. */
class Batch {
  /** Results that were live until the batch ended. One that is undefined was only used. */
  readonly _lists = new Map<string, CachedList | undefined>()
  /** For all other results. */
  readonly _news: News = new Map()
  /** The records whose news has values that the application does not persist. */
  readonly _private = new Set<string>()
  /** If set, these results replace all others. Only those that the device lacks are written. */
  _only: Lists | undefined

  /** What must not be forgotten if the batch is never written. */
  _essentials(): News {
    const news = new Map(this._news)
    for (const name of this._private) news.set(name, null)
    for (const [key, list] of this._lists) {
      if (list && (!list.shape || list.epoch === WITHDRAWN)) news.set(listKey(key), null)
    }
    return news
  }
}

/**
 * A user's query results on the device: 200, 50 MiB, and 30 days from their last use. The least
 * used go first, and Android has smaller bounds. Whatever is wrong with the storage, the page only
 * has no results from it.
 *
 * # No outdated rows
 * The transaction that stores live results also corrects the others. If it fails, or the page
 * closes first, its news goes to localStorage. Every tab applies that to what it reads, and the
 * next transaction of any tab stores it. Tabs need no clock, because each writes only what is live.
 * A phone has no localStorage, so there a failed transaction deletes all results.
 *
 * # No lost rows
 * News cannot add a row, so a result that ends before it is stored goes to {@link UnwrittenLists}.
 */
export class StoredLists {
  readonly #disk: Disk
  readonly #timer = createTimer()
  readonly #unstoredKey: string
  readonly #revisionKey: string
  readonly #unwritten: UnwrittenLists
  readonly #committed = new WeakSet<CachedList>()
  #batch = new Batch()
  /** Batches that have ended and are being written, the oldest first. */
  readonly #writing = new Set<Batch>()
  #written = Promise.resolve()
  /** The news of failed transactions, where there is no localStorage. */
  #unstored: News = new Map()
  /** The revision that this page knows all of. Null once another tab has made one. */
  #known: unknown
  #holdings: (() => Lists | undefined) | undefined

  constructor(options: DiskOptions) {
    this.#disk = openDisk(options)
    this.#unwritten = new UnwrittenLists(options)
    this.#unstoredKey = `tidewire:unstored ${options.server} ${options.user}`
    this.#revisionKey = `tidewire:revision ${options.server} ${options.user}`
    this.#known = this._revision
  }

  /** Changes whenever any tab has news. */
  get _revision(): unknown {
    return recalled(this.#revisionKey)[0]
  }

  /** Whether the device has no news that this page lacks. */
  get _knowsAll(): boolean {
    return this.#known === this._revision
  }

  /** Resolves with undefined if there is none. Never rejects. */
  async get(key: string): Promise<CachedList | undefined> {
    const live = this.#batch._lists.get(key)
    if (live) return live
    const [unwritten, liveAt = 0] = this.#unwritten._get(key) ?? []
    if (unwritten && Date.now() - liveAt < MAX_AGE_MS) {
      this.put(key, undefined)
      return correctedList(key, unwritten, this.#batch._news)
    }
    try {
      await this.#written
      const news = this.#readUnstored()
      const [index, text] = await this.#disk._run('lists', (shelf) =>
        Promise.all([shelf._get(INDEX), shelf._get(listKey(key))]),
      )
      const known = parseIndex(index).get(key)
      const list = parseList(text)
      if (!known || !list || Date.now() - known[0] > MAX_AGE_MS) return undefined
      this.put(key, this.#batch._lists.get(key))
      for (const batch of [...this.#writing, this.#batch]) addNews(news, batch._news)
      return correctedList(key, list, news)
    } catch {
      return undefined
    }
  }

  /** The names of the stored results, the last used first. Never rejects. */
  async _keys(): Promise<string[]> {
    const unwritten = this.#unwritten._all().keys()
    const read = async (shelf: Shelf<string>) => [...parseIndex(await shelf._get(INDEX)).keys()]
    const stored = await this.#disk._run('lists', read).catch(() => [])
    return [...new Set([...unwritten, ...stored])]
  }

  /** Makes each write, and one within a second, replace all results with those of `holdings`. */
  _holdOnly(holdings: () => Lists | undefined): void {
    this.#holdings = holdings
    this.#batch._only = holdings()
    for (const key of this.#batch._lists.keys()) if (!this.#batch._only?.has(key)) this.#batch._lists.delete(key)
    this.#schedule()
  }

  /** Stores a live result within a second. Call `_seal` as soon as it is no longer live. */
  put(key: string, list: CachedList | undefined): void {
    this.#batch._lists.set(key, list)
    this.#schedule()
  }

  /** Corrects the stored results. Private values only replace those that are stored already. */
  _correct(news: News, isPrivate: boolean): void {
    addNews(this.#batch._news, news)
    if (isPrivate) for (const name of news.keys()) this.#batch._private.add(name)
    this.#schedule()
  }

  /** Writes now. `ending` has the results that were live until now, as they were last put. */
  _seal(ending: readonly (readonly [key: string, list: CachedList])[]): void {
    const lacking = ending.filter(([, list]) => !this.#committed.has(list))
    for (const [key, list] of lacking) this.put(key, list)
    void this.write()
    for (const [key, list] of lacking) this.#unwritten._set(key, list)
  }

  /** Writes now. Never rejects. */
  write(): Promise<void> {
    this.#timer._clear()
    const batch = this.#batch
    if (!batch._lists.size && !batch._news.size && !batch._only) return this.#written
    // If the connection has just ended, the names still hold, but their rows may be older.
    const names = batch._only && new Map([...batch._only.keys()].map((key) => [key, undefined]))
    batch._only = this.#holdings?.() ?? names
    this.#batch = new Batch()
    this.#correctUnwritten(batch)
    this.#writing.add(batch)
    this.#written = this.#written.then(() => this.#store(batch))
    if (batch._essentials().size) {
      const knewAll = this._knowsAll
      kept(this.#revisionKey, JSON.stringify([randomId()]))
      this.#known = knewAll ? this._revision : null
    }
    return this.#written
  }

  /** Writes now, in a page that may end before storage responds. */
  _leave(): void {
    void this.write()
    // A phone cannot keep the news, and too much of it would give up all results for nothing.
    if (IS_NATIVE && !globalThis.localStorage) return
    for (const batch of this.#writing) this.#keepUnstored(batch)
  }

  /** Deletes all results: the user has signed out. */
  clear(): Promise<void> {
    this.#batch = new Batch()
    this.#writing.clear()
    this.#unwritten._clear()
    kept(this.#unstoredKey)
    kept(this.#revisionKey)
    return this.#deleteStored()
  }

  close(): void {
    void this.write().then(this.#disk._close)
  }

  #deleteStored(): Promise<void> {
    return this.#disk._run('lists', async (shelf) => shelf._clear()).catch(() => {})
  }

  #schedule(): void {
    if (this.#timer._on) return
    this.#timer._set(WRITE_MS, () => {
      const isLarge = [...this.#batch._lists.values()].some((list) => list && list.rows.length > LARGE_ROWS)
      if (isLarge && 'requestIdleCallback' in globalThis) requestIdleCallback(() => this.write(), { timeout: WRITE_MS })
      else void this.write()
    })
  }

  #correctUnwritten({ _lists: lists, _news: news, _only: only }: Batch): void {
    for (const [key, [list, liveAt]] of this.#unwritten._all()) {
      const next = only && !only.has(key) ? undefined : (lists.get(key) ?? correctedList(key, list, news))
      if (next !== list) this.#unwritten._set(key, next, liveAt)
    }
  }

  async #store(batch: Batch, isRetry = false): Promise<void> {
    if (!this.#writing.has(batch)) return
    const unstored = this.#readUnstored()
    const before = stringify([...unstored])
    const news = addNews(unstored, batch._news)
    try {
      const moved = await this.#disk._run('lists', async (shelf) => {
        // Unwritten results are newer than every batch that has ended, so they go with the last.
        const unwritten = this.#writing.size > 1 ? new Map() : this.#unwritten._all()
        await update(shelf, batch, news, unwritten)
        return unwritten
      })
      this.#unwritten._remove(moved)
      for (const list of batch._lists.values()) if (list) this.#committed.add(list)
      if (stringify([...this.#readUnstored()]) === before) {
        this.#unstored.clear()
        kept(this.#unstoredKey)
      }
    } catch {
      if (this.#writing.has(batch)) this.#keepUnstored(batch)
      if (IS_NATIVE) await this.#deleteStored()
      // The batch may fit now that the other results are gone.
      if (IS_NATIVE && !isRetry) return this.#store(batch, true)
    }
    this.#writing.delete(batch)
  }

  #readUnstored(): News {
    const entries = recalled(this.#unstoredKey).filter(Array.isArray) as [string, Columns | null][]
    return addNews(new Map(entries), this.#unstored)
  }

  #keepUnstored(batch: Batch): void {
    const news = addNews(this.#readUnstored(), batch._essentials())
    if (!news.size) return
    const everything: News = new Map([[ALL_LISTS, null]])
    const text = stringify([...news])
    const fits = !!text && text.length <= MAX_UNSTORED_TEXT
    const isKept = (fits && kept(this.#unstoredKey, text)) || kept(this.#unstoredKey, stringify([...everything]))
    if (isKept) this.#unstored.clear()
    else this.#unstored = fits ? news : everything
  }
}

/** Returns the room that a result takes. Android counts bytes, also those of its name and index. */
function sizeOf(key: string, json: string, contents: readonly number[]): number {
  if (!isAndroid()) return json.length
  return new TextEncoder().encode(`${listKey(key)}${json}${key}${contents}`).length
}

/** Corrects the stored results, adds those of a batch, and evicts what exceeds the bounds. */
async function update(
  shelf: Shelf<string>,
  { _lists: lists, _only: only }: Batch,
  news: News,
  unwritten: ReadonlyMap<string, Unwritten>,
): Promise<void> {
  const text = news.has(ALL_LISTS) ? undefined : await shelf._get(INDEX)
  if (!text) shelf._clear()
  const index = parseIndex(text)
  const now = Date.now()
  // These texts are written last, when the evicted results have made room.
  const texts = new Map<string, string>()
  function set(key: string, list: CachedList | undefined, usedAt = now): void {
    const json = list && stringify(list)
    if (list && json) {
      const contents = contentsOf(list)
      texts.set(key, json)
      index.set(key, [usedAt, sizeOf(key, json, contents), contents])
    } else {
      texts.delete(key)
      index.delete(key)
      shelf._set(listKey(key))
    }
  }

  for (const key of index.keys()) if (only && !only.has(key)) set(key, undefined)
  const changed = new Set([...news.keys()].map(hashOf))
  for (const [key, [usedAt, size, contents]] of news.size ? index : []) {
    const mayChange = !contents || news.has(listKey(key)) || contents.some((hash) => changed.has(hash))
    if (!mayChange || lists.get(key)) continue
    const list = parseList(await shelf._get(listKey(key)))
    const next = list && correctedList(key, list, news)
    if (list && next === list) index.set(key, [usedAt, size, contents ?? contentsOf(list)])
    else set(key, next, usedAt)
  }
  for (const [key, [list, liveAt]] of unwritten) set(key, list, liveAt)
  for (const [key, list] of lists) {
    const entry = index.get(key)
    if (list && !unwritten.has(key)) set(key, list)
    else if (entry) entry[0] = now
  }
  for (const [key, list] of only ?? []) if (list && !index.has(key)) set(key, list)

  let room = isAndroid() ? ANDROID_MAX_BYTES : MAX_TEXT
  const largest = isAndroid() ? ANDROID_MAX_LIST_BYTES : MAX_TEXT
  const newestFirst = [...index].sort(([, [a]], [, [b]]) => b - a)
  for (const [i, [key, [usedAt, size]]] of newestFirst.entries()) {
    if (i < MAX_LISTS && size <= Math.min(room, largest) && now - usedAt < MAX_AGE_MS) room -= size
    else set(key, undefined)
  }
  for (const [key, json] of texts) shelf._set(listKey(key), json)
  shelf._set(INDEX, JSON.stringify(newestFirst.filter(([key]) => index.has(key))))
}
