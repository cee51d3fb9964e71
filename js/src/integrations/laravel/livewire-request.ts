// Has Livewire 3 or 4 refresh components, without its dialogs for a failure.
import type { Answer } from '../../refetch/answers.js'
import { type Commit, withholdInput } from './livewire-input.js'
import { HEADERS } from './refresh.js'

/** Livewire 4 adds the second call for each child with a reactive property. */
const REFRESHES = ['$refresh', '$commit']

/** A component, or one of its islands. */
export interface Target {
  readonly component: Element
  readonly island?: string | undefined
}

interface LivewireRequest {
  readonly options: { headers: object; body: string }
  respond(listener: (result: { response: Response }) => void): void
  fail(listener: (failure: { status: number; preventDefault(): void }) => void): void
}

/** The parts of `$wire` that a refresh uses. */
export interface Wire {
  $refresh(): Promise<unknown>
  $island(name: string): Wire
  readonly __instance: {
    readonly name: string
    readonly effects: { readonly html?: string }
    readonly snapshot: {
      readonly data: Readonly<Record<string, unknown>>
      readonly memo: {
        readonly lazyLoaded?: boolean
        /** The properties that `mount` may have read from the database, by the PHP package. */
        readonly tidewireMounted?: readonly string[]
      }
    }
  }
}

interface Livewire {
  find(id: string | null): Wire | undefined
  hook(name: 'request', listener: (request: LivewireRequest) => void): () => void
  hook(name: 'commit', listener: (event: { commit: Commit }) => void): () => void
}

const livewire = (): Livewire => Object(globalThis).Livewire
const idOf = (component: Element) => component.getAttribute('wire:id')

/** Returns `$wire` of a component, unless Livewire has not started it or has destroyed it. */
export const wireOf = (component: Element): Wire | undefined => livewire().find(idOf(component))

/** Refreshes some targets together. Resolves when they are shown, or with the first failure. */
export async function send(targets: readonly Target[]): Promise<Answer | undefined> {
  const focused = document.activeElement
  // Livewire compares its response with this object, which it may already have put into the body.
  const unhooks = [livewire().hook('commit', ({ commit }) => prepare(commit, targets))]
  const failure = new Promise<Answer>((resolve) => {
    unhooks.push(livewire().hook('request', (request) => watch(request, targets, resolve)))
  })
  try {
    // Livewire 3 never settles a failed refresh, and Livewire 4 rejects it without the response.
    const shown = Promise.all(targets.map(refresh)).then(
      () => undefined,
      () => failure,
    )
    return await Promise.race([failure, shown])
  } finally {
    for (const unhook of unhooks) unhook()
    restoreFocus(focused)
  }
}

/** Marks a request as a refresh, and reports its failure, if it is for one of the targets. */
function watch(request: LivewireRequest, targets: readonly Target[], onFailure: (answer: Answer) => void): void {
  const body: { readonly components: readonly Commit[] } = JSON.parse(request.options.body)
  const { components } = body
  if (!components.some((commit) => targetOf(commit, targets))) return
  for (const commit of components) prepare(commit, targets)
  request.options.body = JSON.stringify(body)
  // Livewire may send the user's action in the same request, which is then the user's.
  const isRefresh = components.every(({ calls }) => calls.every(({ method }) => REFRESHES.includes(method)))
  if (isRefresh) Object.assign(request.options.headers, HEADERS)
  let answer: Answer | undefined
  request.respond(({ response }) => {
    answer = response
  })
  request.fail(({ status, preventDefault }) => {
    if (isRefresh) preventDefault()
    onFailure(answer ?? { status })
  })
}

function prepare(commit: Commit, targets: readonly Target[]): void {
  const target = targetOf(commit, targets)
  if (target) withholdInput(commit, target.component)
}

function targetOf({ snapshot }: Commit, targets: readonly Target[]): Target | undefined {
  const { id } = JSON.parse(snapshot).memo
  return targets.find(({ component }) => idOf(component) === id)
}

function refresh({ component, island }: Target): Promise<unknown> | undefined {
  const wire = wireOf(component)
  return (island === undefined ? wire : wire?.$island(island))?.$refresh()
}

/** A field with `wire:loading.attr="disabled"` loses the focus during each request. */
function restoreFocus(focused: Element | null): void {
  const isDisabledWhileLoading = focused?.closest('[wire\\:loading\\.attr]')
  if (!isDisabledWhileLoading || document.activeElement !== document.body) return
  if (focused instanceof HTMLElement) focused.focus({ preventScroll: true })
}
