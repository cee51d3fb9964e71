import { deviceStorage } from '../util/platform.js'

/**
 * The start of the names of the databases in which `tidewire/yjs` keeps a user's documents. Without
 * a user it is that of all users of the server.
 */
export const copiesOf = (url: string | URL, user?: string) =>
  `tidewire ${url}\n${user === undefined ? '' : `${user}\n`}`

/** Returns the keys of `localStorage` that have a prefix. */
export function storedKeys(prefix: string): string[] {
  try {
    return Object.keys(deviceStorage()).filter((key) => key.startsWith(prefix))
  } catch {
    return []
  }
}

/** Returns the databases with unsaved edits. A mark's key is their name, a tab and an id. */
export const unsavedCopies = (prefix: string) => storedKeys(prefix).flatMap((key) => key.split('\t').slice(0, -1))

/**
 * Deletes those databases. This belongs to the client, because the page on which the user signs out
 * may never load `tidewire/yjs`.
 */
export async function deleteCopies(prefix: string, keepUnsaved: boolean): Promise<void> {
  try {
    if (!keepUnsaved) for (const key of storedKeys(prefix)) deviceStorage().removeItem(key)
    const kept = unsavedCopies(prefix)
    for (const { name } of await indexedDB.databases())
      if (name?.startsWith(prefix) && !kept.includes(name)) indexedDB.deleteDatabase(name)
  } catch {
    // There is no storage, or the browser forbids it.
  }
}
