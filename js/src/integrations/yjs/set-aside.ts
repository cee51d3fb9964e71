import * as Y from 'yjs'
import { warnOfWithheld } from './confirmation.js'
import { type Copy, databaseOf, isSetAside, listCopies } from './copies.js'
import { DeviceCopy, type DeviceOptions } from './device.js'
import { UNSAVED_BYTES } from './unsaved.js'

/** The document of a session. */
export interface Content {
  readonly update: Uint8Array
  /** Whether the device has it too. */
  readonly durable: boolean
  readonly unsaved: boolean
}

/** The content of the copies of a document. */
export interface Reading {
  readonly updates: readonly Uint8Array[]
  /** Whether a copy is left out until the server confirms access. */
  readonly withheld: boolean
}

type Document = Pick<Copy, 'prefix' | 'name'>

const isOf = (document: Document, copy: Copy) => copy.prefix === document.prefix && copy.name === document.name

/** The size of the update of an empty document. */
const EMPTY_BYTES = 2

/**
 * The copies that may be those of a deleted row. They are never sent. Those that the device does
 * not have are kept in memory, up to {@link UNSAVED_BYTES} beside the newest.
 */
export class CopiesSetAside {
  #inMemory: (Content & { readonly copy: Copy })[] = []

  keepInMemory(copy: Copy, content: Content): void {
    while (this.#inMemory.reduce((sum, { update }) => sum + update.length, 0) > UNSAVED_BYTES) {
      const dropped = this.#inMemory.shift()
      console.warn(`tidewire: too many copies are set aside in memory; that of ${dropped?.copy.name} is lost`)
    }
    this.#inMemory.push({ ...content, copy })
  }

  /** Returns the databases of the documents whose unsaved edits are only here. */
  unsavedInMemory(): string[] {
    return this.#inMemory.filter(({ unsaved }) => unsaved).map(({ copy }) => databaseOf(copy))
  }

  /** Forgets what is in memory of one document, or of all. */
  forget(document?: Document): void {
    this.#inMemory = this.#inMemory.filter(({ copy }) => document && !isOf(document, copy))
  }

  /** Returns the content of the copies of a document, except what is withheld. */
  async read(document: Copy, limited: boolean): Promise<Reading> {
    let withheld = false
    const updates: Uint8Array[] = []
    await eachStored(document, { limited }, (device, doc) => {
      if (device.isWithheld) withheld = true
      else updates.push(Y.encodeStateAsUpdate(doc))
    })
    for (const { copy, update } of this.#inMemory) if (isOf(document, copy)) updates.push(update)
    if (withheld) warnOfWithheld('set-aside', document)
    return { updates: updates.filter((update) => update.length > EMPTY_BYTES), withheld }
  }

  /** Erases the copies of a document, except those with unsaved edits. */
  eraseSaved(document: Document): Promise<void> {
    this.#inMemory = this.#inMemory.filter(({ copy, unsaved }) => unsaved || !isOf(document, copy))
    return eachStored(document, {}, (device) => device.denied())
  }
}

async function eachStored(
  document: Document,
  options: DeviceOptions,
  visit: (device: DeviceCopy, doc: Y.Doc) => void,
): Promise<void> {
  for (const copy of await listCopies(document.prefix)) {
    if (!isOf(document, copy) || !isSetAside(copy)) continue
    const doc = new Y.Doc()
    const device = new DeviceCopy(copy, doc, options)
    await device.complete
    visit(device, doc)
    device.close()
    doc.destroy()
  }
}
