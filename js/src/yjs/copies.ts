import { storedKeys } from '../document-copies.js'

/**
 * One copy of a document on the device. Each version of the editor has its own, so that an older
 * tab never finds there what only a newer one understands.
 */
export interface Copy {
  /** That of all copies of its user. */
  readonly prefix: string
  readonly name: string
  readonly editorVersion: number
}

export const databaseOf = ({ prefix, name, editorVersion }: Copy) =>
  prefix + name + (editorVersion ? `\n${editorVersion}` : '')

export function copyIn(prefix: string, database: string): Copy {
  const [name = '', version = 0] = database.slice(prefix.length).split('\n')
  return { prefix, name, editorVersion: Number(version) }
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
    for (const key of storedKeys(`${database}\t`)) localStorage.removeItem(key)
    indexedDB.deleteDatabase(database)
  } catch {
    // There is no storage, or the browser forbids it.
  }
}
