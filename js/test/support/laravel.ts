// Imitates the browser's halves of Livewire and Inertia, over the backend of a `Site`.
import { onTestFinished, vi } from 'vitest'
import { keepViewsFresh } from '../../src/integrations/laravel/index.js'
import type { InertiaPage } from '../../src/integrations/laravel/inertia-page.js'
import type { RefreshState } from '../../src/refetch/index.js'
import { addField, type Site } from './refetch.js'

/** Shows the site's page inside an element with the attributes `wrapper`, and keeps it fresh. */
export async function loadViews(site: Site, wrapper: string, onState?: (state: RefreshState) => void) {
  const holder = addField(`<div id="field" ${wrapper}></div>`)
  holder.innerHTML = await (await fetch('/page')).text()
  vi.stubGlobal(
    'MutationObserver',
    class {
      constructor(scan: () => void) {
        site.onResponse = scan
      }
      observe() {}
    },
  )
  keepViewsFresh(site.url, { onState })
  onTestFinished(() => {
    holder.remove()
    site.onResponse()
  })
  return holder
}

type Listener = (event: never) => void

/** Installs a Livewire whose requests behave as those of version 3, and which has islands. */
export function fakeLivewire() {
  const hooks = { request: new Set<Listener>(), commit: new Set<Listener>() }
  const livewire = {
    /** The components of each request, as `id` or `id/island`. */
    requests: [] as string[][],
    /** The input that the browser has for each component, and what requests have had of it. */
    pending: {} as Record<string, unknown>,
    sentUpdates: [] as object[],
    /** The calls that the user has made at the moment of the next request. */
    calls: [] as { method: string }[],
    dialogs: 0,
    data: {},
    memo: {},
    effects: { html: '' },
    render(id: string, html: string): void {
      const component = [...document.querySelectorAll('*')].find((one) => one.getAttribute('wire:id') === id)
      if (component) component.innerHTML = html
    },
  }
  let pool: { id: string; island: string | undefined; resolve(): void }[] = []

  async function send(): Promise<void> {
    const members = pool
    pool = []
    const components = members.map(({ id }) => ({
      snapshot: JSON.stringify({ data: livewire.data, memo: { id } }),
      calls: livewire.calls.splice(0),
      updates: { ...livewire.pending },
    }))
    for (const commit of components) for (const hook of hooks.commit) hook({ commit } as never)
    const options = { headers: {}, body: JSON.stringify({ components }) }
    const responders: Listener[] = []
    const failers: Listener[] = []
    const request = { options, respond: responders.push.bind(responders), fail: failers.push.bind(failers) }
    for (const hook of hooks.request) hook(request as never)
    livewire.requests.push(members.map(({ id, island }) => (island ? `${id}/${island}` : id)))
    livewire.sentUpdates.push(JSON.parse(options.body).components[0].updates)

    const response = await fetch('/page', { headers: options.headers }).catch(() => undefined)
    if (response) for (const responder of responders) responder({ response } as never)
    if (!response?.ok) {
      const preventDefault = vi.fn()
      for (const failer of failers) failer({ status: response?.status ?? 503, preventDefault } as never)
      if (response && !preventDefault.mock.calls.length) livewire.dialogs++
      // The promises of a failed request never settle.
      return
    }
    const html = await response.text()
    for (const { id } of members) livewire.render(id, html)
    for (const { resolve } of members) resolve()
  }

  const wireOf = (id: string, island?: string) => ({
    __instance: { name: id, effects: livewire.effects, snapshot: { data: livewire.data, memo: livewire.memo } },
    $island: (name: string) => wireOf(id, name),
    $refresh: () =>
      new Promise<void>((resolve) => {
        if (!pool.length) queueMicrotask(send)
        pool.push({ id, island, resolve })
      }),
  })
  vi.stubGlobal('Livewire', {
    find: wireOf,
    hook(name: keyof typeof hooks, listener: Listener) {
      hooks[name].add(listener)
      return () => hooks[name].delete(listener)
    },
  })
  return livewire
}

interface Visit {
  readonly url?: string
  readonly method?: string
  readonly data?: unknown
  readonly only?: string[]
  readonly headers?: Record<string, string>
  /** The validation errors that the backend responds with. */
  readonly errors?: object
  onCancelToken?(token: { cancel(): void }): void
  onBeforeUpdate?(page: InertiaPage): void
  onHttpException?(response: object): boolean
  onNetworkError?(): void
  onFinish?(): void
}

/** Inertia's router. Its page has the site's data as the prop `data`. */
export class FakeRouter {
  page: InertiaPage = { component: 'Tasks', url: '/tasks', props: {} }
  /** What a full response has beside its props. */
  extras: Partial<InertiaPage> = {}
  /** The option `only` of each reload. */
  readonly reloads: (string[] | undefined)[] = []
  dialogs = 0
  /** How often React's `Deferred` of Inertia 2 would have dropped its children. */
  unmounts = 0

  readonly #events = new EventTarget()
  readonly #version: 2 | 3

  constructor(version: 2 | 3 = 3) {
    this.#version = version
    onTestFinished(() => void this.#fire('navigate', { page: { props: {} } }))
  }

  on(name: string, listener: (event: CustomEvent) => void): () => void {
    this.#events.addEventListener(name, listener as EventListener)
    return () => this.#events.removeEventListener(name, listener as EventListener)
  }

  reload(visit: Visit): void {
    const only = visit.only?.join(',').split(',')
    this.reloads.push(only)
    const deferred = Object.values(this.extras.deferredProps ?? {}).flat()
    if (!visit.only || deferred.some((name) => visit.only?.includes(name))) this.unmounts += deferred.length
    void this.visit({ ...visit, ...(only && { only }) })
  }

  async visit(visit: Visit = {}): Promise<void> {
    const { url = String(this.page.url), method = 'get', headers = {} } = visit
    const cancel = vi.fn()
    visit.onCancelToken?.({ cancel })
    this.#fire('start', {})
    const response = await fetch(url, { headers }).catch(() => undefined)
    if (!response) visit.onNetworkError?.()
    else if (!response.ok) this.#fail(visit, response)
    else if (!cancel.mock.calls.length) this.#show(visit, url, await response.json(), response.headers)
    this.#fire('finish', { visit: { ...visit, method } })
    visit.onFinish?.()
  }

  #show(visit: Visit, url: string, data: unknown, headers: Headers): void {
    const { only, errors = {} } = visit
    const all: Record<string, unknown> = { data, tidewire: headers.get('Tidewire-Ticket') }
    const asked = Object.fromEntries(only?.map((name) => [name, all[name] ?? data]) ?? [])
    const props = only ? { ...this.page.props, ...asked, errors } : { ...all, ...this.extras.props, errors }
    const page = { component: 'Tasks', url, ...(!only && this.extras), props }
    visit.onBeforeUpdate?.(page)
    this.#fire('beforeUpdate', { page })
    this.page = page
    if (Object.keys(page.props.errors).length) this.#fire('error', {})
    else this.#fire('success', { page })
  }

  #fail(visit: Visit, { status, headers }: Response): void {
    const response = { status, headers: Object.fromEntries(headers), config: { headers: visit.headers } }
    const isShown = this.#version === 2 ? this.#fire('invalid', { response }) : visit.onHttpException?.(response)
    if (isShown !== false) this.dialogs++
  }

  #fire(name: string, detail: object): boolean {
    return this.#events.dispatchEvent(new CustomEvent(name, { detail, cancelable: true }))
  }
}
