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
export function deleteCopies(prefix: string): void {
  globalThis.indexedDB?.databases?.().then(
    (all) => all.map(({ name }) => name?.startsWith(prefix) && indexedDB.deleteDatabase(name)),
    () => {}, // The browser forbids storage, so nothing is stored.
  )
}
