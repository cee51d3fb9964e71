/**
 * Svelte bindings, for Svelte 5. They are the hooks of React, with one difference: each argument
 * may be a function, which is followed.
 *
 * ```svelte
 * const chat = useMessages(() => room({ id }), { last: 50 })
 * {#each chat.messages as message (message.id)}…
 * ```
 */
import { hook } from './reactivity/svelte.js'
import * as make from './signals.js'

export type { ClientOption, EventListeners, EventOptions, LiveQueryOptions, MessagesHook, MessagesHookOptions, MutationHook, Off, PagedQueryOptions, PresenceHook } from './hooks.js'
export type { StreamHook, StreamHookOptions } from './stream-hook.js'

export const useConnection: make.SignalHooks['useConnection'] = /* @__PURE__ */ make.useConnection(hook)
export const useEvents: make.SignalHooks['useEvents'] = /* @__PURE__ */ make.useEvents(hook)
export const useLiveQuery: make.SignalHooks['useLiveQuery'] = /* @__PURE__ */ make.useLiveQuery(hook)
export const usePagedQuery: make.SignalHooks['usePagedQuery'] = /* @__PURE__ */ make.usePagedQuery(hook)
export const useMessages: make.SignalHooks['useMessages'] = /* @__PURE__ */ make.useMessages(hook)
export const useMutation: make.SignalHooks['useMutation'] = /* @__PURE__ */ make.useMutation(hook)
export const useOutbox: make.SignalHooks['useOutbox'] = /* @__PURE__ */ make.useOutbox(hook)
export const usePresence: make.SignalHooks['usePresence'] = /* @__PURE__ */ make.usePresence(hook)
export const useRecord: make.SignalHooks['useRecord'] = /* @__PURE__ */ make.useRecord(hook)
export const useStream: make.SignalHooks['useStream'] = /* @__PURE__ */ make.useStream(hook)
