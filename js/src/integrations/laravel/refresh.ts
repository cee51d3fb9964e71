// What the refreshes of Blade, Livewire and Inertia have in common.
import { hasUnsentInput } from '../../merge/edits.js'
import { Notice, type Offer } from '../../notice/notice.js'
import type { WhenChangedOptions } from '../../refetch/when-changed.js'
import { reportMistake } from '../../util/development.js'

/** Options of `keepViewsFresh` and `keepInertiaFresh`. */
export type LaravelOptions = Omit<WhenChangedOptions, 'data' | 'keepsText'>

/**
 * The header of a refresh. Laravel does not save its session, and answers with status 409 in place
 * of a redirect, which Livewire and Inertia would follow without regard to unsent text.
 */
export const LIVE = 'Tidewire-Live'
export const HEADERS = { [LIVE]: 'view' }

/** An element with a ticket. */
export const REGION = '[data-tidewire]'
/** The root of a Livewire component. */
export const COMPONENT = '[wire\\:id]'

/** A firewall may refuse only refreshes, so a page that has been reloaded stays for this long. */
const RELOAD_MS = 30_000

/** Reports whether a status needs a new load of the page, as after a deployment or a logout. */
export const isLost = (status: number): boolean => [401, 403, 404, 409, 410, 419].includes(status)

/**
 * Reloads the page, and reports whether it has. It does not if that would discard unsent input, and
 * the next refresh then tries again.
 */
function reloadPage(): boolean {
  const [load] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]
  if (load?.type === 'reload' && performance.now() < RELOAD_MS) return false
  if (hasUnsentInput(document)) {
    reportMistake('this page is not refreshed: it needs a reload, which waits for unsent input')
    return false
  }
  location.reload()
  return true
}

/** The one notice of a page. A reload that waits comes before any other offer. */
export class PageNotice {
  readonly #notice: Notice
  /** The parts of the page whose last refresh the application has rejected. */
  readonly #lost = new Set<Node>()
  #offer: Offer | undefined

  /** `hasInput` reports input that no event has announced, such as that of a rejected form. */
  constructor(hasInput = () => false) {
    this.#notice = new Notice(() => hasInput() || hasUnsentInput(document))
  }

  /** Reloads the page because a part's refresh was rejected, or else shows the notice. */
  reloadFor(part: Node): void {
    if (!reloadPage()) this.#lost.add(part)
    this.update()
  }

  /** Notes that the application serves a part again. */
  noteServed(part: Node): void {
    this.#lost.delete(part)
    this.update()
  }

  /** Shows what the page lacks. Without an offer, it lacks nothing. */
  offer(offer: Offer | undefined): void {
    this.#offer = offer
    this.update()
  }

  /** Shows what applies to the parts that the page still has. */
  update(): void {
    for (const part of this.#lost) if (!part.isConnected) this.#lost.delete(part)
    this.#notice.offer(this.#lost.size ? { reason: 'unavailable' } : this.#offer)
  }
}
