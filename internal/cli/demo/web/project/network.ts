// Only a demo needs this file. It cuts or slows the network of one user, without telling the
// client.
import { recall, remember } from '../../../../server/web/storage.js'

export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** The sockets and requests below one path. */
export class Network {
  /** How long each request waits before it is sent. */
  delayMs = 0
  readonly WebSocket: typeof WebSocket
  readonly #storageKey: string
  readonly #sockets = new Set<WebSocket>()
  #isOffline: boolean

  constructor(path: string) {
    this.#storageKey = `offline ${path}`
    this.#isOffline = recall(this.#storageKey) === 'true'

    const send = globalThis.fetch
    globalThis.fetch = async (url, options) => {
      if (!String(url).includes(path)) return send(url, options)
      await sleep(this.delayMs)
      if (this.#isOffline) throw new TypeError('the network is cut')
      return send(url, options)
    }

    const track = (socket: WebSocket) => {
      this.#sockets.add(socket)
      socket.addEventListener('close', () => this.#sockets.delete(socket))
      if (this.#isOffline) socket.close()
    }
    this.WebSocket = class extends WebSocket {
      constructor(url: string | URL, protocols?: string | string[]) {
        super(url, protocols)
        track(this)
      }
    }
  }

  get isOffline(): boolean {
    return this.#isOffline
  }

  /** Cuts or restores the network. That lasts across a reload. */
  setOffline(isOffline: boolean): void {
    this.#isOffline = isOffline
    remember(this.#storageKey, String(isOffline))
    if (isOffline) for (const socket of this.#sockets) socket.close()
    else dispatchEvent(new Event('online'))
  }
}
