// The server's session for a shared connection, as each page sees it.
//
// The server sends `welcome` in response to each `hello` of the relay. A page that has sent its own
// `hello` gets a copy of the next one, with its own session id: in the session "s1", the page with
// the tab id "42" has the session "s1.42". Any page may renew the connection's token with `auth`.
import type { Welcome } from '../protocol/frames.js'
import type { Page } from './page.js'

export class Session {
  readonly #pages: Iterable<Page>
  /** The pages whose `auth` has no response yet, oldest first. */
  #renewing: Page[] = []
  #welcome: Welcome | undefined
  /** When the token expires, in milliseconds since 1970. */
  #expiresAt: number | undefined

  constructor(pages: Iterable<Page>) {
    this.#pages = pages
  }

  /** The latest `welcome`. It is undefined until the server has accepted the connection. */
  get welcome(): Welcome | undefined {
    return this.#welcome
  }

  /** Returns the session id under which the server and other clients know a page. */
  idOf(page: Page): string {
    return `${this.#welcome?.session}.${page._tab}`
  }

  /** Records a page's `hello`, which {@link welcomeWaitingPages} answers. */
  addWaitingPage(page: Page, build: string | undefined): void {
    page._build = build
    page._greets = true
  }

  recordWelcome(welcome: Welcome): void {
    // Only the first welcome has `data` and `conflicts`, but pages that join later need them too.
    const { data, conflicts } = this.#welcome ?? {}
    this.#welcome = { data, ...(conflicts && { conflicts }), ...welcome }
    this.#setExpiry(welcome.expiresInMs)
  }

  /** Answers each waiting page's `hello`, and tells the page if its build is outdated. */
  welcomeWaitingPages(): void {
    const build = this.#welcome?.build
    for (const page of this.#pages) {
      if (!page._greets) continue
      page._greets = false
      const expiresInMs = this.#expiresAt && Math.max(1, this.#expiresAt - Date.now())
      page._tell({ ...this.#welcome, session: this.idOf(page), expiresInMs, relaysTickets: true })
      const isOutdated = page._build !== undefined && build !== undefined && build !== page._build
      if (isOutdated) page._tell({ type: 'update-available', build })
    }
  }

  /** Records that a page has sent `auth`. */
  beginRenewal(page: Page): void {
    this.#renewing.push(page)
  }

  /** Records that the server has accepted a token, which renews the session for all pages. */
  completeRenewals(expiresInMs: number | undefined): void {
    this.#renewing = []
    this.#setExpiry(expiresInMs)
  }

  /** Passes the server's refusal of a token to the page that sent the token. */
  rejectRenewal(refusal: string): void {
    const page = this.#renewing.shift()
    page?._post(refusal)
  }

  #setExpiry(expiresInMs: number | undefined): void {
    this.#expiresAt = expiresInMs && Date.now() + expiresInMs
  }
}
