// Remembers the `Referer` with which each page was rendered. A refresh would name the page itself,
// and so turn its link "Back" into a link to the same page.
import { on } from './events.js'

export const addressNow = (): string => location.href.replace(/#.*/, '')

const referrers = new Map<string, string>()
/** The address from which Turbo or htmx has sent its last request. */
let sender: string | undefined

export function watchReferrers(): void {
  on('turbo:before-fetch-request htmx:beforeRequest htmx:before:request', ({ detail }) => {
    sender = detail.fetchOptions?.referrer ?? addressNow()
  })
  // A page from the history has been rendered earlier.
  on('popstate', () => {
    sender = undefined
  })
}

/** Returns the referrer of the page that a load or a visit has just brought, or an empty text. */
export function referrerOfPage(): string {
  if (sender) referrers.set(addressNow(), sender)
  return referrers.get(addressNow()) ?? document.referrer
}
