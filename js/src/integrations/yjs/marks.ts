import { storedKeys } from '../../client/document-copies.js'
import { kept } from '../../local/disk.js'
import { deviceStorage } from '../../util/platform.js'

/** The values of some marks at one moment, by key. */
export type MarkValues = ReadonlyMap<string, string | null>

/**
 * The marks that say that a copy has unsaved edits. They are in `localStorage`, so that `signOut`
 * can count them at once, and so that other tabs get an event.
 *
 * Each writer has its own mark, whose value changes with each edit. Another tab removes that only
 * if it has read the copy since the last change, and the server has all that it has read.
 */
export class UnsavedMarks {
  readonly #prefix: string
  readonly #own: string
  #edits = 0
  #isSet = false
  #others: MarkValues = new Map()
  /** The marks of other tabs whose edits this one has read. */
  #read: MarkValues = new Map()

  constructor(database: string) {
    this.#prefix = `${database}\t`
    this.#own = this.#prefix + Math.random().toString(36).slice(2)
  }

  get any(): boolean {
    return this.#isSet || this.#others.size > 0
  }

  /** Whether another tab has marked edits that this one has not read. */
  get unread(): boolean {
    return [...this.#others].some(([key, value]) => this.#read.get(key) !== value)
  }

  concerns(key: string | null): boolean {
    return !!key?.startsWith(this.#prefix)
  }

  /** Returns the present marks of other tabs. */
  refresh(): MarkValues {
    const keys = storedKeys(this.#prefix).filter((key) => key !== this.#own)
    this.#others = new Map(keys.map((key) => [key, deviceStorage().getItem(key)]))
    return this.#others
  }

  /** Notes that the copy was read after the marks had some values. */
  noteRead(values: MarkValues): void {
    this.#read = values
  }

  set(): void {
    this.#isSet = true
    this.#edits++
    kept(this.#own, String(this.#edits))
  }

  /** Changes the value of this tab's mark, if it has one. */
  renew(): void {
    if (this.#isSet) this.set()
  }

  /** Notes that the server has all that this tab has written or read. */
  clear(): void {
    if (!this.any) return
    this.#isSet = false
    kept(this.#own, undefined)
    for (const [key, value] of this.refresh()) if (this.#read.get(key) === value) kept(key, undefined)
    this.refresh()
  }
}
