/** The page's side of live endpoints: refetches a request when the rows that it has read change. */
export type { RefreshState } from './follower.js'
export { type Freshness, type KeepFreshOptions, keepFresh } from './keep-fresh.js'
export type { RefreshOptions, SignalSource } from './refresher.js'
export type { QueryClientLike } from './tanstack.js'
export { type WhenChangedOptions, whenChanged } from './when-changed.js'
