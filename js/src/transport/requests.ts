/** The requests of one HTTP connection, and the policy for repeating them. */

/** The server no longer has the connection, so no repetition can help. */
export class ConnectionGone extends Error {}

// A browser takes 64 KiB of requests that outlive their page, and a character has up to 3 bytes.
const KEEPALIVE_CHARACTERS = 16_000

export class Requests {
  /** The connection's id, once the server has given it. */
  _id: string | undefined
  /** Where a connection is opened. */
  readonly _url: string
  readonly #base: string
  readonly #credentials: RequestCredentials

  constructor(socketUrl: string, cookies: boolean | undefined) {
    const [, folder, query] = /^([^?#]*\/)[^?#]*([^#]*)/.exec(socketUrl.replace(/^ws/, 'http')) as string[]
    this.#base = `${folder}connections`
    this._url = this.#base + query
    this.#credentials = cookies ? 'include' : 'same-origin'
  }

  _open(protocols: readonly string[], signal: AbortSignal): Promise<Response> {
    return this.#fetch(this._url, JSON.stringify({ protocols }), { signal })
  }

  /** Rejects unless the response has the expected status. A last request may outlive the page. */
  async _post(
    operation: 'send' | 'receive',
    message: object,
    signal: AbortSignal | null,
    last = false,
  ): Promise<Response> {
    const body = JSON.stringify(message)
    const keepalive = last && body.length < KEEPALIVE_CHARACTERS
    const response = await this.#fetch(`${this.#base}/${operation}`, body, { signal, keepalive })
    if (response.status === (operation === 'send' ? 204 : 200)) return response
    void response.body?.cancel().catch(() => {})
    const Failure = response.status === 410 ? ConnectionGone : Error
    throw new Failure(`${operation} got status ${response.status}`)
  }

  #fetch(url: string, body: string, init: RequestInit): Promise<Response> {
    const headers = { 'Content-Type': 'application/json', ...(this._id && { 'Tidewire-Connection': this._id }) }
    return fetch(url, { ...init, method: 'POST', headers, body, credentials: this.#credentials })
  }
}

const RETRY_DELAYS_MS = [0, 50, 100, 200, 400, 800]
// A request that fails after this long was probably cut by a proxy, which is no outage. If the
// network is really gone, the heartbeat notices, as it does on a WebSocket.
const PATIENT_MS = 2000

/** Counts the failures in a row of one direction. */
export class Retries {
  #failures = 0

  _succeeded(): void {
    this.#failures = 0
  }

  /** Returns the delay before the next attempt, or throws the error if there is to be none. */
  _failed(error: unknown, startedAt: number): number {
    if (Date.now() - startedAt > PATIENT_MS) this.#failures = 0
    const delay = RETRY_DELAYS_MS[this.#failures++]
    if (error instanceof ConnectionGone || delay === undefined) throw error
    return delay
  }
}

/** Waits for a time, or until the signal aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    // Even a timer without a delay takes a second in a hidden tab.
    if (!ms || signal?.aborted) return resolve()
    const timer = setTimeout(resolve, ms)
    signal?.addEventListener('abort', () => {
      clearTimeout(timer)
      resolve()
    })
  })
}
