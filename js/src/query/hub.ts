import type { Context, Subscriber } from '../subscription/context.js'
import type { ItemsFrame, PatchFrame, ServerFrame, SnapshotFrame } from '../protocol/frames.js'
import type { List } from './list.js'
import { HOLD_MS, RESUMPTION_ID, Resumption } from './resumption.js'

const MAX_HELD = 256

/** A live query as the hub sees it. */
export interface HubQuery extends Subscriber {
  /** Its name in the frames of this connection, while it is subscribed. */
  _qid: string | undefined
  readonly _sid?: string
  readonly _waiting?: boolean
  readonly _list?: List | undefined
  readonly _kept?: boolean
  _expectsAnswer?(): boolean
  /** Its rows, if it is a live window of the same query and paginated list. */
  _windowOf?(query: string, listName: () => string): List | undefined
}

type Held = (SnapshotFrame | ItemsFrame | PatchFrame) & { _done?: boolean }

/**
 * The live queries of a client. It takes the frames that are about no channel.
 *
 * What one commit changed in several queries is shown in all at once: frames of such a commit are
 * held until the server says that it is whole, in the order of the commits, and later frames of a
 * query wait behind its earlier ones. A frame that is held has not come yet, as far as its query
 * knows: with the connection it is given up, and asked for on the next.
 */
export function createHub(context: HubContext) {
  const inUse = new Set<HubQuery>()
  let held: Held[] = []
  let resumption: Resumption | undefined
  let connections = 0
  let later: Set<() => void> | undefined // what is to be called when all queries have changed
  const give = (frame: ServerFrame) => self._together(() => [...inUse].forEach((query) => query.onFrame(frame)))

  /**
   * Shows what is held of commits up to one, whole or not, and what waits for nothing any more.
   * Listeners are called when all of it is there.
   */
  function release(upTo = 0): void {
    const open = Math.min(...held.map(({ commit = 0, _done }) => (_done || commit <= upTo ? Infinity : commit)))
    const stay = new Set<string>()
    const go: Held[] = []
    held = held.filter((frame) => (stay.has(frame.qid) || (frame.commit as number) >= open ? stay.add(frame.qid) : !go.push(frame)))
    self._together(() => go.forEach(give))
  }

  const self = {
    /** A connection is there, and the queries have subscribed. */
    onConnect(): void {
      connections++
      const asked = [...inUse].filter((query) => query._kept || query._expectsAnswer?.())
      const shown = asked.filter(({ _list, _kept }) => _list && !_kept)
      if (connections < 2 || shown.length < 2 || !context.connection._spare) return
      context.connection._queue._control({ type: 'reach', id: RESUMPTION_ID })
      const listOf = (sid: string) => [...inUse].find(({ _sid }) => _sid === sid)?._list
      resumption = new Resumption(asked.length, listOf, (frames) => {
        resumption = undefined
        self._together(() => frames.forEach(self.onFrame))
      })
    },

    onFrame(frame: ServerFrame): void {
      if (resumption) return resumption._take(frame)
      context.plugin?.onFrame(frame)
      if (frame.type === 'settled') {
        for (const other of held) if (other.commit === frame.commit) other._done = true
        release()
      } else if ('sum' in frame && (held.some(({ qid }) => qid === frame.qid) || (frame.commit && [...inUse].some(({ _qid }) => _qid && _qid !== frame.qid)))) {
        held.push(frame)
        setTimeout(() => held.includes(frame) && release(frame.commit), HOLD_MS)
        if (held.length > MAX_HELD) release(Infinity)
      } else give(frame)
    },

    /** The rows of the newest live window of a paginated list. */
    _windowOf: (name: string, listName: () => string): List | undefined =>
      [...inUse].flatMap((query) => query._windowOf?.(name, listName) ?? []).pop(),

    /** Whether the server has announced a snapshot that has not arrived yet. */
    _isReceiving: (): boolean => [...inUse].some(({ _qid, _waiting }) => _qid && _waiting),

    /** The connection is gone. */
    onDisconnect(): void {
      held = []
      resumption?._abandon()
      resumption = undefined
    },

    /** Runs change, and calls the listeners of all that has changed when it is over. */
    _together(change: () => void): void {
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
      }
    },

    /** Calls listeners: when all queries have changed, if several do. */
    _tell: (call: () => void): void => self._together(() => later?.add(call)),

    _use(query: HubQuery, used: boolean): void {
      if (used) inUse.add(query)
      else inUse.delete(query)
      ;(used ? context.attach : context.detach)(query, query)
    },
  }
  return self
}

export type Hub = ReturnType<typeof createHub>

/** How a plugin takes part in the routing of frames. */
export interface HubPlugin {
  onFrame(frame: ServerFrame): void
  /** All queries have their changes, and no listener has been called yet. */
  beforeNotify(): void
}

interface HubContext extends Context {
  readonly plugin?: HubPlugin | undefined
}
