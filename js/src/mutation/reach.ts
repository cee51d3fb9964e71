import { queriesOf, type QueryHost, type SharedQuery } from '../query/shared-query.js'
import type { Subscriber } from '../subscription/context.js'
import type { Position, ServerFrame } from '../protocol/frames.js'
import { createTimer } from '../util/timer.js'

// As long as a client holds frames back for others of their commit.
const HOLD_MS = 250

/**
 * Finds out when the lists of a page have what was written: the server names the versions that have
 * it. One question is under way at a time. What is accepted meanwhile waits for the next one.
 * `answered` is called when more may be known.
 */
export function createReach(client: QueryHost, answered: () => void) {
  const { _hub: hub, _context: context } = client
  const timer = createTimer()
  let asked = 0
  let asking = false // a question is under way
  let wanted = false // another one is needed
  let repeated = false
  let unnamed = 0 // how many answers in a row have left out a list that is there
  // The newest answer, and the number of its question. It holds for all questions before it.
  let answer = 0
  let lists: Readonly<Record<string, Position>> | undefined

  /** The lists that somebody looks at, and that the server has not refused. */
  function used(): SharedQuery[] {
    return queriesOf(client).filter((query) => !query._blocked && !(query._overlay?._catchUp && query._unused()) && !/idle|refused/.test(query.getSnapshot().status))
  }

  function ask(): void {
    if (asking || !wanted || !context.connection.connected) return
    wanted = false
    asking = true
    context.connection.queue._control({ type: 'reach', id: String(++asked) })
  }

  const listener: Subscriber = {
    // Behind the subscriptions.
    onConnect: () => queueMicrotask(ask),
    onDisconnect() {
      // The next node may be behind this one.
      lists = undefined
      asking = false
      wanted = true
      timer._clear()
    },
    onFrame(frame: ServerFrame) {
      if (!asking || (frame as { readonly id?: string }).id !== String(asked)) return
      if (frame.type === 'refused' && frame.re === 'reach') {
        asking = false
        if (frame.retryAfterMs !== undefined) {
          wanted = true
          timer._set(frame.retryAfterMs, ask)
          return
        }
        // It does not know the question: the answer to the write has to do.
        unnamed = Infinity
        lists = {}
      } else if (frame.type === 'reached') {
        asking = false
        // A list of another epoch may wait for a frame that is held back.
        if (!repeated && used().some(({ _qid = '', _list }) => _list && frame.lists[_qid] && frame.lists[_qid].epoch !== _list._epoch)) {
          repeated = wanted = true
          timer._set(HOLD_MS, ask)
          return
        }
        repeated = false
        lists = frame.lists
      } else return
      answer = asked
      answered()
      ask()
    },
  }

  return {
    /** Asks the server. Returns the number of the question, or 0 if there is no list. */
    _ask(): number {
      if (!used().length) return 0
      wanted = true
      hub.attach(listener)
      // Behind all that is subscribed in this task.
      queueMicrotask(ask)
      return asked + 1
    },

    /** Whether all lists have what was accepted before a question. */
    _has(question: number): boolean {
      const all = used()
      if (!question || !all.length) return true
      if (!lists || answer < question) return false
      for (const query of all) {
        const { _qid: qid = '', _list: list, _waiting: waiting } = query
        if (waiting || !list || query._overlay?._inDoubt) return false
        const at = lists[qid]
        if (at && at.epoch === list._epoch && list._version < at.offset) return false
        if (!at && unnamed < 3) {
          // It has come since: nobody has said what it has. One that has gone is not named again.
          unnamed++
          lists = undefined
          wanted = true
          ask()
          return false
        }
      }
      unnamed = 0
      return true
    },

    /** Nothing waits for an answer any more. */
    _stop(): void {
      wanted = false
      asking = false
      timer._clear()
      hub.detach(listener)
    },
  }
}

export type Reach = ReturnType<typeof createReach>
