/** Refreshes the pages of Blade, Livewire and Inertia that have a ticket. */
import { type Answer, coverageOf } from '../../refetch/answers.js'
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
  fail(listener: (failure: { status: number; preventDefault(): void }) => void): void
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
      const own = regions.filter((region) => componentOf(region) === owner)
      const data = own.map((region) => (owner ? region.textContent : servedMarkupOf(region)))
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
  let only: string[] | undefined
  const reload = () => reloadInertia(router, only)
  // A partial reload does not name the merged props again, so they are kept for each component.
  const merged = new Map<string, Set<string>>()
  let stop = () => {}
  function follow({ detail }: CustomEvent): void {
    const { component, props, scrollProps, mergeProps, prependProps, deepMergeProps } = detail.page
    const { tidewire: ticket, ...data } = props
    const paths = [Object.keys(scrollProps ?? {}), mergeProps, prependProps, deepMergeProps].flatMap((all) => all ?? [])
    const lists = merged.get(component) ?? new Set()
    for (const path of paths) lists.add(path.split('.')[0])
    merged.set(component, lists)
    // A full reload would cut such a list back to one page.
    only = lists.size ? Object.keys(props).filter((name) => !lists.has(name)) : undefined
    stop()
    stop = whenChanged(source, ticket, reload, { ...options, data })
  }
  router.on('navigate', follow)
  router.on('success', follow)
}

const componentOf = (region: Element) => region.closest('[wire\\:id]')

/** The refetch is repeated after such a failure, so the user needs no dialog about it. */
const mayPass = (status: number) => coverageOf(status) === 'failed'

const served = new WeakMap<Element, string>()

/** Returns a region's markup without its ticket, as it was before the user or a script changed it. */
function servedMarkupOf(region: Element): string {
  const markup = served.get(region) ?? region.outerHTML.replaceAll(/ data-tidewire="[^"]*"/g, '')
  served.set(region, markup)
  return markup
}

/** Resolves when the reload has ended, with the response if that is an error. */
function reloadInertia(router: InertiaRouter, only: string[] | undefined): Promise<Answer | undefined> {
  return new Promise((resolve) => {
    function onHttpException(response: { status: number; headers: Record<string, string> }): boolean {
      resolve({ status: response.status, headers: new Headers(response.headers) })
      return !mayPass(response.status)
    }
    const onFinish = () => resolve(undefined)
    router.reload({ headers, preserveErrors: true, onHttpException, onFinish, ...(only && { only }) })
  })
}

/** Resolves with the response, since Livewire 3 never settles a refresh that has failed. */
function refreshComponent(component: Element): Promise<unknown> {
  const livewire: Livewire = Object(globalThis).Livewire
  return new Promise((resolve, reject) => {
    const unhook = livewire.hook('request', ({ options, respond, fail }) => {
      unhook()
      Object.assign(options.headers, headers)
      respond(({ response }) => resolve(response))
      fail(({ status, preventDefault }) => {
        resolve({ status })
        if (mayPass(status)) preventDefault()
      })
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
    // Each fresh region is used once, so regions without an id are matched in order.
    const index = fresh.findIndex(({ id }) => id === region.id)
    const [replacement] = index < 0 ? [] : fresh.splice(index, 1)
    if (!replacement) region.remove()
    else if (servedMarkupOf(replacement) !== servedMarkupOf(region)) region.replaceWith(replacement)
    // An unchanged region keeps its scroll position and its open details.
    else region.setAttribute('data-tidewire', replacement.getAttribute('data-tidewire') ?? '')
  }
  return response
}
