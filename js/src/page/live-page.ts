import { editedScopes } from '../merge/edits.js'
import { FLASH_MS, Merge } from '../merge/merge.js'
import { coverageOf } from '../refetch/answers.js'
import { Follower, type Reason, type RefreshState, type Subject } from '../refetch/follower.js'
import type { Refresher } from '../refetch/refresher.js'
import { createTimer } from '../util/timer.js'

/** The ticket of a page whose request has written, so that a refresh would repeat an action. */
const PAUSED = 'paused'
const TIMEOUT_MS = 25_000
/** With these, the user has lost the page. */
const LOST = [401, 403, 404, 410]
/** A refresh during a submission could consume the flash message of the next page. */
const SUBMISSION_MS = 5000

const addressOf = (url: string) => url.replace(/#.*/, '')

/** Refreshes the body that the browser shows, until a visit replaces it. */
export class LivePage implements Subject {
  readonly name = location.pathname
  readonly isRepeatable = true
  readonly keepsText = true

  readonly #refresher: Refresher
  readonly #follower: Follower
  readonly #merge: Merge
  /** Whether the merge's copy is known to be the server's HTML. */
  readonly #isExact: boolean
  readonly #loadedAddress = addressOf(location.href)
  readonly #flashTimer = createTimer()
  /** The address for which the page has, or has asked for, its ticket. */
  #address = this.#loadedAddress
  /** The server's last version, once it has been fetched. */
  #latest: Document | undefined
  #request: XMLHttpRequest | undefined
  #title = document.title
  #submittedUntil = 0
  #state: RefreshState | 'ended' | undefined

  /** `exact` is a merge whose copy lacks the work of the page's scripts. */
  constructor(refresher: Refresher, ticket: string, exact: Merge | undefined) {
    this.#merge = exact ?? new Merge(document.body)
    this.#isExact = exact !== undefined
    this.#refresher = refresher
    this.#follower = new Follower(refresher, this, {})
    this.#follower.show()
    this.#follow(ticket, undefined, this.#merge.text)
    this.#flashTimer._set(FLASH_MS + 1, () => this.#show())
  }

  stop(): void {
    this.#follower.hide()
    this.#flashTimer._clear()
    this.#request?.abort()
    this.#request = undefined
    this.#latest = undefined
    this.onState(undefined)
  }

  /** Notes that a form's submission has begun, or has ended without a visit. */
  submitting(isUnderWay: boolean): void {
    this.#submittedUntil = isUnderWay ? performance.now() + SUBMISSION_MS : 0
    this.#refresher.wake()
  }

  /** Shows the changes that have waited for a form, if the user has undone the edits. */
  edited(): void {
    if (this.#merge.isHolding) this.#show()
  }

  /** Gets the ticket for another address, if a script has changed that. */
  navigated(): void {
    if (this.#address === addressOf(location.href) || !this.#follower.state) return
    this.#address = addressOf(location.href)
    this.#latest = undefined
    this.#follower.lacksTicket()
  }

  startAt(dueAt: number): number {
    return Math.max(dueAt, this.#submittedUntil)
  }

  refetch(reason: Reason): void {
    const after = this.#refresher.signals.latest
    const address = addressOf(location.href)
    // Unlike DOMParser, this needs no policy under Trusted Types, and it knows the page's encoding.
    const request = new XMLHttpRequest()
    this.#request = request
    this.#follower.began(reason)
    request.open('GET', address)
    request.responseType = 'document'
    request.timeout = TIMEOUT_MS
    request.setRequestHeader('Tidewire-Live', 'page')
    request.setRequestHeader('Accept', 'text/html')
    request.setRequestHeader('Cache-Control', 'no-cache')
    request.onloadend = () => {
      if (this.#request !== request) return
      try {
        if (address === addressOf(location.href)) this.#receive(request, reason, after)
        else this.#follower.abandoned()
      } catch (error) {
        // After half a merge, the copy no longer says what the page shows.
        this.stop()
        this.onState('ended')
        throw error
      }
    }
    request.send()
  }

  onState(state: RefreshState | 'ended' | undefined): void {
    this.#state = state
    const { dataset } = document.documentElement
    if (state) dataset.tidewireState = state !== 'ended' && this.#merge.isHolding ? 'paused' : state
    else delete dataset.tidewireState
  }

  #receive(request: XMLHttpRequest, reason: Reason, after: string | undefined): void {
    const { status, responseURL, responseXML: page } = request
    const get = (name: string) => request.getResponseHeader(name)
    this.#refresher.observe({ status, headers: { get } })
    const isRedirected = get('Tidewire-Redirect') || (status === 200 && responseURL !== addressOf(location.href))
    if (isRedirected || LOST.includes(status)) {
      this.#lose()
    } else if (status !== 200 || !page?.body) {
      this.#follower.ended({ coverage: coverageOf(status), tickets: [] })
    } else {
      const before = this.#merge.text
      this.#latest = page
      this.#show(reason === 'check' && !this.#isExact)
      this.#follow(get('Tidewire-Ticket'), after, before)
    }
  }

  #follow(ticket: string | null, after: string | undefined, before: string): void {
    if (ticket === PAUSED) {
      console.warn("tidewire: this page is not refreshed, because its request writes; see Tidewire's console")
      this.#follower.forget()
      this.onState('paused')
      return
    }
    const tickets = ticket ? [{ ticket, after }] : []
    this.#follower.ended({ coverage: ticket ? 'complete' : 'missing', tickets, data: [before, this.#merge.text] })
  }

  #show(isCheck = false): void {
    const page = this.#latest
    if (!page) return
    // A script may have added to the title.
    if (page.title !== this.#title) document.title = page.title
    this.#title = page.title
    this.#merge.apply(page.body, { isCheck })
    const { added } = this.#merge
    for (const element of added) Object(globalThis).htmx?.process(element)
    this.onState(this.#state)
    document.dispatchEvent(new CustomEvent('tidewire:morph', { detail: { added } }))
  }

  /** Reloads the page, so that the application shows why it is lost, unless that could do harm. */
  #lose(): void {
    const [load] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]
    // A firewall may refuse only refreshes, and an address that a script has set may have no page.
    const wouldLoop = load?.type === 'reload' && !this.#latest && performance.now() < 2 * TIMEOUT_MS
    const mayReload = !wouldLoop && addressOf(location.href) === this.#loadedAddress && !editedScopes().length
    this.stop()
    this.onState('ended')
    if (mayReload) location.reload()
  }
}
