import type { Conflict } from '../merge/conflicts.js'
import { recordsIn } from '../merge/identity.js'
import type { Merge } from '../merge/merge.js'
import { contentOf, dropScripts } from '../merge/nodes.js'
import type { Notice, Offer } from '../notice/notice.js'
import { coverageOf, type Outcome } from '../refetch/answers.js'
import { Follower, type Reason, type RefreshState, type Subject } from '../refetch/follower.js'
import type { Refresher } from '../refetch/refresher.js'
import type { Hand } from './hand.js'
import type { Listeners } from './listeners.js'
import { addressNow, referrerOfPage } from './referrer.js'
import { Screen } from './screen.js'
import { takeTag } from './tag.js'

/** The ticket of a page whose request has acted, so that a refresh would repeat an action. */
export const PAUSED = 'paused'
/** An adapter that has given the ticket `none` asks for no other within this time. */
const ADAPTER_PAUSE_MS = 5000
const TIMEOUT_MS = 25_000
const ASSET = ':is(script[src],script[type=importmap],link[rel=stylesheet]):not(noscript *)'

/** Returns what names a page's scripts and styles. */
const assetsOf = (page: Document): string[] =>
  [...page.querySelectorAll<HTMLScriptElement & HTMLLinkElement>(ASSET)].map((one) => one.src || one.href || one.text)

/** What outlasts the visits of a tab. */
export interface Tab {
  /** The addresses whose last request has acted. A snapshot of such a page has an older ticket. */
  readonly acted: Set<string>
  readonly hand: Hand
  readonly listeners: Listeners
  readonly notice: Notice
}

/** What an adapter gives a page. A paused one may have a `watch` ticket, for its notice. */
export interface Tickets {
  readonly ticket: string | null | undefined
  readonly watch?: string | null | undefined
}

/** Returns the tickets in the headers of a response. */
export const ticketsIn = (header: (name: string) => string | null | undefined): Tickets => ({
  ticket: header('Tidewire-Ticket'),
  watch: header('Tidewire-Watch'),
})

/** Where a page gets its signals. */
export interface Source {
  readonly refresher: Refresher
  /** Without this, the page uses no ticket and polls. */
  readonly mayDial: boolean
}

/** Why a page makes no further request. */
interface End {
  readonly state: 'paused' | 'ended'
  readonly offer: Offer | undefined
}

/** One request for the page. */
interface Refresh {
  readonly request: XMLHttpRequest
  readonly reason: Reason
  readonly address: string
  readonly startedAt: number
  /** The latest signal from before the request. */
  readonly after: string | undefined
}

/** Refreshes the body that the browser shows, until a visit replaces it. It never reloads. */
export class LivePage implements Subject {
  readonly name = location.pathname
  readonly isRepeatable = true
  readonly merge: Merge

  readonly #refresher: Refresher
  readonly #mayDial: boolean
  readonly #acted: Set<string>
  readonly #notice: Notice
  readonly #follower: Follower
  readonly #screen: Screen
  readonly #assets = assetsOf(document)
  readonly #referrer = referrerOfPage()
  /** The address for which the page has, or has asked for, its ticket. */
  #address = addressNow()
  #refresh: Refresh | undefined
  #state: RefreshState | undefined
  #isOverdue = false
  #end: End | undefined
  #stopWatching: (() => void) | undefined

  constructor(
    { refresher, mayDial }: Source,
    { ticket, watch }: Tickets,
    merge: Merge,
    { acted, hand, listeners, notice }: Tab,
  ) {
    this.merge = merge
    this.#refresher = refresher
    this.#mayDial = mayDial
    this.#acted = acted
    this.#notice = notice
    // Any request for a page may have an effect that nobody sees, so even the first check is late.
    this.#follower = new Follower(refresher, this, { isBlind: true, afterNoneMs: ADAPTER_PAUSE_MS })
    this.#screen = new Screen(merge, {
      hand,
      listeners,
      fetchAgain: () => this.#follower.lacksTicket(),
      report: () => this.#report(),
      fail: () => this.#finish('ended', { reason: 'changed' }),
      isShown: () => this.#address === addressNow(),
    })
    acted.delete(this.#address)
    this.#follower.show()
    if (ticket === PAUSED) this.#pause(undefined, watch)
    else this.#follow(ticket, undefined, undefined)
  }

  /** The fields of the user's forms that have new values on the server. */
  get conflicts(): readonly Conflict[] {
    return this.#screen.conflicts
  }

  /** Ends the refreshes, because the browser shows another page. */
  stop(): void {
    this.#stopWatching?.()
    this.#finish('ended', undefined)
    this.#notice.clear()
    delete document.documentElement.dataset.tidewireState
  }

  /** Merges what has waited for the user's work, if that has ended. */
  update(): void {
    this.#screen.update()
  }

  /** Fetches the page at once, because its body has come without a ticket. */
  lacksTicket(): void {
    this.#follower.lacksTicket()
  }

  /** Gets the ticket for another address, if a script has changed that. */
  navigated(): void {
    if (this.#address === addressNow() || this.#end) return
    this.#address = addressNow()
    this.#screen.stop()
    this.#follower.lacksTicket()
  }

  startAt(dueAt: number): number {
    return Math.max(dueAt, this.#screen.readyAt)
  }

  refetch(reason: Reason): void {
    this.navigated()
    // Unlike DOMParser, this needs no policy under Trusted Types, and it knows the page's encoding.
    const request = new XMLHttpRequest()
    const after = this.#refresher.signals.latest
    const refresh = { request, reason, address: this.#address, startedAt: performance.now(), after }
    this.#refresh = refresh
    this.#follower.began(reason)
    request.open('GET', refresh.address)
    request.responseType = 'document'
    request.timeout = TIMEOUT_MS
    request.setRequestHeader('Tidewire-Live', 'page')
    request.setRequestHeader('Accept', 'text/html')
    request.setRequestHeader('Cache-Control', 'no-cache')
    // No response has this tag, and the browser then adds no condition that could bring status 304.
    request.setRequestHeader('If-None-Match', '"tidewire"')
    request.setRequestHeader('Tidewire-Referer', this.#referrer || 'none')
    request.onloadend = () => {
      if (this.#refresh !== refresh) return
      if (refresh.address === addressNow()) this.#receive(refresh)
      else this.#follower.abandoned()
    }
    request.send()
  }

  onState(state: RefreshState): void {
    this.#state = state
    this.#report()
  }

  onOverdue(isOverdue: boolean): void {
    if (isOverdue === this.#isOverdue) return
    this.#isOverdue = isOverdue
    this.#report()
  }

  onActed(ticket: string): void {
    this.#pause(this.#screen.offer, ticket)
  }

  #receive({ request, reason, address, startedAt, after }: Refresh): void {
    const { status, responseURL, responseXML: page } = request
    const get = (name: string) => request.getResponseHeader(name)
    const { ticket, watch } = ticketsIn(get)
    takeTag(page?.body ?? null)
    this.#refresher.observe({ status, headers: { get } })
    if (coverageOf(status) === 'failed') {
      this.#follower.ended({ coverage: 'failed', tickets: [] })
    } else if (status !== 200 || responseURL !== address || !page?.body) {
      // An adapter turns a redirect into status 204.
      this.#finish('ended', { reason: 'unavailable' })
    } else if (ticket === PAUSED) {
      dropScripts(page.body)
      const isSame = contentOf(page.body) === contentOf(this.merge.latest)
      const offer = isSame ? this.#screen.offer : ({ reason: 'changed' } as const)
      // The notice's button would send the mail again, or replace the secret.
      this.#pause(get('Tidewire-Acted') ? undefined : offer, watch)
    } else if (this.#hasNewAssets(page)) {
      this.#finish('ended', { reason: 'deployed' })
    } else {
      const records = reason === 'check' ? ([recordsIn(this.merge.latest), recordsIn(page.body)] as const) : undefined
      this.#follow(ticket, after, records)
      this.#screen.receive(page.body, startedAt, reason === 'ticket')
    }
  }

  /** New markup would meet the old styles and scripts. */
  #hasNewAssets(page: Document): boolean {
    // A script may have removed its own element.
    const loaded = performance.getEntriesByType('resource').map(({ name }) => name)
    const known = [...this.#assets, ...assetsOf(document), ...loaded]
    return assetsOf(page).some((asset) => !known.includes(asset))
  }

  #follow(ticket: Tickets['ticket'], after: string | undefined, data: Outcome['data']): void {
    const tickets = ticket && this.#mayDial ? [{ ticket, after }] : []
    this.#follower.ended({ coverage: tickets.length ? 'complete' : 'missing', tickets, data })
  }

  /** Ends the refreshes. With a ticket to watch, the page still offers what others change. */
  #pause(offer: Offer | undefined, watch: Tickets['watch']): void {
    console.warn("tidewire: this page is not refreshed, because that would repeat an action; see Tidewire's console")
    this.#acted.add(this.#address)
    // This comes first, so that a ticket which the follower has keeps its subscription.
    if (watch && this.#mayDial) {
      this.#stopWatching = this.#refresher.signals.wait({ ticket: watch }, (signal) => {
        const isShown = this.#address === addressNow()
        if (signal.kind === 'changed' && signal.isNews && isShown) this.#finish('paused', { reason: 'changed' })
      })
    }
    this.#finish('paused', offer)
  }

  #finish(state: End['state'], offer: Offer | undefined): void {
    const request = this.#refresh?.request
    this.#end = { state, offer }
    this.#refresh = undefined
    request?.abort()
    this.#follower.hide()
    this.#screen.stop()
    this.#report()
  }

  #report(): void {
    const delayed: Offer | undefined = this.#isOverdue ? { reason: 'delayed' } : undefined
    const offer = this.#end ? this.#end.offer : (this.#screen.offer ?? delayed)
    const ongoing = this.#screen.isWaiting ? 'waiting' : this.#state
    const state = this.#end?.state ?? (offer ? 'outdated' : ongoing)
    const { dataset } = document.documentElement
    // A listener of the notice's event reads the state.
    if (state && dataset.tidewireState !== state) dataset.tidewireState = state
    this.#notice.offer(offer)
  }
}
