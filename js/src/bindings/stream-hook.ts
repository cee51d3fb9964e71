import { theClient } from '../client/client.js'
import { belongsTo } from '../definitions/initial.js'
import { NO_STREAM, sharedStream, stateOf } from '../stream/stream.js'
import type { InitialStream, StreamState } from '../stream/types.js'
import { createStore } from '../util/observable.js'
import type { ClientOption, Hook, Off, View } from './hooks.js'

/** Options of `useStream`. */
export interface StreamHookOptions<Value = unknown> extends ClientOption {
  /** What `readStream` of `tidewire/server` gave: the stream begins with it. */
  readonly initial?: InitialStream<Value> | undefined
}

/** What `useStream` gives. */
export interface StreamHook<Value = unknown> extends StreamState<Value> {
  /** Closes the stream for all readers, which aborts its writer. */
  readonly stop: () => Promise<void>
}

const OFF: StreamHook<never> = { ...NO_STREAM, stop: async () => {} }
const OFF_VIEW: View<StreamHook<never>> = { getSnapshot: () => OFF, _first: () => OFF, subscribe: () => () => {} }

export function streamHook(): Hook<[string | Off, StreamHookOptions?], StreamHook<never>> {
  const views = new WeakMap<object, View<StreamHook>>()
  return (name, { initial, client } = {}) => {
    if (!name) return OFF_VIEW
    const from = theClient(client)
    const { connection } = from._context
    // The stream gets `initial` only when it is followed: on a server, requests share the client.
    const stream = sharedStream(from, name)
    const known = views.get(stream)
    if (known) return known as never
    const begun = initial?.name === name ? stateOf(initial) : undefined
    const shown = createStore<StreamHook>(OFF)

    /** What the component gets for a state: the same object for the same. */
    function show(state: StreamState): StreamHook {
      // A component that has just been made is about to follow.
      const starting = state.status === 'idle' && !connection.stopped
      const usesInitial = starting && !state.values.length && initial && belongsTo(initial, connection.person)
      const status = starting ? 'loading' : state.status
      shown._set({ ...state, status, ...(usesInitial && begun), stop: stream.stop })
      return shown.getSnapshot()
    }

    const view: View<StreamHook> = {
      getSnapshot: () => show(stream.getSnapshot()),
      _first: () => show(NO_STREAM),
      subscribe: (run) => sharedStream(from, name, initial).subscribe(run),
    }
    views.set(stream, view)
    return view as never
  }
}
