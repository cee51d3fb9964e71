import { warn } from '../util/warn.js'
import type { Connection } from '../connection/types.js'
import { TidewireError } from '../util/error.js'
import { createTimer } from '../util/timer.js'

/**
 * How far something that is followed has come:
 * - `idle`: nothing in this page needs it, or the client is stopped. What is shown is the last
 *   known.
 * - `loading`: asked for, or will be when the connection is there. There is nothing to show yet.
 * - `live`: it follows the server.
 * - `stale`: it did. The connection is gone, something is missing and on its way, or the server has
 *   lost its change feed.
 * - `refused`: the server said no, or ended it.
 */
export type Status = 'idle' | 'loading' | 'live' | 'stale' | 'refused'

/** The status, with what belongs to it. */
export interface Standing {
  readonly status: Status
  /** Why it is refused, or why a query without rows is still `loading`. */
  readonly error?: TidewireError
  /**
   * When it is asked for again, in milliseconds since 1970. Absent: with the next connection or the
   * next token.
   */
  readonly retryAt?: number
}

/** What the hold of a subscription needs to know of it, and tells it. */
export interface Held {
  /** How it is called in warnings. */
  readonly name: string
  /** How much its holders want now; 0 is nothing. */
  _wanted(): number
  /** Asks the server for so much, or ends the subscription. There is a connection. */
  _ask(level: number): void
  /** Takes part in the client's life from now on, or no more. */
  _use(used: boolean): void
  /** The standing may be another. */
  _show(): void
  /** Whether somebody sees a refusal. */
  _busy(): boolean
}

// A view that is replaced by another, or mounted twice, lets go and takes hold again within this
// time.
const LINGER_MS = 100

/**
 * The life of a subscription, whatever it brings: asked for while somebody holds it, and a moment
 * longer; asked for again on the next connection, and after a refusal when that can help. One that
 * is invalid is refused for good, and never asked for.
 */
export function createHold(connection: Connection, held: Held, invalid?: TidewireError) {
  let settling = false
  let used = false
  let refusal: Omit<Standing, 'status'> | undefined = invalid && { error: invalid }
  const lingerTimer = createTimer()
  const retryTimer = createTimer()

  function clear(): void {
    retryTimer._clear()
    refusal = undefined
  }

  const self = {
    /** What the server has, or was asked for; also when it refused. */
    _level: 0,

    /**
     * Somebody took hold or let go. More is asked for at the end of this task, together; less only
     * after a while.
     */
    _changed(): void {
      const more = held._wanted() - self._level
      if (more > 0 && !settling) {
        settling = true
        queueMicrotask(self._settle)
      }
      lingerTimer._clear()
      if (more < 0 || !held._wanted()) lingerTimer._set(LINGER_MS, self._settle)
    },

    /** Makes the subscription what the holders want. */
    _settle(): void {
      if (invalid) return
      settling = false
      lingerTimer._clear()
      const next = held._wanted()
      used = next > 0
      if (used) held._use(true)
      if (connection.connected && next !== self._level) {
        clear()
        self._level = next
        held._ask(next)
      }
      held._show()
      if (!used) held._use(false)
    },

    /** The server refused it, or ended it. */
    _refused(error: TidewireError): void {
      const { retryAfterMs } = error
      refusal = { error }
      if (retryAfterMs !== undefined) {
        refusal = { error, retryAt: Date.now() + retryAfterMs }
        retryTimer._set(retryAfterMs, self._again)
      } else if (!held._busy()) warn(held.name, error)
      held._show()
    },

    /** Asks again for what was refused. */
    _again(): void {
      if (!refusal) return
      self._level = 0
      self._settle()
    },

    /** The connection is gone. */
    _lost(): void {
      self._level = 0
      clear()
      self._settle()
    },

    /** The standing, if what there is is `live`, or if it `followed` the server before. */
    _standing(live: boolean, followed: boolean): Standing {
      if (refusal) return { status: 'refused', ...refusal }
      return { status: !used || connection.stopped ? 'idle' : live ? 'live' : followed ? 'stale' : 'loading' }
    },
  }
  return self
}

export type Hold = ReturnType<typeof createHold>

