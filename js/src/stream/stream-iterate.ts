import type { Host } from '../subscription/context.js'
import { TidewireError } from '../util/error.js'
import type { Observable } from '../util/observable.js'
import { abortReason } from '../util/platform.js'
import type { ClosedBy, StreamState } from './types.js'

type SharedStream = Observable<StreamState> & { readonly _resets: number }

/** Throws unless a stream has ended as somebody meant it to. */
function complete(closedBy: ClosedBy): ClosedBy {
  if (closedBy === 'writer' || closedBy === 'client') return closedBy
  const cause = closedBy === 'idle' ? 'the writer of the stream fell silent' : 'the writer of the stream failed'
  throw new TidewireError('STREAM_INCOMPLETE', { cause, reason: closedBy })
}

/** Yields the values of a stream. `signal` makes it throw, also while it waits for the next. */
export async function* iterate(
  client: Host,
  stream: SharedStream,
  signal?: AbortSignal,
): AsyncGenerator<unknown, ClosedBy> {
  const { connection } = client._context
  const resets = stream._resets
  let wake = () => {}
  const notify = () => wake()
  const unsubscribe = stream.subscribe(notify)
  signal?.addEventListener('abort', notify)
  try {
    for (let next = 0; ;) {
      const { values, closedBy, error } = stream.getSnapshot()
      if (signal?.aborted) throw abortReason(signal)
      if (stream._resets !== resets) throw new TidewireError('SIGNED_OUT')
      if (error) throw error
      if (next < values.length) yield values[next++]
      else if (closedBy) return complete(closedBy)
      else if (connection.stopped) throw connection.stopped
      else
        await new Promise<void>((resolve) => {
          wake = resolve
        })
    }
  } finally {
    signal?.removeEventListener('abort', notify)
    unsubscribe()
  }
}
