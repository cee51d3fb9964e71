import { belongsTo } from '../definitions/initial.js'
import type { Host, Subscriber } from '../subscription/context.js'
import { TidewireError } from '../util/error.js'
import { createStore, type Observable } from '../util/observable.js'
import { createTimer } from '../util/timer.js'
import { cursorAt, type Follower, gap } from './cursor.js'
import { type Attempt, subscribe } from './subscription.js'
import type { ClosedBy, InitialStream, StreamState } from './types.js'

/**
 * A durable stream: the same object for the same name. It is read while somebody is subscribed to
 * it or iterates over it.
 */
export interface DurableStream<Value = unknown> extends Observable<StreamState<Value>> {
  readonly name: string
  /**
   * Closes the stream for all readers, which aborts its writer. The guards must allow `publish`.
   */
  stop(): Promise<void>
  /**
   * Yields every value from the start, and ends when the stream is closed. It throws if the stream
   * cannot be read, or if its writer failed or fell silent (STREAM_INCOMPLETE).
   */
  [Symbol.asyncIterator](): AsyncIterator<Value, ClosedBy>
}

// Only a row guard tells a rejected reader that it has access again.
const REFUSED_RETRY_MS = 5000
// A stream that does not exist is asked for at doubling intervals. The first misses, which take
// about three seconds, are no error, because its writer may be about to create it.
const CREATION_RETRY_MS = 50
const CREATION_MISSES = 5
// A gap may also be that of another tab on the same connection.
const MAX_GAPS = 3

export const NO_STREAM: StreamState<never> = { status: 'idle', values: [], text: '' }

const textOf = (values: readonly unknown[]) => values.filter((value) => typeof value === 'string').join('')

export function stateOf<Value>({ values, closedBy }: InitialStream<Value>): StreamState<Value> {
  return { status: closedBy ? 'closed' : 'loading', values, text: textOf(values), closedBy }
}

export function sharedStream(client: Host, name: string, initial?: InitialStream) {
  const stream = client._shared('stream', name, () => createSharedStream(client, name))
  if (initial?.name === name && belongsTo(initial, client._context.connection.person)) stream._begin(initial)
  return stream
}

/** The text by which values are compared. A text may be cut at other places when read again. */
const traceOf = (value: unknown) => (typeof value === 'string' && value) || `${JSON.stringify(value)},`

/** Iteration and the requests to a stream's address are loaded on demand: few pages need them. */
function notLoaded(error: unknown): never {
  throw new TidewireError('CONNECTION_FAILED', { cause: String(error), retryAfterMs: 0 })
}

function createSharedStream(client: Host, name: string) {
  const { _context: context } = client
  const { connection } = context
  const channel = `stream/${name}`
  const backoff = connection.newBackoff()
  const retry = createTimer()
  let cursor = cursorAt()
  let attempt: Attempt | undefined
  // A failover of the store voids all offsets, even if nothing was lost. The stream is then read
  // again, and this is the trace of the known values that have yet to come.
  let expected = ''
  // These count HISTORY_GAP since the reader was last up to date, and STREAM_UNKNOWN.
  let gaps = 0
  let misses = 0

  const store = createStore<StreamState>(NO_STREAM, undefined, (watched) => {
    context.pin(store, self, watched)
    // A new subscriber gets another attempt.
    if (watched && state().status === 'refused') reset(NO_STREAM)
    if (watched) start()
    else pause()
  })
  const state = store.getSnapshot
  const isOver = () => state().status === 'closed' || state().status === 'refused'

  const active: Subscriber = {
    onConnect: read,
    onFrame: (frame) => attempt?._take?.(frame),
    onHeartbeat: () => attempt?._beat?.(),
    onDisconnect: interrupt,
  }

  function start(): void {
    if (state().closedBy || attempt) return
    attach()
    read()
  }

  /** From now on, the connection says when it is ready. */
  function attach(): void {
    context.attach(channel, active)
    interrupt()
  }

  function read(): void {
    if (!connection.connected) return
    endAttempt()
    if (connection.welcome?.streams) {
      attempt = subscribe(context, channel, cursor, follower)
      return
    }
    const ended = new AbortController()
    attempt = { _end: () => ended.abort() }
    import('./stream-socket.js')
      .catch(notLoaded)
      .then(({ followSocket }) => followSocket(client, name, cursor, follower, ended.signal))
      .catch((error: TidewireError) => ended.signal.aborted || follower._failed(error))
  }

  const follower: Follower = {
    _take({ _values: arrived, _upToDate: upToDate, _closedBy: closedBy }) {
      const { status, values, text } = state()
      let known = 0
      for (; expected && known < arrived.length; known++) {
        const trace = traceOf(arrived[known])
        if (!expected.startsWith(trace)) break
        expected = expected.slice(trace.length)
      }
      const added = arrived.slice(known)
      if (expected && (added.length || closedBy)) refuse(gap())
      if (!attempt || expected) return
      if (upToDate) {
        backoff._failures = 0
        gaps = 0
      }
      if (closedBy) leave()
      store._set({
        status: closedBy ? 'closed' : upToDate || status === 'live' ? 'live' : 'loading',
        values: added.length ? Object.freeze(values.concat(added)) : values,
        text: text + textOf(added),
        closedBy,
      })
    },

    _failed(error, standby) {
      const { code, retryAfterMs } = error
      if (retryAfterMs !== undefined) retryIn(retryAfterMs + backoff._next())
      else if (code === 'HISTORY_GAP' && gaps < MAX_GAPS) {
        gaps++
        cursor = cursorAt()
        expected = state().values.map(traceOf).join('')
        retryIn(backoff._next())
      } else if (code === 'STREAM_UNKNOWN') {
        const waits = misses < CREATION_MISSES && !cursor._at && !expected
        misses++
        retryIn(CREATION_RETRY_MS * 2 ** misses)
        if (!waits) clear({ ...NO_STREAM, status: 'refused', error })
      } else refuse(error, standby)
    },
  }

  function retryIn(ms: number): void {
    endAttempt()
    retry._set(ms, read)
    showInterrupted()
  }

  /** What was read goes too: it is either forbidden now, or a part that will never be whole. */
  function refuse(error: TidewireError, standby?: boolean): void {
    if (!standby) endAttempt()
    if (!standby && (error.code === 'TOPIC_FORBIDDEN' || error.code === 'SUBSCRIPTION_LIMIT')) retryIn(REFUSED_RETRY_MS)
    clear({ ...NO_STREAM, status: 'refused', error })
  }

  function interrupt(): void {
    endAttempt()
    showInterrupted()
  }

  function showInterrupted(): void {
    const followed = state().status === 'live' || state().status === 'stale'
    if (!isOver()) store._set({ ...state(), status: connection.stopped ? 'idle' : followed ? 'stale' : 'loading' })
  }

  function endAttempt(): void {
    retry._clear()
    attempt?._end()
    attempt = undefined
  }

  function leave(): void {
    endAttempt()
    context.detach(channel, active)
  }

  function pause(): void {
    leave()
    if (!isOver()) store._set({ ...state(), status: 'idle' })
  }

  function clear(next: StreamState): void {
    cursor = cursorAt()
    expected = ''
    store._set(next)
  }

  function reset(next: StreamState): void {
    endAttempt()
    gaps = 0
    misses = 0
    clear(next)
  }

  const self = {
    name,
    getSnapshot: state,
    subscribe: store.subscribe,
    stop: () => import('./stream-http.js').then(({ closeStream }) => closeStream(client, name), notLoaded),
    async *[Symbol.asyncIterator](): AsyncGenerator<unknown, ClosedBy> {
      const { iterate } = await import('./stream-iterate.js').catch(notLoaded)
      return yield* iterate(client, self)
    },

    _begin(initial: InitialStream): void {
      if (store._busy() || cursor._at || expected) return
      cursor = cursorAt(initial.offset)
      store._set(stateOf(initial))
    },

    /** Counts the users that have been forgotten. */
    _resets: 0,

    /** Another user has come: nothing of the one before stays. */
    _forget(): void {
      self._resets++
      reset(NO_STREAM)
      if (store._busy()) attach()
    },
  }
  return self
}
