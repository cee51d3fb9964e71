import { storedKeys } from '../../client/document-copies.js'
import { kept } from '../../local/disk.js'
import { deviceStorage } from '../../util/platform.js'

/**
 * One copy of a document on the device. Each version of the editor has its own, so that an older
 * tab never finds there what only a newer one understands.
 */
export interface Copy {
  /** That of all copies of its user. */
  readonly prefix: string
  readonly name: string
  readonly editorVersion: number
  /** How many copies were set aside before this one. */
  readonly serial: number
}

export function databaseOf({ prefix, name, editorVersion, serial }: Copy): string {
  if (serial) return `${prefix}${name}\n${editorVersion}\n${serial}`
  return prefix + name + (editorVersion ? `\n${editorVersion}` : '')
}

export function copyIn(prefix: string, database: string): Copy {
  const [name = '', version = 0, serial = 0] = database.slice(prefix.length).split('\n')
  return { prefix, name, editorVersion: Number(version), serial: Number(serial) }
}

/** This key of `localStorage` has the serial of the copy that editors use. */
const serialKey = (copy: Copy) => databaseOf({ ...copy, serial: 0 })

export function serialInUse(copy: Copy): number {
  try {
    return Number(deviceStorage().getItem(serialKey(copy)))
  } catch {
    return 0
  }
}

export const isSetAside = (copy: Copy) => copy.serial < serialInUse(copy)

/**
 * Makes editors use the next copy. This one stays in its database, so nothing is lost if the device
 * is full, or if another tab still writes to it.
 */
export function setAside(copy: Copy): void {
  if (!isSetAside(copy)) kept(serialKey(copy), String(copy.serial + 1))
}

/** Returns a user's copies by name, or none if the browser does not list them. */
export async function listCopies(prefix: string): Promise<Copy[]> {
  try {
    const databases = (await indexedDB.databases()).map(({ name = '' }) => name)
    const own = databases.filter((database) => database.startsWith(prefix))
    return own.sort().map((database) => copyIn(prefix, database))
  } catch {
    return []
  }
}

export function deleteCopy(copy: Copy): void {
  const database = databaseOf(copy)
  try {
    for (const key of storedKeys(`${database}\t`)) deviceStorage().removeItem(key)
    indexedDB.deleteDatabase(database)
  } catch {
    // There is no storage, or the browser forbids it.
  }
}
