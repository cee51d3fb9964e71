import { IndexeddbPersistence } from 'y-indexeddb'
import type { Doc } from 'yjs'
import { createTimer } from '../socket/timer.js'

/** A database that takes longer to open no longer holds back the document. It is merged later. */
const LOAD_PATIENCE_MS = 3000
const WRITABLE = 'writable'

/** The copy of one user's document in IndexedDB. */
export class DeviceCopy {
  /** Whether edits are being stored. */
  durable = false
  /** Whether the user could edit the document when it was last connected. */
  writable: boolean | undefined
  /** Resolves when the copy is in the document, or cannot be had in time. */
  readonly loaded: Promise<void>
  readonly #store: IndexeddbPersistence

  constructor(database: string, doc: Doc, changed: () => void) {
    this.#store = new IndexeddbPersistence(database, doc)
    const timer = createTimer()
    this.loaded = new Promise((resolve) => {
      timer._set(LOAD_PATIENCE_MS, resolve)
      // If the browser forbids storage, the document lives in memory.
      this.#load(changed).then(resolve, () => resolve())
    })
    void this.loaded.then(timer._clear)
  }

  async #load(changed: () => void): Promise<void> {
    const writable = await this.#store.get(WRITABLE)
    // A write to a database that was deleted would throw inside the editor's transaction.
    for (const event of ['versionchange', 'close']) {
      this.#store.db?.addEventListener(event, () => {
        this.close()
        changed()
      })
    }
    await this.#store.whenSynced
    this.writable = writable === undefined ? undefined : writable === 1
    this.durable = true
    changed()
  }

  setWritable(writable: boolean): void {
    if (this.durable && writable !== this.writable) this.#store.set(WRITABLE, Number(writable)).catch(() => {})
    this.writable = writable
  }

  close(): void {
    this.durable = false
    this.#store.destroy().catch(() => {})
  }

  delete(): void {
    this.durable = false
    this.#store.clearData().catch(() => {})
  }
}
