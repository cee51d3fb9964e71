// The state of the filter bar. It lives in the URL's query, as in `?priority=3&label=0&match=any`.
import { useMemo, useSyncExternalStore } from 'react'
import { issues } from './tidewire.gen'

type Input = Parameters<typeof issues>[0]
type Filter = NonNullable<Input['filter']>

/** The value of `assignee` and `label` for the issues that have none. */
export const NONE = '-'
export const MAX_SEARCH = 100

const SORTS = {
  newest: undefined,
  oldest: ['created'],
  priority: ['-priority', '-created'],
  title: ['title'],
  match: ['-relevance', '-created'],
} satisfies Record<string, Input['sort']>

/** Reads a URL's query. Whatever is missing or malformed has its default. */
export function parseView(query: string) {
  const params = new URLSearchParams(query)
  const choice = <Value extends string>(name: string, fallback: Value, ...others: Value[]) =>
    others.find((value) => value === params.get(name)) ?? fallback
  const id = (name: string) => params.get(name)?.match(/^[\w-]{1,64}$/)?.[0] ?? ''
  return {
    search: (params.get('search') ?? '').match(new RegExp(`^\\P{Cc}{0,${MAX_SEARCH}}`, 'u'))?.[0] ?? '',
    state: choice('state', 'open', 'closed', 'all'),
    priority: choice('priority', '', '0', '1', '2', '3'),
    assignee: id('assignee'),
    label: id('label'),
    match: choice('match', 'all', 'any'),
    sort: choice('sort', 'newest', 'oldest', 'priority', 'title', 'match'),
  }
}

export type View = ReturnType<typeof parseView>

export const DEFAULT_VIEW = parseView('')

/** Returns the query for a view. `match` joins the tests of priority, assignee and label. */
export function issuesOf(project: string, view: View, limit?: number) {
  const tests: Filter[] = []
  if (view.priority) tests.push({ priority: Number(view.priority) })
  if (view.assignee) tests.push({ assignee_id: view.assignee === NONE ? null : view.assignee })
  if (view.label) tests.push({ labels: view.label === NONE ? { none: {} } : { some: { id: view.label } } })
  const filter: Filter = {
    state: view.state === 'all' ? undefined : view.state,
    [view.match === 'any' && tests.length > 1 ? 'or' : 'and']: tests.length ? tests : undefined,
  }
  return issues({ project, search: view.search || undefined, filter, sort: SORTS[view.sort], limit })
}

function onNavigation(changed: () => void) {
  addEventListener('popstate', changed)
  return () => removeEventListener('popstate', changed)
}

/** Returns the view of the current URL. */
export function useView(): View {
  const query = useSyncExternalStore(onNavigation, () => location.search)
  return useMemo(() => parseView(query), [query])
}

/** Goes to the URL of a changed view. The back button undoes a search at once, not by letters. */
export function changeView(change: Partial<Record<keyof View, string>>): void {
  const view = parseView(location.search)
  const entries = Object.entries({ ...view, ...change })
  const url = new URL(location.href)
  url.search = String(
    new URLSearchParams(entries.filter(([name, value]) => value !== DEFAULT_VIEW[name as keyof View])),
  )
  if (view.search && change.search) history.replaceState(null, '', url)
  else history.pushState(null, '', url)
  dispatchEvent(new PopStateEvent('popstate'))
}
