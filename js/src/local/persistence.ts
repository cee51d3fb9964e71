import type { LinkedClient } from '../client/client.js'
import { sameIdentity } from '../protocol/identity.js'
import type { List } from '../query/list.js'
import { queriesOf, type SharedQuery } from '../query/shared-query.js'
import { isHidden, onLeave, onVisibilityChange } from '../util/platform.js'
import { createCache } from './cache.js'
import { kept, recalled } from './disk.js'
import type { Author } from './identity.js'
import type { Keeper } from './keeper.js'
import type { News } from './news.js'
import type { Overlay } from './overlay.js'
import { storageOf } from './storage.js'
import type { CachedList } from './stored-list.js'
import { MAX_AGE_MS, StoredLists } from './stored-lists.js'
import type { LocalOptions } from './types.js'

/**
 * What a hidden page leaves in localStorage, where the next one can read it synchronously. The text
 * among the results is the revision of the storage, and they are outdated once that has changed.
 */
type Handover = readonly [user?: string, at?: number, ...lists: ([string, CachedList] | string)[]]

/** The `persist` option: keeps query results on the device, separately for each author. */
export class Persistence {
  readonly #client: LinkedClient
  readonly #options: LocalOptions
  readonly #key: string
  readonly #keeper: Keeper | undefined
  readonly #unsettled: () => News
  readonly #overlay: Overlay
  #author: Author | undefined
  #lists: StoredLists | undefined
  #cache: ReturnType<typeof createCache> | undefined
  #handedOver = false

  /** `unsettled` gives the applied writes that the results may not have yet. */
  constructor(
    client: LinkedClient,
    options: LocalOptions,
    keeper: Keeper | undefined,
    unsettled: () => News,
    overlay: Overlay,
  ) {
    this.#overlay = overlay
    this.#keeper = keeper
    this.#unsettled = unsettled
    this.#client = client
    this.#options = options
    this.#key = `tidewire ${client._options.url}`
    if (!options.persist) return
    onVisibilityChange(() => this._save(isHidden()))
    // A tab that closes in the background has been hidden all along.
    onLeave(() => this.#lists?._leave())
  }

  /** Shows an author's results from now on. `_clear` must come before another user. */
  _open(author: Author): void {
    const previous = this.#author
    if (previous && previous.identity === author.identity) return
    this.#author = author
    this.#cache?._close()
    if (!sameIdentity(previous?.identity, author.identity)) {
      for (const query of queriesOf(this.#client)) if (query._waiting) query._forget()
    }
    const { persist } = this.#options
    const storage = storageOf(this.#options)
    const [user, at = 0, ...lists] = (persist ? recalled(this.#key) : []) as Handover
    this.#lists ??= new StoredLists({ user: author.user, server: String(this.#client._options.url), storage })
    const revision = lists.find((entry) => typeof entry === 'string')
    const isCurrent = user === author.user && Date.now() - at < MAX_AGE_MS && revision === this.#lists._revision
    const handover = new Map(isCurrent ? lists.filter((entry) => Array.isArray(entry)) : [])
    // A page that persists nothing still deletes, at sign-out, what other pages have persisted.
    const only =
      typeof persist === 'object' ? persist.map((query) => query({} as never).query) : persist ? undefined : []
    this.#cache = createCache(this.#client, this.#overlay, this.#lists, handover, only, author.identity, this.#keeper)
  }

  get _enabled(): boolean {
    return !!this.#options.persist
  }

  /** Loads the results of new queries, and calls `correct`. */
  _sync(correct: () => void): void {
    const cache = this._enabled ? this.#cache : undefined
    cache?._omit(this.#overlay._twins())
    cache?._seal(this.#unsettled)
    cache?._load()
    correct()
  }

  /** Stores the results that have changed, or of which other rows must be left out now. */
  _store(): void {
    const cache = this._enabled ? this.#cache : undefined
    cache?._omit(this.#overlay._twins())
    if (cache?._store() && this.#handedOver) this._save(false)
  }

  /** Applies the news of a query or a write to the stored results. */
  _correct(news: News, from?: SharedQuery): void {
    if (this._enabled) this.#cache?._correct(news, from)
    if (this.#handedOver) this._save(false)
  }

  /** Discards a result that was restored before its definition was known, if that is another. */
  _check(query: SharedQuery): void {
    this.#cache?._check(query)
  }

  /** Whether a result was restored with all that the device knows of its records. */
  _isNewest(list: List): boolean {
    return !!this.#cache?._isNewest(list)
  }

  /** Writes the handover, with or without query results. */
  _save(withResults: boolean): void {
    if (!this.#options.persist || !this.#author) return
    this.#handedOver = withResults
    const head = [JSON.stringify(this.#author.user), Date.now()]
    const lists = [...((withResults && this.#cache?._leave(this.#unsettled())) || [])]
    const revision = this.#lists?._revision
    if (lists.length && revision) lists.push(JSON.stringify(revision))
    // There may be no room for the results.
    if (!kept(this.#key, `[${[...head, ...lists]}]`)) kept(this.#key, `[${head}]`)
  }

  /** Deletes the user's results. */
  _clear(): void {
    const cache = this.#cache
    this.#author = this.#cache = this.#lists = undefined
    kept(this.#key)
    cache?._clear()
  }
}
