// Refreshes the regions of Blade: it fetches the page again, and merges each region's changes.
import { Merge } from '../../merge/merge.js'
import type { Answer } from '../../refetch/answers.js'
import { COMPONENT, HEADERS, isLost, REGION, reloadPage } from './refresh.js'
import { hasUnsentText } from './unsent.js'

/** Reports whether a region is Blade's own. An inner region is merged with the outer one. */
export function isBladeRegion(region: Element): boolean {
  return !region.closest(COMPONENT) && !region.parentElement?.closest(REGION)
}

const regionsOf = (page: Document) => [...page.querySelectorAll(REGION)].filter(isBladeRegion)

/** What is known about a region on the page. */
interface Shown {
  readonly merge: Merge
  /** Whether the copy is the server's HTML. If it is not, the first refresh replaces the region. */
  readonly isExact: boolean
  /** The server's last version, or null if the page no longer has the region. */
  fresh?: Element | null
  /** Whether some of that version waits for the user's edits. */
  isHeld?: boolean
}

/** The regions of a page that are outside Livewire's components. */
export class BladeRegions {
  readonly #shown = new WeakMap<Element, Shown>()

  constructor() {
    // A field has its new value only after the event.
    for (const type of ['input', 'change', 'reset'])
      addEventListener(type, () => setTimeout(() => this.#release()), true)
  }

  /** Copies a region, unless it is known. */
  adopt(region: Element): Shown {
    const shown = this.#shown.get(region) ?? { merge: new Merge(region), isExact: isAsServed(region) }
    this.#shown.set(region, shown)
    return shown
  }

  /** Returns the visible text of the server's last version of a region. */
  textOf(region: Element): string {
    return this.adopt(region).merge.text
  }

  /** Refreshes all regions with one request. */
  readonly refreshBlade = async (): Promise<Answer | undefined> => {
    const address = location.href
    const response = await fetch(address, { headers: HEADERS })
    const page = new DOMParser().parseFromString(await response.text(), 'text/html')
    if (location.href !== address) return undefined
    if (response.redirected || isLost(response.status)) reloadPage()
    else if (response.ok) this.#receive(regionsOf(page))
    return response
  }

  #receive(fresh: Element[]): void {
    for (const region of regionsOf(document)) {
      // Each fresh region is used once, so regions without an id are matched in order.
      const index = fresh.findIndex(({ id }) => id === region.id)
      const [version = null] = index < 0 ? [] : fresh.splice(index, 1)
      this.adopt(region).fresh = version
      this.#show(region)
    }
  }

  #release(): void {
    for (const region of regionsOf(document)) {
      if (this.#shown.get(region)?.isHeld) this.#show(region)
    }
  }

  #show(region: Element): void {
    const shown = this.adopt(region)
    const { merge, fresh, isExact } = shown
    // Livewire gives a component another id in each response, so such a region cannot be merged.
    const hasComponent = region.querySelector(COMPONENT) ?? fresh?.querySelector(COMPONENT)
    if (fresh && fresh.localName === region.localName && isExact && !hasComponent) {
      merge.apply(fresh)
      shown.isHeld = merge.isHolding
      announce(merge.added)
    } else {
      shown.isHeld = hasUnsentText(region)
      if (!shown.isHeld) this.#replace(region, fresh)
    }
    // A region that waits for the user's edits needs the new ticket too.
    if (fresh) region.setAttribute('data-tidewire', fresh.getAttribute('data-tidewire') ?? '')
  }

  #replace(region: Element, fresh: Element | null | undefined): void {
    const added = fresh ? [document.importNode(fresh, true)] : []
    // The copy is made before Alpine sees the element.
    for (const element of added) this.adopt(element)
    // Alpine does not clean up after the removal of an element that it has not started itself.
    Object(globalThis).Alpine?.destroyTree?.(region)
    region.replaceWith(...added)
    announce(added)
  }
}

/** Reports whether a region is complete, and free of Alpine's work, which a merge would undo. */
function isAsServed(region: Element): boolean {
  if (document.readyState === 'loading') return false
  const roots = [region.closest('[x-data]'), ...region.querySelectorAll('[x-data]')]
  return !roots.some((root) => root && '_x_dataStack' in root)
}

function announce(added: readonly Element[]): void {
  document.dispatchEvent(new CustomEvent('tidewire:morph', { detail: { added } }))
}
