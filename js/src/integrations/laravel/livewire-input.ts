// Keeps unsent input out of a refresh. Livewire adds it to every request, so the server would
// validate half a sentence, or apply a filter before its button is pressed. The input stays in the
// browser's copy of the component, and goes with the user's next request.

/** With these modifiers, `wire:model` sends its own request, which a refresh may have joined. */
const IMMEDIATE = /\.(live|lazy|blur|change|enter)\b/

/** What a request has for one component. */
export interface Commit {
  readonly snapshot: string
  readonly calls: readonly { readonly method: string }[]
  readonly updates: Record<string, unknown>
}

/** Removes the updates of a component's commit, unless the user may have asked to send them. */
export function withholdInput({ snapshot, calls, updates }: Commit, component: Element): void {
  const paths = Object.keys(updates)
  if (!paths.length || calls.some(({ method }) => method !== '$refresh')) return
  const { data } = JSON.parse(snapshot)
  const deferred = deferredPaths(component)
  function mayWait(path: string): boolean {
    const [root = ''] = path.split('.')
    // Livewire 3 replaces a whole property if the server changes any part, as it does for a model.
    const isKept = path === root || data[root]?.[1]?.s === 'form'
    return isKept && deferred.some((bound) => bound === path || bound.startsWith(`${path}.`))
  }
  if (!paths.every(mayWait)) return
  for (const path of paths) delete updates[path]
}

/** Returns the properties whose fields wait for an action. */
function deferredPaths(component: Element): string[] {
  const bindings = bindingsOf(component)
  const immediate = bindings.filter(({ name }) => IMMEDIATE.test(name)).map(({ value }) => value)
  return bindings.map(({ value }) => value).filter((path) => !immediate.includes(path))
}

/** Returns the `wire:model` attributes of a component. */
export function bindingsOf(component: Element): Attr[] {
  const attributes = [component, ...component.querySelectorAll('*')].flatMap((element) => [...element.attributes])
  return attributes.filter(({ name }) => name.startsWith('wire:model'))
}
