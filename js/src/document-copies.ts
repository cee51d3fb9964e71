/**
 * The start of the names of the databases in which `tidewire/yjs` keeps a user's documents. Without
 * a user it is that of all users of the server.
 */
export const copiesOf = (url: string | URL, user?: string) =>
  `tidewire ${url}\n${user === undefined ? '' : `${user}\n`}`

/**
 * Deletes those databases. This belongs to the client, because the page on which the user signs out
 * may never load `tidewire/yjs`.
 */
export async function deleteCopies(prefix: string): Promise<void> {
  try {
    for (const { name } of await indexedDB.databases()) if (name?.startsWith(prefix)) indexedDB.deleteDatabase(name)
  } catch {
    // There is no storage, or the browser forbids it.
  }
}
