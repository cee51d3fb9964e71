// The script that an adapter adds to each page. It waits for the page's ticket, and then merges
// what the server has changed, or offers a refresh. Each adapter's package has a copy of it.
import { type Origin, originOfLoad } from '../merge/answer.js'
import { onEdit } from '../merge/edits.js'
import { watchScripts } from '../merge/loading.js'
import { Merge } from '../merge/merge.js'
import { Notice } from '../notice/notice.js'
import { refresherAt } from '../refetch/refresher.js'
import { adaptDjangoAdmin } from './django-admin.js'
import { on } from './events.js'
import { Hand } from './hand.js'
import { Listeners } from './listeners.js'
import { LivePage, PAUSED, type Tab, type Tickets, ticketsIn } from './live-page.js'
import { addressNow, watchReferrers } from './referrer.js'
import { holdSubmissions } from './submission.js'
import { isVisitorsOwn, tagOf } from './tag.js'
import { beginWrite, watchWrites } from './writes.js'

const VISIT_MS = 1000
let url: string | undefined
let page: LivePage | undefined

const notice = new Notice(() => page?.merge.hasInput() ?? false)
const tab: Tab = {
  acted: new Set(),
  notice,
  hand: new Hand(() => notice.explain({ reason: 'moved' })),
  listeners: new Listeners(() => notice.explain({ reason: 'unbound' })),
}

function ticketsInTag(): Tickets {
  const tag = tagOf(document.body)
  return { ticket: tag?.content, watch: tag?.dataset.watch }
}

/**
 * Begins anew with the body that a load or a visit has brought. Without a ticket, it is not live.
 * Without an `exact` merge, the copy has the work of the page's scripts, which no second response
 * has. That body is therefore treated as an answer.
 */
function begin(tickets: Tickets, exact?: Merge): void {
  const tag = tagOf(document.body)
  url ??= tag?.dataset.url
  page?.stop()
  page = undefined
  if (!tickets.ticket || !url) return
  const mayDial = !isVisitorsOwn(url)
  if (!mayDial) console.warn(`tidewire: this page polls, because ${url} is your own machine; set TIDEWIRE_PUBLIC_URL`)
  page = new LivePage(
    { refresher: refresherAt(url), mayDial },
    tickets,
    exact ?? new Merge(document.body, 'answer'),
    tab,
  )
}

/** Returns the tickets for a page that a library has brought back from its own history. */
const restored = (tickets: Tickets): Tickets => (tab.acted.has(addressNow()) ? { ...tickets, ticket: PAUSED } : tickets)

function followTurbo(): void {
  let origin: Origin = 'request'
  /** The body that Turbo is about to show, from before its scripts have run. */
  let visit: { readonly body: Element; readonly merge: Merge } | undefined
  let isSnapshot = false
  on('turbo:visit turbo:before-fetch-response', ({ detail }) => {
    isSnapshot = !detail.fetchResponse
    if (detail.action === 'restore' || detail.fetchResponse?.redirected) origin = 'answer'
  })
  on('turbo:before-render', ({ detail: { newBody } }) => {
    tagOf(newBody)
    visit = { body: newBody, merge: new Merge(newBody, origin) }
    origin = 'request'
  })
  on('turbo:render', () => {
    const tickets = isSnapshot ? restored(ticketsInTag()) : ticketsInTag()
    begin(tickets, visit?.body === document.body ? visit.merge : undefined)
    visit = undefined
  })
}

/**
 * A visit of htmx replaces the body's children, and may leave out the ticket's tag. Any other GET
 * fills a region from another address. Versions 2 and 4 report both by different events.
 */
function followHtmx(): void {
  function leaveAlone(region: EventTarget | null): void {
    if (region !== document.body) page?.merge.leaveAlone(region as Element)
  }
  on('htmx:afterSwap', ({ target, detail }) => {
    if (detail.target === document.body) begin(ticketsIn((name) => detail.xhr?.getResponseHeader(name)))
    else if (detail.requestConfig?.verb === 'get') leaveAlone(target)
  })
  on('htmx:historyRestore', () => {
    begin(restored({ ticket: 'none' }))
    page?.lacksTicket()
  })

  const fills = new WeakSet<object>()
  on('htmx:before:swap', ({ detail: { ctx, tasks } }) => {
    if (ctx.request?.method === 'GET') for (const task of tasks) fills.add(task)
  })
  on('htmx:before:settle', ({ target, detail }) => fills.has(detail.task) && leaveAlone(target))
  on(
    'htmx:after:swap',
    ({ detail: { ctx } }) =>
      ctx.target === document.body && begin(ticketsIn((name) => ctx.response?.headers.get(name))),
  )
}

function followAddress(): void {
  // Turbo and htmx change the address before they bring its page, so they get some time for that.
  const noteAddress = () => setTimeout(() => page?.navigated(), VISIT_MS)
  on('popstate htmx:pushedIntoHistory htmx:after:history:update', noteAddress)
  Object(globalThis).navigation?.addEventListener('currententrychange', noteAddress)
}

function followLoad(): void {
  if (document.readyState !== 'loading') {
    begin(ticketsInTag())
    return
  }
  const stopWatching = watchScripts()
  function beginExactly(): void {
    const origin = originOfLoad()
    // The user's write may have led here.
    if (origin === 'answer') beginWrite()()
    const changes = stopWatching()
    const tickets = ticketsInTag()
    begin(tickets, new Merge(document.body, origin, changes))
  }
  // This event comes after the parser has ended, and before deferred scripts run.
  document.addEventListener('readystatechange', beginExactly, { once: true })
}

// A held submission is no write, so its listener comes first.
holdSubmissions(
  () => page?.conflicts ?? [],
  (offer) => notice.explain(offer),
)
watchWrites(() => url && refresherAt(url).wake())
onEdit(() => page?.update())
adaptDjangoAdmin()
watchReferrers()
followTurbo()
followHtmx()
followAddress()
followLoad()
