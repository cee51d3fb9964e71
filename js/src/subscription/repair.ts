import type { Backoff } from '../util/backoff.js'
import { createTimer } from '../util/timer.js'

/**
 * Paces the requests for data that is missing or does not fit. The first request is sent at once.
 * Further ones back off, because the server may give the same response each time.
 */
export function createRepair(backoff: Backoff, request: () => void) {
  const timer = createTimer()

  const self = {
    /** Whether a request was made since the last reset. */
    _tried: false,

    _request(): void {
      if (self._tried) {
        timer._set(backoff._next(), request)
        return
      }
      self._tried = true
      request()
    },

    /** Drops the request that waits, because another one or a response has replaced it. */
    _cancel: timer._clear,

    /** Starts over, because a change could be applied or the subscription has ended. */
    _reset(): void {
      timer._clear()
      self._tried = false
      backoff._failures = 0
    },
  }
  return self
}
