import type { Browser, Page, WebSocketRoute } from 'playwright-core'
import * as Y from 'yjs'

/** A browser profile that can lose Tidewire while its pages still load. */
export async function newDevice(browser: Browser) {
  const context = await browser.newContext()
  const sockets: WebSocketRoute[] = []
  const errors: string[] = []
  let online = true
  context.on('weberror', (error) => errors.push(String(error.error().stack)))
  await context.route(/\/v1\//, (route) => (online ? route.continue() : route.abort()))
  await context.routeWebSocket(/\/v1\//, async (route) => {
    if (online) sockets.push(route, route.connectToServer())
    else await route.close()
  })
  return {
    context,
    /** The uncaught errors of its pages. */
    errors,
    async open(url: string): Promise<Page> {
      const tab = await context.newPage()
      await tab.goto(url)
      return tab
    },
    async goOffline(): Promise<void> {
      online = false
      // The tab of a socket may be gone.
      await Promise.allSettled(sockets.splice(0).map((socket) => socket.close()))
    },
    goOnline(): void {
      online = true
    },
  }
}

/** Returns the text of each copy of a document on a device, after the writes that have begun. */
export async function storedCopies(tab: Page): Promise<string[]> {
  const copies: number[][][] = await tab.evaluate(`indexedDB.databases().then((all) =>
    Promise.all(all.filter(({ name }) => name.includes('\\npage.')).map(({ name }) => new Promise((resolve) => {
      const opening = indexedDB.open(name)
      opening.onupgradeneeded = () => opening.transaction.abort()
      opening.onerror = (event) => (event.preventDefault(), resolve([]))
      opening.onsuccess = () => {
        opening.result.transaction('updates').objectStore('updates').getAll().onsuccess = ({ target }) => {
          opening.result.close()
          resolve(target.result.map((update) => [...update]))
        }
      }
    }))))`)
  return copies.map((updates) => {
    const doc = new Y.Doc()
    for (const update of updates) Y.applyUpdate(doc, Uint8Array.from(update))
    return doc.getXmlFragment('default').toString()
  })
}
