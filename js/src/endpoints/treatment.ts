import type { Context } from './context.js'
import { HOLD_MS, isAttachment, isEventStream, markLive, markPlain, type ResponseHeaders, STREAM } from './headers.js'
import { isRedirect, mayBePage, type Pages, REFRESH } from './pages.js'
import type { Recording, Witness } from './recording.js'
import { getsTicket, type Registrar, type Route } from './registrar.js'
import type { SessionGuard } from './session-guard.js'

/**
 * Compression takes its time, and express-session withholds the last byte until its store has
 * answered. Neither must make a page count as a stream.
 */
const WHOLE_PAGE_HOLD_MS = 1000

/** What the wrappers of one `liveEndpoints` share. */
export interface Adapter {
  readonly context: Context
  readonly registrar: Registrar
  /** It is undefined unless HTML pages are live. */
  readonly pages: Pages | undefined
  readonly skips: (path: string) => boolean
}

/** What a treatment knows of its request. */
export interface Visit {
  /** The request's `Tidewire-Live`. */
  readonly live: string | undefined
  /** The request's `Sec-Fetch-Mode`. */
  readonly mode: unknown
  readonly path: string
  /** The beginning of the path at which the adapter is mounted, or an empty string. */
  readonly mount: string
  /** It is undefined where the session cannot be read, or does not matter. */
  readonly session?: SessionGuard | undefined
}

/** Decides what happens to the response to one GET request, for either kind of handler. */
export class Treatment {
  readonly #adapter: Adapter
  readonly #visit: Visit
  readonly #live: string | undefined
  readonly #recorder: Recording | Witness

  constructor(adapter: Adapter, visit: Visit, recorder: Recording | Witness) {
    this.#adapter = adapter
    this.#visit = visit
    this.#live = visit.live
    this.#recorder = recorder
  }

  /** Returns how long a response may be held for its ticket. After that, it counts as a stream. */
  holdMs(status: number, headers: ResponseHeaders): number {
    if (!getsTicket(status) || isEventStream(headers) || isAttachment(headers)) return 0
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
    const mayAskAgain = this.#live === STREAM && !isAttachment(headers)
    if (this.#live === undefined) markPlain(headers)
    else if (!isEventStream(headers)) markLive(headers, mayAskAgain ? STREAM : null)
    if (!isRedirect(status)) return status
    // The login may be on another origin, to which the script could not follow.
    headers.set('tidewire-redirect', '1')
    headers.delete('location')
    headers.delete('content-length')
    return 204
  }

  /** Marks a complete response, and returns its new body if it is a page. It never rejects. */
  async complete(status: number, headers: ResponseHeaders, body: Uint8Array, route: Route) {
    const { pages, registrar } = this.#adapter
    const { path, mount, mode, session } = this.#visit
    const isPlain = this.#live === undefined
    const recorder = this.#recorder
    const mayMatter = mayBePage(status, headers) && (recorder.hasSeen || session?.hasChanged())
    const document = mayMatter ? pages?.read(body, headers) : undefined
    const acted = session?.settle(document?.has) ? ('secret' as const) : undefined
    const page = recorder.hasSeen || acted ? document : undefined
    if (!recorder.isLive || (isPlain && !page)) {
      this.pass(status, headers)
      return undefined
    }
    if (isPlain && pages?.leavesToCaches(headers, path, route.route)) {
      this.close()
      return undefined
    }
    const origin = { ...route, isPage: Boolean(page), acted }
    const answer = await registrar.answerToResponse(recorder, origin, this.#live === REFRESH)
    if (isPlain) markPlain(headers)
    else markLive(headers, page || !answer ? null : answer.ticket)
    if (!page || !answer) return undefined
    const marked = page.withTicket(answer, mount)
    // No script can read the header of a navigation, and it could overflow a proxy's buffer.
    if (mode !== 'navigate') {
      headers.set('tidewire-ticket', answer.ticket)
      if (answer.watch) headers.set('tidewire-watch', answer.watch)
    }
    if (acted) headers.set('tidewire-acted', acted)
    if (headers.get('content-length')) headers.set('content-length', String(marked.length))
    return marked
  }

  /** Ends the recording, and decides about the session unless a page has done that. */
  close(): void {
    this.#visit.session?.settle()
    if (this.#recorder.isLive) this.#recorder.close()
  }
}
