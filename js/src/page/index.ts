// The script that an adapter adds to each page. It waits for the page's ticket, and merges what the
// server has changed. The server embeds it, and serves it at /v1/page.js.
import { watchScripts } from '../merge/loading.js'
import { Merge } from '../merge/merge.js'
import { refresherOf } from '../refetch/refresher.js'
import { LivePage } from './live-page.js'

const TICKET = 'Tidewire-Ticket'
const VISIT_MS = 1000
const metaOf = () => document.querySelector<HTMLMetaElement>('meta[name=tidewire]')
let url: string | undefined
let page: LivePage | undefined
/** The body that Turbo is about to show, from before its scripts have run. */
let visit: { readonly body: Element; readonly merge: Merge } | undefined

/**
 * Begins anew with the body that a load or a visit has brought. Without a ticket, it is not live.
 */
function begin(ticket: string | null | undefined, exact?: Merge): void {
  url ??= metaOf()?.dataset.url
  page?.stop()
  page = ticket && url ? new LivePage(refresherOf(url), ticket, exact) : undefined
}

function on(types: string, listener: (event: CustomEvent) => void): void {
  for (const type of types.split(' ')) addEventListener(type, listener as EventListener, true)
}

on('submit', () => page?.submitting(true))
on('turbo:submit-end htmx:afterRequest htmx:after:request', () => page?.submitting(false))
// The field has its new value only after the event.
on('input change reset', () => setTimeout(() => page?.edited()))
on('turbo:before-render', ({ detail: { newBody } }) => {
  visit = { body: newBody, merge: new Merge(newBody) }
})
on('turbo:render', () => {
  begin(metaOf()?.content, visit?.body === document.body ? visit.merge : undefined)
  visit = undefined
})
// A visit of htmx replaces the body's children, and leaves the head with its old ticket. Versions 2
// and 4 report that by different events.
on('htmx:afterSwap', ({ detail: { target, xhr } }) => target === document.body && begin(xhr?.getResponseHeader(TICKET)))
on('htmx:after:swap', ({ detail: { ctx } }) => ctx.target === document.body && begin(ctx.response?.headers.get(TICKET)))
on('htmx:historyRestore', () => begin('none'))
// Turbo and htmx change the address before they bring its page, so they get some time for that.
const noteAddress = () => setTimeout(() => page?.navigated(), VISIT_MS)
on('popstate htmx:pushedIntoHistory htmx:after:history:update', noteAddress)
Object(globalThis).navigation?.addEventListener('currententrychange', noteAddress)

if (document.readyState === 'loading') {
  const stopWatching = watchScripts()
  // This event comes after the parser has ended, and before deferred scripts run.
  const beginExactly = () => begin(metaOf()?.content, new Merge(document.body, stopWatching()))
  document.addEventListener('readystatechange', beginExactly, { once: true })
} else {
  begin(metaOf()?.content)
}
