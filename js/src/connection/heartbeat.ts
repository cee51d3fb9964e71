import { createTimer } from '../util/timer.js'

/** Milliseconds that a server has to answer when the connection is in doubt. */
const PROBE_MS = 2000

/**
 * Notices a connection that is gone without a close. It beats each interval; two intervals without
 * anything from the server are its end. Timers alone prove nothing: a machine that slept or a
 * throttled tab runs them late, with the server's answers still unread. So a late beat asks again
 * and gives the server a short time. `ping` asks for a reply like `beat`, and does nothing else.
 */
export function createHeartbeat(beat: () => void, dead: () => void, ping = beat) {
  let everyMs = 0
  let dueAt = 0
  const timer = createTimer()
  let heardAt = 0
  let beats = 0 // since something was heard
  const probeTimer = createTimer()
  let received = false // since the last probe was sent

  function schedule(): void {
    // The wall clock goes on while the machine sleeps; a monotonic one may not.
    dueAt = Date.now() + everyMs
    timer._set(everyMs, tick)
  }

  function tick(): void {
    const late = Date.now() - dueAt > everyMs
    schedule()
    if (late) self._ask()
    else if (beats++ < 2) beat()
    else dead()
  }

  function ask(again: boolean, send = beat): void {
    const due = Date.now() + PROBE_MS
    received = false
    probeTimer._set(PROBE_MS, () => {
      // Other frames may have been buffered before the network changed, or the reply may be queued
      // behind them. Only another probe can tell.
      if (received) ask(true, send)
      // Fired late: the answer may be waiting behind this timer. Ask once more, and only once,
      // for in a throttled tab every timer is late.
      else if (again && Date.now() - due > PROBE_MS) ask(false, send)
      else dead()
    })
    send()
  }

  const self = {
    _begin(intervalMs: number): void {
      self._clear()
      everyMs = intervalMs
      self._heard()
      schedule()
    },

    _clear(): void {
      timer._clear()
      probeTimer._clear()
    },

    /** Something arrived from the server. */
    _heard(): void {
      beats = 0
      heardAt = Date.now()
      received = true
    },

    /** The server replied to a heartbeat. */
    _answered(): void {
      probeTimer._clear()
    },

    /**
     * Beats now and gives the server 2 s, unless it is already being asked; with quiet only if
     * nothing has arrived for an interval.
     */
    _ask(quiet = false): void {
      if (timer._on && !probeTimer._on && (!quiet || Date.now() - heardAt > everyMs)) ask(true)
    },

    /** The same with `ping`, which gives a server that is merely slow no further work. */
    _probe(): void {
      if (timer._on && !probeTimer._on) ask(true, ping)
    },
  }
  return self
}

export type Heartbeat = ReturnType<typeof createHeartbeat>
