import type { ChannelContext } from '../channel/publisher.js'
import type { MutationRef, Writing } from '../mutation/types.js'
import type { QueryPlugin, SharedQuery } from '../query/shared-query.js'
import type { QueryState } from '../query/state.js'
import type { Subscriber } from '../subscription/context.js'

/** What `tidewire/local` adds to a client. */
export interface ClientPlugin extends QueryPlugin {
  readonly instant: boolean
  mutate(write: MutationRef): Writing
  /** The application has asked for a query, perhaps in a render before it subscribes. */
  onQueryRequested(query: SharedQuery): void
  canReadOffline(query: SharedQuery, state: QueryState<unknown>): boolean
  onAuthenticated(): void
  onUserChanged(): void
  /** Returns how many writes are pending. */
  signOut(discard: boolean): number
}

export interface ClientContext extends ChannelContext {
  plugin?: ClientPlugin | undefined
  /** Gets the frames that name no channel. */
  queries?: Subscriber
  /** Finds the preloaded query that has the same window as an input. */
  findPreloaded?: (name: string, input: unknown) => SharedQuery | undefined
  /** Returns the databases of the documents that have unsaved edits in memory. */
  unsavedDocuments?: () => string[]
}
