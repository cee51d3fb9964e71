// The parts of TanStack Query 5 that `keepFresh` uses. The types are structural, so that the
// package needs no dependency.

export interface Query {
  readonly queryHash: string
  readonly state: {
    readonly data: unknown
    readonly fetchStatus: 'fetching' | 'paused' | 'idle'
    readonly fetchMeta: { readonly fetchMore?: unknown } | null
  }
  /** These are the options of the latest observer or fetch. */
  options: {
    readonly queryFn?: unknown
    readonly persister?: unknown
    readonly retry?: unknown
    readonly staleTime?: unknown
  }
  isActive(): boolean
  fetch(...args: never[]): unknown
  cancel(options: { revert: boolean }): unknown
}

/** A change of a query's state. */
export interface Action {
  readonly type: string
  readonly error?: unknown
}

export interface CacheEvent {
  readonly type: string
  readonly query: Query
  readonly action?: Action
}

export interface MutationEvent {
  readonly type: string
  readonly mutation?: { readonly state: { readonly variables: unknown } } | undefined
  readonly action?: { readonly type: string }
}

/** A `QueryClient` of TanStack Query 5, for any framework. */
export interface QueryClientLike {
  getQueryCache(): {
    getAll(): Query[]
    find(filters: { queryKey: readonly unknown[] }): unknown
    subscribe(listener: (event: CacheEvent) => void): () => void
  }
  getMutationCache(): { subscribe(listener: (event: MutationEvent) => void): () => void }
  isMutating(): number
  invalidateQueries(filters: { predicate(query: unknown): boolean }, options: { cancelRefetch: boolean }): unknown
}

/** Reports whether the application has said that a query's data never becomes stale. */
export function isTimeless(query: Query): boolean {
  const { staleTime } = query.options
  const resolved = typeof staleTime === 'function' ? staleTime(query) : staleTime
  return resolved === Infinity || resolved === 'static'
}

/** Reports whether the option `retry` asks for another try after so many earlier failures. */
export function wantsRetry(retry: unknown, failures: number, error: unknown): boolean {
  return typeof retry === 'function' ? retry(failures, error) : retry === true || failures < Number(retry ?? 3)
}

/** Versions of TanStack Query report a cancellation as a restored state, or as a marked error. */
export function isCancellation({ type, error }: Action): boolean {
  if (type !== 'error') return type !== 'success'
  const { revert, silent } = Object(error)
  return Boolean(revert || silent)
}
