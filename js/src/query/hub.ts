import type { Context, Subscriber } from '../subscription/context.js'
import type { ItemsFrame, PatchFrame, ServerFrame, SnapshotFrame } from '../protocol/frames.js'
import { createListeners } from '../util/observable.js'
import type { List } from './list.js'
import { HOLD_MS, RESUMPTION_ID, Resumption } from './resumption.js'

const MAX_HELD = 256

/** A live query as the hub sees it. */
export interface HubQuery {
  /** Takes its frames, and the events of the connection. */
  readonly _subscriber: Subscriber
  /** Its name in the frames of this connection, while it is subscribed. */
  readonly _qid: string | undefined
  /** The id of its subscription, which never changes. */
  readonly _sid: string
  /** The server's result. */
  readonly _list: List | undefined
  /** Whether the list is not what the server has, as far as it has said. */
  readonly _waiting: boolean
  /** It stays subscribed without a listener. */
  readonly _kept: boolean
  /** Whether it has a listener, and the server owes it rows. */
  readonly _expectsAnswer: () => boolean
  /** Its rows, if it is a live window of the same query and paginated list. */
  readonly _windowOf: (query: string, listName: () => string) => List | undefined
}

/**
 * The live queries of a client. It takes the frames that are about no channel.
 *
 * What one commit changed in several queries is shown in all at once: frames of such a commit are
 * held until the server says that it is whole, in the order of the commits, and later frames of a
 * query wait behind its earlier ones. A frame that is held has not come yet, as far as its query
 * knows: with the connection it is given up, and asked for on the next.
 */
export interface Hub extends Subscriber {
  /**
   * Connects if necessary. The subscriber gets the hub's frames once they are ordered, except for
   * `settled`.
   */
  readonly attach: (subscriber: Subscriber) => void
  readonly detach: (subscriber: Subscriber) => void
  /** Attaches a query, which also takes part in holding frames and in resuming a connection. */
  readonly attachQuery: (query: HubQuery) => void
  readonly detachQuery: (query: HubQuery) => void
  /** Runs `change`, and calls the listeners of all that has changed when it is over. */
  readonly batch: (change: () => void) => void
  /** Calls `listeners` when the current batch is over. Outside of a batch, it makes one. */
  readonly notify: (listeners: () => void) => void
  /** Calls `listener` after the listeners of each batch. The result stops that. */
  readonly onBatchEnd: (listener: () => void) => () => void
  /** Returns the rows of the newest live window of a paginated list. */
  readonly windowOf: (name: string, listName: () => string) => List | undefined
  /** Whether the server has announced a snapshot that has not arrived yet. */
  readonly isReceiving: () => boolean
}

type Held = (SnapshotFrame | ItemsFrame | PatchFrame) & { _done?: boolean }

export function createHub(context: HubContext): Hub {
  const subscribers = new Set<Subscriber>()
  const queries = new Set<HubQuery>()
  const batchEnds = createListeners()
  let held: Held[] = []
  let resumption: Resumption | undefined
  let connections = 0
  let later: Set<() => void> | undefined // what is to be called when all queries have changed
  const give = (frame: ServerFrame) => self.batch(() => [...subscribers].forEach((subscriber) => subscriber.onFrame(frame)))

  /**
   * Shows what is held of commits up to one, whole or not, and what waits for nothing any more.
   * Listeners are called when all of it is there.
   */
  function release(upTo = 0): void {
    const open = Math.min(...held.map(({ commit = 0, _done }) => (_done || commit <= upTo ? Infinity : commit)))
    const stay = new Set<string>()
    const go: Held[] = []
    held = held.filter((frame) => (stay.has(frame.qid) || (frame.commit as number) >= open ? stay.add(frame.qid) : !go.push(frame)))
    self.batch(() => go.forEach(give))
  }

  const self: Hub = {
    /** A connection is there, and the queries have subscribed. */
    onConnect(): void {
      connections++
      const asked = [...queries].filter((query) => query._kept || query._expectsAnswer())
      const shown = asked.filter(({ _list, _kept }) => _list && !_kept)
      if (connections < 2 || shown.length < 2 || !context.connection.supportsSpare) return
      context.connection.queue._control({ type: 'reach', id: RESUMPTION_ID })
      const listOf = (sid: string) => [...queries].find(({ _sid }) => _sid === sid)?._list
      resumption = new Resumption(asked.length, listOf, (frames) => {
        resumption = undefined
        self.batch(() => frames.forEach(self.onFrame))
      })
    },

    onFrame(frame: ServerFrame): void {
      if (resumption) return resumption._take(frame)
      context.plugin?.onFrame(frame)
      if (frame.type === 'settled') {
        for (const other of held) if (other.commit === frame.commit) other._done = true
        release()
      } else if ('sum' in frame && (held.some(({ qid }) => qid === frame.qid) || (frame.commit && [...queries].some(({ _qid }) => _qid && _qid !== frame.qid)))) {
        held.push(frame)
        setTimeout(() => held.includes(frame) && release(frame.commit), HOLD_MS)
        if (held.length > MAX_HELD) release(Infinity)
      } else give(frame)
    },

    windowOf: (name, listName) => [...queries].flatMap((query) => query._windowOf(name, listName) ?? []).pop(),

    isReceiving: (): boolean => [...queries].some(({ _qid, _waiting }) => _qid && _waiting),

    /** The connection is gone. */
    onDisconnect(): void {
      held = []
      resumption?._abandon()
      resumption = undefined
    },

    batch(change: () => void): void {
      if (later) {
        change()
        return
      }
      const calls = (later = new Set())
      try {
        change()
        context.plugin?.beforeNotify()
      } finally {
        later = undefined
        for (const call of calls) call()
        batchEnds._emit()
      }
    },

    notify: (listeners) => self.batch(() => later?.add(listeners)),

    onBatchEnd: batchEnds._on,

    attach(subscriber) {
      subscribers.add(subscriber)
      context.attach(subscriber, subscriber)
    },

    detach(subscriber) {
      subscribers.delete(subscriber)
      context.detach(subscriber, subscriber)
    },

    attachQuery(query) {
      queries.add(query)
      self.attach(query._subscriber)
    },

    detachQuery(query) {
      queries.delete(query)
      self.detach(query._subscriber)
    },
  }
  return self
}

/** How a plugin takes part in the routing of frames. */
export interface HubPlugin {
  onFrame(frame: ServerFrame): void
  /** All queries have their changes, and no listener has been called yet. */
  beforeNotify(): void
}

interface HubContext extends Context {
  readonly plugin?: HubPlugin | undefined
}
