// The parts of TanStack Query 5 that `keepFresh` uses. The types are structural, so that the
// package needs no dependency.

export interface Query {
  readonly state: {
    readonly data: unknown
    readonly fetchStatus: 'fetching' | 'paused' | 'idle'
    readonly fetchMeta: { readonly fetchMore?: unknown } | null
  }
  isActive(): boolean
  fetch(...args: never[]): unknown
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

/** A `QueryClient` of TanStack Query 5, for any framework. */
export interface QueryClientLike {
  getQueryCache(): { getAll(): Query[]; subscribe(listener: (event: CacheEvent) => void): () => void }
  getMutationCache(): { subscribe(listener: () => void): () => void }
  isMutating(): number
  invalidateQueries(filters: { predicate(query: unknown): boolean }, options: { cancelRefetch: boolean }): unknown
}
