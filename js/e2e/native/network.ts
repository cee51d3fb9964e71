// These classes stand for the native networking of a phone.
import { WebSocket as NodeWebSocket } from 'ws'

/** A network that loses requests carries only sockets. */
export type Network = 'works' | 'loses requests' | 'hangs' | 'fails'

/** Returns the networking globals of an application. They fall silent when `ended` aborts. */
export function networkGlobals(network: Network, ended: AbortSignal) {
  class WorkingSocket extends NodeWebSocket {
    constructor(url: string, protocols: string[]) {
      // React Native sends the server's own origin.
      super(url, protocols, { origin: new URL(url.replace(/^ws/, 'http')).origin })
      ended.addEventListener('abort', () => {
        this.removeAllListeners()
        this.on('error', () => {})
        this.terminate()
      })
    }
  }

  class DeadSocket {
    onclose?: (event: { code: number; reason: string }) => void
    constructor() {
      if (network === 'fails') setImmediate(() => this.onclose?.({ code: 1006, reason: '' }))
    }
    close(): void {}
  }

  /** This has the members that React Native's `fetch` uses. */
  class XMLHttpRequest {
    status = 0
    responseText = ''
    onload = () => {}
    onerror = () => {}
    onabort = () => {}
    readonly #headers = new Headers()
    readonly #aborted = new AbortController()
    #target = { method: '', url: '' }
    #responseHeaders = new Headers()

    open(method: string, url: string): void {
      this.#target = { method, url }
    }

    setRequestHeader(name: string, value: string): void {
      this.#headers.set(name, value)
    }

    getAllResponseHeaders(): string {
      return Array.from(this.#responseHeaders, (header) => header.join(': ')).join('\r\n')
    }

    abort(): void {
      this.#aborted.abort()
      this.onabort()
    }

    send(body: string | null): void {
      if (network === 'fails') this.onerror()
      if (network === 'works') this.#request(body).then(this.onload, this.onerror)
    }

    async #request(body: string | null): Promise<void> {
      const { method, url } = this.#target
      const signal = AbortSignal.any([ended, this.#aborted.signal])
      const response = await fetch(url, { method, body, headers: this.#headers, signal })
      this.status = response.status
      this.#responseHeaders = response.headers
      this.responseText = await response.text()
    }
  }

  const hasSockets = network === 'works' || network === 'loses requests'
  return { WebSocket: hasSockets ? WorkingSocket : DeadSocket, XMLHttpRequest }
}
