/** Refreshes the pages of Blade, Livewire and Inertia that have a ticket. */
import type { Answer } from '../../refetch/answers.js'
import type { SignalSource } from '../../refetch/refresher.js'
import { type WhenChangedOptions, whenChanged } from '../../refetch/when-changed.js'
import { outlastSession } from './session.js'

/** Laravel does not save the session of a request with these headers. */
const headers = { 'Tidewire-Live': '1' }
const REGION = '[data-tidewire]'

/** Options of {@link keepViewsFresh} and {@link keepInertiaFresh}. */
export type LaravelOptions = Omit<WhenChangedOptions, 'data'>

interface LivewireRequest {
  readonly options: { headers: object }
  respond(listener: (result: { response: Response }) => void): void
}

interface Livewire {
  find(id: string | null): { $refresh(): Promise<unknown> }
  hook(name: 'request', listener: (request: LivewireRequest) => void): () => void
}

/** The parts of Inertia's router that {@link keepInertiaFresh} uses. */
export interface InertiaRouter {
  on(name: 'navigate' | 'success', listener: (event: CustomEvent) => void): () => void
  reload(options: object): void
}

/** Refreshes each element with `data-tidewire` when its rows change, or its Livewire component. */
export function keepViewsFresh(source: SignalSource, options: LaravelOptions = {}): void {
  outlastSession(source)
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
      const data = regions.filter((region) => componentOf(region) === owner).map(({ textContent }) => textContent)
      const stop = whenChanged(source, ticket, refresh, { ...options, data })
      waits.set(owner, { ticket, stop })
    }
  }
  new MutationObserver(scan).observe(document, { subtree: true, childList: true, attributeFilter: ['data-tidewire'] })
  scan()
}

/** Reloads a page with the prop `tidewire` when its rows change. Call it before Inertia starts. */
export function keepInertiaFresh(source: SignalSource, router: InertiaRouter, options: LaravelOptions = {}): void {
  outlastSession(source)
  const reload = () => reloadInertia(router)
  let stop = () => {}
  function follow({ detail }: CustomEvent): void {
    const { tidewire: ticket, ...data } = detail.page.props
    stop()
    stop = whenChanged(source, ticket, reload, { ...options, data })
  }
  router.on('navigate', follow)
  router.on('success', follow)
}

const componentOf = (region: Element) => region.closest('[wire\\:id]')

/** Resolves when the reload has ended, with the response if that is an error. */
function reloadInertia(router: InertiaRouter): Promise<Answer | undefined> {
  return new Promise((resolve) => {
    const onHttpException = (response: { status: number; headers: Record<string, string> }) =>
      resolve({ status: response.status, headers: new Headers(response.headers) })
    router.reload({ headers, preserveErrors: true, onHttpException, onFinish: () => resolve(undefined) })
  })
}

/** Resolves with the response, since Livewire 3 never settles a refresh that has failed. */
function refreshComponent(component: Element): Promise<unknown> {
  const livewire: Livewire = Object(globalThis).Livewire
  return new Promise((resolve, reject) => {
    const unhook = livewire.hook('request', ({ options, respond }) => {
      unhook()
      Object.assign(options.headers, headers)
      respond(({ response }) => resolve(response))
    })
    livewire.find(component.getAttribute('wire:id')).$refresh().then(resolve, reject).finally(unhook)
  })
}

async function refreshRegions(): Promise<unknown> {
  const address = location.href
  const response = await fetch(address, { headers })
  const page = new DOMParser().parseFromString(await response.text(), 'text/html')
  if (location.href !== address) return
  // The user has lost the page, and the application shows why.
  if (response.redirected || [401, 403, 404].includes(response.status)) return location.reload()
  if (!response.ok) return response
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
  return response
}
