import { fetchUpdates, IndexeddbPersistence } from 'y-indexeddb'
import * as Y from 'yjs'
import { createTimer } from '../../util/timer.js'
import { hasLapsed, lastConfirmation } from './confirmation.js'
import { type Copy, databaseOf, isSetAside, listCopies } from './copies.js'
import { Gate } from './gate.js'
import type { Lineage } from './lineage.js'
import { UnsavedMarks } from './marks.js'

/** A database that takes longer to open no longer holds back the document. It is merged later. */
const LOAD_PATIENCE_MS = 3000
/** The tab that makes an edit has this time to save it, before the others read it. */
const OTHER_TAB_MS = 300
const WRITABLE = 'writable'
const DENIED = 'denied'
const GENERATION = 'generation'
const ROW = 'row'
/** The key of a snapshot of what the server is known to have. A snapshot has no content. */
const SAVED = 'saved'
/** The key of what the user has written while the copy was withheld. The copy has that too. */
const OWN_EDITS = 'own'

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

export interface DeviceOptions {
  /** With this, the copy is that of an editor, and gets the edits of other tabs. */
  readonly changed?: () => void
  /** Whether a new copy starts from that of an earlier editor. */
  readonly inherits?: boolean
  /** Whether the content is withheld if the last confirmation of access has lapsed. */
  readonly limited?: boolean
}

/** The copy of one user's document in IndexedDB. */
export class DeviceCopy {
  /** Whether edits are being stored. */
  durable = false
  /** Whether the user could edit the document when it was last connected. */
  writable: boolean | undefined
  /** Whether the server's last answer was a denial. */
  wasDenied = false
  lineage: Lineage = {}
  /** Resolves when the copy is in the document, or cannot be had in time. */
  readonly loaded: Promise<void>
  /** Like `loaded`, however long it takes. */
  readonly complete: Promise<void>
  readonly #store: IndexeddbPersistence
  /** It exists only if the content may have to be withheld. */
  readonly #gate: Gate | undefined
  /** Whether anything that was loaded may have come from the server. */
  #wasConnected = false
  /** Whether the server has all that was loaded from the device. */
  #loadedIsSaved = false
  /** Whether the stored snapshot is that of the document. */
  #recorded = false
  /** Whether this tab or another may have erased the content after a denial. */
  #erased = false
  readonly #copy: Copy
  readonly #marks: UnsavedMarks
  readonly #changed: (() => void) | undefined
  readonly #reading = createTimer()
  #closed = false

  constructor(copy: Copy, doc: Y.Doc, { changed, inherits = false, limited }: DeviceOptions = {}) {
    this.#copy = copy
    this.#changed = changed
    this.#marks = new UnsavedMarks(databaseOf(copy))
    this.#marks.noteRead(this.#marks.refresh())
    const confirmedAt = lastConfirmation(copy)
    if (limited && hasLapsed(confirmedAt)) this.#gate = new Gate(doc, () => this.#storeOwnEdits())
    this.#store = new IndexeddbPersistence(databaseOf(copy), this.#gate?.stored ?? doc)
    doc.on('update', () => {
      this.#recorded = false
    })
    // If the browser forbids storage, the document lives in memory.
    this.complete = this.#load(inherits && copy.editorVersion > 0 && !copy.serial).catch(() => {})
    const timer = createTimer()
    this.loaded = new Promise((resolve) => {
      timer._set(LOAD_PATIENCE_MS, resolve)
      void this.complete.then(resolve)
    })
    void this.loaded.then(timer._clear)
  }

  /** Whether any tab is known to have made an edit that the server has not acknowledged. */
  get unsaved(): boolean {
    return this.durable && this.#marks.any
  }

  get mayBeUnsaved(): boolean {
    return this.unsaved || !this.#loadedIsSaved
  }

  /**
   * Whether it has changes although its user may not write. An editor makes such changes by itself
   * when it deletes content that it does not know.
   */
  get isSuspect(): boolean {
    return this.writable === false && this.mayBeUnsaved
  }

  /** Whether an update with some origin is the stored copy, whose lineage is not known yet. */
  isLoading(origin: unknown): boolean {
    return origin === this.#store && !this.durable && !this.#closed
  }

  /** Whether the copy has content that the document does not get before {@link release}. */
  get isWithheld(): boolean {
    return this.#gate?.isOpen === false && this.#wasConnected && this.content.store.clients.size > 0
  }

  /** The document together with what is withheld from it. */
  get content(): Y.Doc {
    return this.#store.doc
  }

  /** Gives the document what was withheld. */
  release(): void {
    if (!this.#gate || this.#gate.isOpen) return
    // A copy that is still loading has not been judged, so it arrives like any other late one.
    this.#gate.open(this.durable ? this.#gate : this.#store)
  }

  #storeOwnEdits(): void {
    if (this.#gate) this.#set(OWN_EDITS, this.#gate.ownEdits)
  }

  async #load(inherits: boolean): Promise<void> {
    const keys = [WRITABLE, SAVED, DENIED, GENERATION, ROW, OWN_EDITS]
    const values = await Promise.all(keys.map((key) => this.#store.get(key)))
    const [writable, saved, denied, generation, row, ownEdits] = values
    // A write to a database that was deleted would throw inside the editor's transaction.
    for (const event of ['versionchange', 'close']) {
      this.#store.db?.addEventListener(event, () => {
        this.close()
        this.#changed?.()
      })
    }
    await this.#store.whenSynced
    this.writable = writable === undefined ? undefined : writable === 1
    this.wasDenied = denied === 1
    const isEmpty = this.#store.doc.store.clients.size === 0
    const known: Lineage = JSON.parse(row ?? '{}')
    this.lineage = {
      ...known,
      // Earlier clients have stored no generation.
      generation: generation ?? (writable === undefined || isEmpty ? undefined : 0),
      saved: saved instanceof ArrayBuffer ? Y.decodeSnapshot(new Uint8Array(saved)).sv : undefined,
    }
    const wasOnlyDenied = this.wasDenied && !!this.lineage.editedAt
    this.#wasConnected = generation !== undefined || (writable !== undefined && !wasOnlyDenied)
    this.#loadedIsSaved = isSaved(this.#store.doc, saved)
    if (this.#closed) return
    this.durable = true
    if (this.#loadedIsSaved) this.#marks.clear()
    else if (saved === undefined && this.writable !== false && !this.#marks.any) this.#marks.set()
    if (this.#changed) globalThis.addEventListener?.('storage', this.#marked)
    if (inherits && isEmpty && writable === undefined) await this.#inherit()
    // The time of the last opening serves a device whose `localStorage` is full.
    if (!this.#wasConnected || !hasLapsed(this.lineage.openedAt)) this.release()
    else if (ownEdits instanceof ArrayBuffer) this.#gate?.restore(ownEdits)
    if (this.#changed) this.#followOtherTabs()
  }

  /** Begins with the copy of the newest earlier editor, which stays for its tabs. */
  async #inherit(): Promise<void> {
    const { prefix, name, editorVersion } = this.#copy
    const all = await listCopies(prefix)
    const earlier = all.filter((copy) => copy.name === name && copy.editorVersion < editorVersion && !isSetAside(copy))
    const [newest] = earlier.sort((a, b) => b.editorVersion - a.editorVersion)
    if (!newest) return
    const doc = new Y.Doc()
    const source = new DeviceCopy(newest, doc)
    await source.loaded
    const hasConnected = this.lineage.generation !== undefined || this.wasDenied
    if (this.durable && source.durable && !source.isSuspect && !hasConnected) {
      this.setLineage(source.lineage)
      this.#wasConnected = source.#wasConnected
      if (source.writable !== undefined) this.#setWritable(source.writable)
      Y.applyUpdate(this.#store.doc, Y.encodeStateAsUpdate(doc))
      this.#loadedIsSaved = !source.mayBeUnsaved && !this.unsaved
      if (this.#loadedIsSaved) this.settled(false)
      else this.edited()
    }
    source.close()
    doc.destroy()
  }

  readonly #marked = ({ key }: StorageEvent) => {
    if (this.#marks.concerns(key)) this.#followOtherTabs()
  }

  #followOtherTabs(): void {
    this.#marks.refresh()
    if (!this.#marks.unread) this.#reading._clear()
    else if (!this.#reading._on) this.#reading._set(OTHER_TAB_MS, () => void this.#read().catch(() => {}))
    this.#changed?.()
  }

  async #read(): Promise<void> {
    const marks = this.#marks.refresh()
    await fetchUpdates(this.#store)
    this.#marks.noteRead(marks)
    if (this.durable) this.#followOtherTabs()
  }

  /** Notes an edit that did not come from the server. */
  edited(): void {
    if (!this.durable) return
    const { generation, editedAt } = this.lineage
    if (generation === undefined && !editedAt) this.setLineage({ editedAt: Date.now() })
    this.#marks.set()
    // Another tab may read the copy before the edit is in it, so the mark changes again afterwards.
    this.#store.db?.transaction('updates').addEventListener('complete', () => this.durable && this.#marks.renew())
  }

  /** Stores all but the state vector, which is part of the saved snapshot. */
  setLineage(lineage: Lineage): void {
    const { generation, marks, editedAt, authors, openedAt } = lineage
    if (generation !== undefined && generation !== this.lineage.generation) this.#set(GENERATION, generation)
    this.#set(ROW, JSON.stringify({ marks, editedAt, authors, openedAt }))
    this.lineage = lineage
  }

  /** Notes that this page has no unsaved edit. If `complete`, the server has the whole document. */
  settled(complete: boolean): void {
    this.#loadedIsSaved ||= complete
    if (complete && this.durable) this.#marks.clear()
    if (!this.durable || !this.#loadedIsSaved || this.#recorded) return
    this.#recorded = true
    this.#set(SAVED, Y.encodeSnapshot(Y.snapshot(this.#store.doc)).slice().buffer)
  }

  /** Erases the content unless it has unsaved edits. No tab can add one during the transaction. */
  denied(): void {
    this.#setWritable(false)
    this.#setDenied(true)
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
    this.#setDenied(false)
    this.#forgetOwnEdits()
    this.restoreErased()
  }

  /** Stores the content again if a denial has erased it. The write outlasts {@link close}. */
  restoreErased(): void {
    if (this.durable && this.#erased) {
      const updates = this.#store.db?.transaction('updates', 'readwrite').objectStore('updates')
      updates?.add(Y.encodeStateAsUpdate(this.content))
    }
    this.#erased = false
  }

  #forgetOwnEdits(): void {
    if (this.durable) this.#store.del(OWN_EDITS).catch(() => {})
  }

  #setWritable(writable: boolean): void {
    if (writable !== this.writable) this.#set(WRITABLE, Number(writable))
    this.writable = writable
  }

  #setDenied(denied: boolean): void {
    if (denied !== this.wasDenied) this.#set(DENIED, Number(denied))
    this.wasDenied = denied
  }

  #set(key: string, value: number | string | ArrayBuffer): void {
    if (this.durable) this.#store.set(key, value).catch(() => {})
  }

  close(): void {
    this.#closed = true
    this.durable = false
    this.#reading._clear()
    globalThis.removeEventListener?.('storage', this.#marked)
    this.#store.destroy().catch(() => {})
  }
}
