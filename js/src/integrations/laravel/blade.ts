// Refreshes the regions of Blade: it fetches the page again, and merges each region's changes. What
// it cannot merge safely, it offers.
import { type Origin, originOfLoad } from '../../merge/answer.js'
import type { Conflict } from '../../merge/conflicts.js'
import { hasUnsentInput, onEdit } from '../../merge/edits.js'
import { textOf } from '../../merge/fields.js'
import { meaningOf } from '../../merge/identity.js'
import { announceMerge, Merge } from '../../merge/merge.js'
import { offerFor } from '../../notice/notice.js'
import type { Answer } from '../../refetch/answers.js'
import { createTimer } from '../../util/timer.js'
import { COMPONENT, HEADERS, isLost, PageNotice, REGION } from './refresh.js'

/** Reports whether a region is Blade's own. An inner region is merged with the outer one. */
export function isBladeRegion(region: Element): boolean {
  return !region.closest(COMPONENT) && !region.parentElement?.closest(REGION)
}

const regionsOf = (page: Document) => [...page.querySelectorAll(REGION)].filter(isBladeRegion)

/** What is known about a region on the page. */
interface Shown {
  readonly merge: Merge
  /** The meaning of the region's own element, as the server has sent it. */
  readonly meaning: string
  /** Whether the copy is the server's HTML. If it is not, the first refresh replaces the region. */
  readonly isExact: boolean
  /** The last version, while some of it waits. It is null if the page no longer has the region. */
  pending?: Element | null | undefined
  /** It exists while the region lacks a change, and has the fields with new values. */
  conflicts?: readonly Conflict[] | undefined
}

/** The regions of a page that are outside Livewire's components. */
export class BladeRegions {
  /** Livewire's components share this notice. */
  readonly notice = new PageNotice(() => regionsOf(document).some((region) => this.adopt(region).merge.hasInput()))

  readonly #shown = new WeakMap<Element, Shown>()
  readonly #rest = createTimer()
  /** The regions that the page had when the notice was last decided. */
  #judged: readonly Element[] = []

  constructor() {
    onEdit(() => this.#update())
  }

  /** Copies a region, unless it is known. */
  adopt(region: Element, origin: Origin = originOfLoad()): Shown {
    const shown = this.#shown.get(region) ?? {
      merge: new Merge(region, origin),
      meaning: meaningOf(region),
      isExact: isAsServed(region),
    }
    this.#shown.set(region, shown)
    return shown
  }

  /** Removes the notice if a visit has replaced the regions that it was about. */
  noteVisit(): void {
    if (this.#judged.some((region) => region.isConnected)) {
      this.notice.update()
      return
    }
    this.notice.offer(undefined)
    this.notice.noteServed(document)
  }

  /** Returns the visible text of the server's last version of a region. */
  textOf(region: Element): string {
    return textOf(this.adopt(region).merge.latest)
  }

  /** Refreshes all regions with one request. */
  readonly refreshBlade = async (): Promise<Answer | undefined> => {
    const address = location.href
    const requestedAt = performance.now()
    const response = await fetch(address, { headers: HEADERS })
    const page = new DOMParser().parseFromString(await response.text(), 'text/html')
    if (location.href !== address) return undefined
    if (response.redirected || isLost(response.status)) {
      this.notice.reloadFor(document)
    } else if (response.ok) {
      this.notice.noteServed(document)
      this.#receive(regionsOf(page), requestedAt)
    }
    this.#update()
    return response
  }

  #receive(fresh: Element[], requestedAt: number): void {
    for (const region of regionsOf(document)) {
      const shown = this.adopt(region)
      // Each fresh region is used once, so regions without an id are matched in order.
      const index = fresh.findIndex(({ id }) => id === region.id)
      const [version = null] = index < 0 ? [] : fresh.splice(index, 1)
      shown.pending = version
      if (!version) continue
      shown.merge.receive(version, requestedAt)
      // A region that waits for the user's edits needs the new ticket too.
      region.setAttribute('data-tidewire', version.getAttribute('data-tidewire') ?? '')
    }
  }

  /** Shows what is pending, as far as that is safe, and offers the rest. */
  #update(): void {
    const regions = regionsOf(document)
    const restMs = Math.max(...regions.map((region) => this.adopt(region).merge.readyAt)) - performance.now()
    if (restMs > 0) {
      this.#rest._set(restMs, () => this.#update())
      return
    }
    for (const region of regions) this.#show(region)
    this.#judged = regionsOf(document)
    const behind = this.#judged.flatMap((region) => {
      const { conflicts } = this.adopt(region)
      return conflicts ? [conflicts] : []
    })
    this.notice.offer(behind.length ? offerFor(behind.flat()) : undefined)
  }

  #show(region: Element): void {
    const shown = this.adopt(region)
    const { merge, pending, isExact } = shown
    if (pending === undefined) return
    // Livewire gives a component another id in each response, so such a region cannot be merged.
    const hasComponent = region.querySelector(COMPONENT) ?? pending?.querySelector(COMPONENT)
    if (pending && meaningOf(pending) === shown.meaning && isExact && !hasComponent) {
      const plan = merge.plan()
      const { added } = plan.apply()
      if (plan.isComplete) shown.pending = undefined
      // No request is made only to tell a new text from a clock's, so either is offered.
      shown.conflicts = plan.isBehind || plan.isUnsure ? plan.conflicts : undefined
      if (plan.isVisible) announceMerge(added)
    } else if (hasUnsentInput(region)) {
      shown.conflicts = []
    } else {
      this.#replace(region, pending)
    }
  }

  #replace(region: Element, fresh: Element | null): void {
    const added = fresh ? [document.importNode(fresh, true)] : []
    // The copy is made before Alpine sees the element.
    for (const element of added) this.adopt(element, 'request')
    // Alpine does not clean up after the removal of an element that it has not started itself.
    Object(globalThis).Alpine?.destroyTree?.(region)
    region.replaceWith(...added)
    announceMerge(added)
  }
}

/** Reports whether a region is complete, and free of Alpine's work, which a merge would undo. */
function isAsServed(region: Element): boolean {
  if (document.readyState === 'loading') return false
  const roots = [region.closest('[x-data]'), ...region.querySelectorAll('[x-data]')]
  return !roots.some((root) => root && '_x_dataStack' in root)
}
