// Follows the elements with `data-tidewire`, and leaves their refresh to Blade or to Livewire.
import { watchEdits } from '../../merge/edits.js'
import { refresherOf, type SignalSource } from '../../refetch/refresher.js'
import { whenChanged } from '../../refetch/when-changed.js'
import { BladeRegions, isBladeRegion } from './blade.js'
import { LivewireParts, partOf } from './livewire.js'
import { type LaravelOptions, REGION } from './refresh.js'
import { outlastSession } from './session.js'

interface Wait {
  readonly ticket: string | null
  readonly stop: () => void
}

/**
 * Refreshes each element with `data-tidewire` when its rows change, or its Livewire component. Call
 * it before scripts change those elements.
 */
export function keepViewsFresh(source: SignalSource, options: LaravelOptions = {}): void {
  outlastSession(source)
  watchEdits()
  const blade = new BladeRegions()
  const livewire = new LivewireParts(() => refresherOf(source).budget.spend(), blade.notice)
  const waits = new Map<Node, Wait>()

  function follow(owner: Node, regions: readonly Element[]): Wait {
    const ticket = ticketOf(regions)
    const isBlade = owner === document
    const refresh = isBlade ? blade.refreshBlade : livewire.refreshOf(regions)
    const data = regions.map((region) => (isBlade ? blade.textOf(region) : region.textContent))
    return { ticket, stop: whenChanged(source, ticket, refresh, { ...options, data }) }
  }

  function scan(): void {
    const owners = regionsByOwner()
    blade.noteVisit()
    for (const region of owners.get(document) ?? []) blade.adopt(region)
    for (const [owner, { ticket, stop }] of waits) {
      if (ticketOf(owners.get(owner) ?? []) === ticket && owners.has(owner)) continue
      stop()
      waits.delete(owner)
    }
    for (const [owner, regions] of owners) {
      if (!waits.has(owner)) waits.set(owner, follow(owner, regions))
    }
  }

  new MutationObserver(scan).observe(document, { subtree: true, childList: true, attributeFilter: ['data-tidewire'] })
  scan()
}

/** Groups the regions that one response brings: those of an island, of a component, or of Blade. */
function regionsByOwner(): Map<Node, Element[]> {
  const owners = new Map<Node, Element[]>()
  for (const region of document.querySelectorAll(REGION)) {
    const owner = isBladeRegion(region) ? document : partOf(region)?.node
    if (owner) owners.set(owner, [...(owners.get(owner) ?? []), region])
  }
  return owners
}

const ticketOf = (regions: readonly Element[]) => regions.at(-1)?.getAttribute('data-tidewire') ?? null
