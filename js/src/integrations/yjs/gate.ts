import * as Y from 'yjs'

/**
 * Keeps a stored copy out of the page's document. The page's edits always reach the copy, so they
 * are stored as usual. Content passes the other way only once the gate is open.
 */
export class Gate {
  /** The document into which the copy is loaded. */
  readonly stored = new Y.Doc()
  isOpen = false
  readonly #page: Y.Doc
  /** What the user has written while the gate was closed. */
  readonly #own = new Y.Doc()

  /** `edited` is called for each edit while the gate is closed. */
  constructor(page: Y.Doc, edited: () => void) {
    this.#page = page
    Y.applyUpdate(this.stored, Y.encodeStateAsUpdate(page))
    page.on('update', (update) => {
      Y.applyUpdate(this.stored, update, page)
      if (this.isOpen) return
      Y.applyUpdate(this.#own, update)
      edited()
    })
    this.stored.on('update', (update, origin) => {
      if (this.isOpen && origin !== page) Y.applyUpdate(page, update, origin)
    })
  }

  get ownEdits(): ArrayBuffer {
    return Y.encodeStateAsUpdate(this.#own).slice().buffer
  }

  /** Gives the page the {@link ownEdits} of an earlier one. */
  restore(ownEdits: ArrayBuffer): void {
    Y.applyUpdate(this.#page, new Uint8Array(ownEdits), this)
  }

  open(origin: unknown): void {
    this.isOpen = true
    Y.applyUpdate(this.#page, Y.encodeStateAsUpdate(this.stored), origin)
  }
}
