/** Refreshes the pages of Blade, Livewire and Inertia that have a ticket. */
import type { Client } from '../../client/client.js'
import { whenChanged } from '../../refetch/when-changed.js'
import { outlastSession } from './session.js'

/** Laravel does not save the session of a request with these headers. */
const headers = { 'Tidewire-Live': '1' }
const REGION = '[data-tidewire]'

interface Livewire {
  find(id: string | null): { $refresh(): Promise<unknown> }
  hook(name: 'request', listener: (request: { options: { headers: object } }) => void): () => void
}

/** The parts of Inertia's router that {@link keepInertiaFresh} uses. */
export interface InertiaRouter {
  on(name: 'navigate' | 'success', listener: (event: CustomEvent) => void): () => void
  reload(options: object): void
}

/** Refreshes each element with `data-tidewire` when its rows change, or its Livewire component. */
export function keepViewsFresh(client: Client): void {
  outlastSession(client)
  // A ticket's owner is a Livewire component, or null for the rest of the page.
  const waits = new Map<Element | null, { readonly ticket: string | undefined; readonly stop: () => void }>()
  function scan(): void {
    const regions = [...document.querySelectorAll<HTMLElement>(REGION)]
    const tickets = new Map(regions.map((region) => [componentOf(region), region.dataset.tidewire]))
    for (const [owner, { ticket, stop }] of waits) {
      if (tickets.get(owner) === ticket) continue
      stop()
      waits.delete(owner)
    }
    for (const [owner, ticket] of tickets) {
      if (waits.has(owner)) continue
      const refresh = owner ? () => refreshComponent(owner) : refreshRegions
      const stop = whenChanged(client, ticket, refresh)
      waits.set(owner, { ticket, stop })
    }
  }
  new MutationObserver(scan).observe(document, { subtree: true, childList: true, attributeFilter: ['data-tidewire'] })
  scan()
}

/** Reloads a page with the prop `tidewire` when its rows change. Call it before Inertia starts. */
export function keepInertiaFresh(client: Client, router: InertiaRouter): void {
  outlastSession(client)
  let stop = () => {}
  function follow({ detail }: CustomEvent): void {
    stop()
    stop = whenChanged(client, detail.page.props.tidewire, () => router.reload({ headers, preserveErrors: true }))
  }
  router.on('navigate', follow)
  router.on('success', follow)
}

const componentOf = (region: Element) => region.closest('[wire\\:id]')

async function refreshComponent(component: Element): Promise<void> {
  const livewire: Livewire = Object(globalThis).Livewire
  const unhook = livewire.hook('request', ({ options }) => Object.assign(options.headers, headers))
  await livewire.find(component.getAttribute('wire:id')).$refresh().finally(unhook)
}

async function refreshRegions(): Promise<void> {
  const address = location.href
  const response = await fetch(address, { headers })
  const page = new DOMParser().parseFromString(await response.text(), 'text/html')
  if (location.href !== address) return
  // The user has lost the page, and the application shows why.
  if (response.redirected || [401, 403, 404].includes(response.status)) return location.reload()
  if (!response.ok) throw new Error(`${address} has responded with ${response.status}`)
  const regionsOf = (root: Document) => [...root.querySelectorAll(REGION)].filter((region) => !componentOf(region))
  const fresh = regionsOf(page)
  for (const region of regionsOf(document)) {
    const index = fresh.findIndex(({ id }) => id === region.id)
    if (index < 0) {
      region.remove()
      continue
    }
    // Each fresh region is used once, so regions without an id are matched in order.
    const replacement = fresh.splice(index, 1)
    region.replaceWith(...replacement)
  }
}
