import { storedKeys } from '../client/document-copies.js'
import { deviceStorage } from '../util/platform.js'
import { type DiskOptions, kept, recalled, stringify } from './disk.js'
import type { CachedList } from './stored-list.js'

/** The text of all of a user's entries. It is read and written while the page waits. */
const MAX_TEXT = 500_000
/** A result with more rows is unlikely to fit, so it is not even serialized. */
const MAX_ROWS = 5000

export type Unwritten = readonly [list: CachedList, liveAt: number]

/**
 * Results that stopped being live before storage had them. A reload aborts a transaction, so they
 * wait in localStorage, where every tab corrects them and any tab's next transaction finds them.
 *
 * Each has its own key. Tabs lose their connections at the same moment, and would overwrite each
 * other's changes to a shared one.
 */
export class UnwrittenLists {
  readonly #prefix: string

  constructor({ server, user }: DiskOptions) {
    this.#prefix = `tidewire:unwritten ${server} ${JSON.stringify(user)} `
  }

  _get(key: string): Unwritten | undefined {
    const entry = recalled(this.#prefix + key) as Unwritten
    return Array.isArray(entry[0]?.rows) ? entry : undefined
  }

  _all(): Map<string, Unwritten> {
    const all = new Map<string, Unwritten>()
    for (const name of storedKeys(this.#prefix)) {
      const key = name.slice(this.#prefix.length)
      const entry = this._get(key)
      if (entry) all.set(key, entry)
    }
    return all
  }

  /** Replaces an entry. Without a result, or without room for it, the entry is deleted. */
  _set(key: string, list?: CachedList, liveAt = Date.now()): void {
    kept(this.#prefix + key)
    const text = list && list.rows.length <= MAX_ROWS && stringify([list, liveAt])
    if (!text) return
    const used = storedKeys(this.#prefix).reduce((sum, name) => sum + String(deviceStorage()[name]).length, 0)
    if (used + text.length <= MAX_TEXT) kept(this.#prefix + key, text)
  }

  /** Deletes the entries that have not changed since they were read. */
  _remove(entries: ReadonlyMap<string, Unwritten>): void {
    for (const [key, entry] of entries) if (stringify(this._get(key)) === stringify(entry)) this._set(key)
  }

  _clear(): void {
    for (const name of storedKeys(this.#prefix)) kept(name)
  }
}
