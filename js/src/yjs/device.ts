import { IndexeddbPersistence, storeState } from 'y-indexeddb'
import * as Y from 'yjs'
import { createTimer } from '../socket/timer.js'

/** A database that takes longer to open no longer holds back the document. It is merged later. */
const LOAD_PATIENCE_MS = 3000
const WRITABLE = 'writable'
/** The key of a snapshot of what the server is known to have. A snapshot has no content. */
const SAVED = 'saved'

/**
 * Whether a document is empty or as it was saved. Comparing the content also finds the edits of
 * other tabs, and of earlier clients, which keep no record.
 */
function isSaved(doc: Y.Doc, saved: unknown): boolean {
  const { clients, pendingStructs, pendingDs } = doc.store
  if (pendingStructs || pendingDs) return false
  if (clients.size === 0) return true
  return saved instanceof ArrayBuffer && Y.equalSnapshots(Y.snapshot(doc), Y.decodeSnapshot(new Uint8Array(saved)))
}

/** The copy of one user's document in IndexedDB. */
export class DeviceCopy {
  /** Whether edits are being stored. */
  durable = false
  /** Whether the user could edit the document when it was last connected. */
  writable: boolean | undefined
  /** Resolves when the copy is in the document, or cannot be had in time. */
  readonly loaded: Promise<void>
  readonly #store: IndexeddbPersistence
  /** Whether the server has all that was loaded from the device. */
  #loadedIsSaved = false
  /** Whether the stored snapshot is that of the document. */
  #recorded = false
  /** Whether this tab or another may have erased the content after a denial. */
  #erased = false

  constructor(database: string, doc: Y.Doc, changed: () => void) {
    this.#store = new IndexeddbPersistence(database, doc)
    doc.on('update', () => {
      this.#recorded = false
    })
    const timer = createTimer()
    this.loaded = new Promise((resolve) => {
      timer._set(LOAD_PATIENCE_MS, resolve)
      // If the browser forbids storage, the document lives in memory.
      this.#load(changed).then(resolve, () => resolve())
    })
    void this.loaded.then(timer._clear)
  }

  async #load(changed: () => void): Promise<void> {
    const [writable, saved] = await Promise.all([this.#store.get(WRITABLE), this.#store.get(SAVED)])
    // A write to a database that was deleted would throw inside the editor's transaction.
    for (const event of ['versionchange', 'close']) {
      this.#store.db?.addEventListener(event, () => {
        this.close()
        changed()
      })
    }
    await this.#store.whenSynced
    this.writable = writable === undefined ? undefined : writable === 1
    this.#loadedIsSaved = isSaved(this.#store.doc, saved)
    this.durable = true
    changed()
  }

  /** Notes that this page has no unsaved edit. If `complete`, the server has the whole document. */
  settled(complete: boolean): void {
    this.#loadedIsSaved ||= complete
    if (!this.durable || !this.#loadedIsSaved || this.#recorded) return
    this.#recorded = true
    this.#store.set(SAVED, Y.encodeSnapshot(Y.snapshot(this.#store.doc)).slice().buffer).catch(() => {})
  }

  /** Erases the content unless it has unsaved edits. No tab can add one during the transaction. */
  denied(): void {
    this.#setWritable(false)
    if (!this.durable || !this.#store.db) return
    this.#erased = true
    clearTimeout(this.#store._storeTimeoutId) // A compaction would store the content again.
    const transaction = this.#store.db.transaction(['updates', 'custom'], 'readwrite')
    const saved = transaction.objectStore('custom').get(SAVED)
    const updates = transaction.objectStore('updates').getAll()
    updates.onsuccess = () => {
      const stored = new Y.Doc()
      for (const update of updates.result) Y.applyUpdate(stored, update)
      if (isSaved(stored, saved.result)) transaction.objectStore('updates').clear()
      stored.destroy()
    }
  }

  granted(writable: boolean): void {
    this.#setWritable(writable)
    if (this.durable && this.#erased) storeState(this.#store).catch(() => {})
    this.#erased = false
  }

  #setWritable(writable: boolean): void {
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
