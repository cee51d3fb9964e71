import type { Lineage } from './lineage.js'

/** The bytes that are kept, beside the newest document. */
export const UNSAVED_BYTES = 32 << 20
/** About what an entry takes beside its update. */
const ENTRY_BYTES = 1024

/** The document of a session that has ended with unsaved edits. */
export interface Unsaved {
  readonly update: Uint8Array
  /** Whether the device has a copy too. */
  readonly durable: boolean
  readonly lineage?: Lineage | undefined
}

/**
 * Keeps such documents for their next session, by the name of their database. Over the bound, those
 * that the device also has are dropped first, and then the oldest.
 */
export class UnsavedDocuments {
  readonly #all = new Map<string, Unsaved>()

  keep(database: string, unsaved: Unsaved): void {
    this.#all.delete(database)
    const older = [...this.#all].sort(([, a], [, b]) => Number(b.durable) - Number(a.durable))
    let bytes = older.reduce((sum, [, one]) => sum + sizeOf(one), 0)
    for (const [name, dropped] of older) {
      if (bytes <= UNSAVED_BYTES) break
      bytes -= sizeOf(dropped)
      this.#all.delete(name)
      if (dropped.durable) continue
      console.warn(
        `tidewire: too many closed documents have unsaved edits; those of ${name.split('\n')[2] ?? name.split('\n').pop()} are lost`,
      )
    }
    this.#all.set(database, unsaved)
  }

  lineageOf(database: string): Lineage | undefined {
    return this.#all.get(database)?.lineage
  }

  /** Returns the databases of the documents that are only here. */
  onlyInMemory(): string[] {
    return [...this.#all].filter(([, { durable }]) => !durable).map(([database]) => database)
  }

  take(database: string): Uint8Array | undefined {
    const update = this.#all.get(database)?.update
    this.#all.delete(database)
    return update
  }

  clear(): void {
    this.#all.clear()
  }
}

const sizeOf = ({ update }: Unsaved) => update.length + ENTRY_BYTES
