// What the refreshes of Blade, Livewire and Inertia have in common.
import { hasUnsentInput } from '../../merge/edits.js'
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
export function reloadPage(): boolean {
  const [load] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]
  if (load?.type === 'reload' && performance.now() < RELOAD_MS) return false
  if (hasUnsentInput(document)) {
    reportMistake('this page is not refreshed: it needs a reload, which waits for unsent input')
    return false
  }
  location.reload()
  return true
}
