import { HOLD_MS, isEventStream, markLive, markPlain, type ResponseHeaders, STREAM } from './headers.js'
import { isRedirect, mayBePage, type Pages, REFRESH } from './pages.js'
import type { Recording, Witness } from './recording.js'
import { getsTicket, NO_TICKET, type Registrar } from './registrar.js'

/**
 * Compression takes its time, and express-session withholds the last byte until its store has
 * answered. Neither must make a page count as a stream.
 */
const WHOLE_PAGE_HOLD_MS = 1000
/** This ticket keeps a page from making any request. */
const PAUSED = 'paused'

/** What the wrappers of one `liveEndpoints` share. */
export interface Adapter {
  readonly registrar: Registrar
  /** It is undefined unless HTML pages are live. */
  readonly pages: Pages | undefined
  readonly skips: (path: string) => boolean
}

/** Decides what happens to the response to one GET request, for either kind of handler. */
export class Treatment {
  readonly #adapter: Adapter
  /** The request's `Tidewire-Live`. */
  readonly #live: string | undefined
  readonly #recorder: Recording | Witness

  constructor(adapter: Adapter, live: string | undefined, recorder: Recording | Witness) {
    this.#adapter = adapter
    this.#live = live
    this.#recorder = recorder
  }

  /** Returns how long a response may be held for its ticket. After that, it counts as a stream. */
  holdMs(status: number, headers: ResponseHeaders): number {
    if (!getsTicket(status) || isEventStream(headers)) return 0
    if (this.#live !== undefined) return this.#live === STREAM ? HOLD_MS : Infinity
    if (!this.#adapter.pages || !mayBePage(status, headers)) return 0
    return headers.get('content-encoding') || headers.get('content-length') ? WHOLE_PAGE_HOLD_MS : HOLD_MS
  }

  /** Reports whether {@link pass} would leave a response as it is. */
  ignores(status: number): boolean {
    if (this.#live === REFRESH && isRedirect(status)) return false
    return !getsTicket(status) || (this.#live === undefined && !this.#recorder.hasSeen)
  }

  /** Marks a response that goes without a ticket, and returns the status that it then has. */
  pass(status: number, headers: ResponseHeaders): number {
    const isIgnored = this.ignores(status)
    this.close()
    if (isIgnored) return status
    if (this.#live === undefined) markPlain(headers)
    else if (!isEventStream(headers)) markLive(headers, this.#live === STREAM ? STREAM : null)
    if (!isRedirect(status)) return status
    // The login may be on another origin, to which the script could not follow.
    headers.set('tidewire-redirect', '1')
    headers.delete('location')
    headers.delete('content-length')
    return 204
  }

  /** Marks a complete response, and returns its new body if it is a page. It never rejects. */
  async complete(status: number, headers: ResponseHeaders, body: Uint8Array, route: string) {
    const { pages, registrar } = this.#adapter
    const recorder = this.#recorder
    const page = recorder.hasSeen && mayBePage(status, headers) ? pages?.read(body, headers) : undefined
    if (!recorder.isLive || (this.#live === undefined && !page)) {
      this.pass(status, headers)
      return undefined
    }
    const issued = await registrar.ticketOfResponse(recorder, status, { route, isPage: Boolean(page) })
    const hasUnjudgedWrite = issued === NO_TICKET && this.#live === undefined && recorder.hasWrite
    const ticket = hasUnjudgedWrite ? PAUSED : issued
    if (this.#live === undefined) markPlain(headers)
    else markLive(headers, ticket)
    if (!page || !ticket) return undefined
    const marked = page.withTicket(ticket)
    headers.set('tidewire-ticket', ticket)
    if (headers.get('content-length')) headers.set('content-length', String(marked.length))
    return marked
  }

  /** Ends the recording. */
  close(): void {
    if (this.#recorder.isLive) this.#recorder.close()
  }
}
