/** The page's side of live endpoints: refetches a request when the rows that it has read change. */
export { type Freshness, type KeepFreshOptions, keepFresh } from './keep-fresh.js'
export type { QueryClientLike } from './tanstack.js'
export { whenChanged } from './when-changed.js'
