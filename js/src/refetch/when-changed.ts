import type { Client } from '../client/client.js'
import { isHidden, onWake } from '../util/platform.js'
import { createTimer } from '../util/timer.js'
import { backoffMs, INTERVAL_MS, Pace } from './pace.js'
import { signalsOf } from './signals.js'

/** A refetch that has brought no new ticket is first repeated after `backoffMs` of this. */
const FIRST_REPEAT = 2

// Each call has another ticket, so the back-off for unusable tickets belongs to the client.
const paces = new WeakMap<Client, Pace>()

/**
 * Calls `refetch` when the rows behind a ticket have changed and the page is visible, but not
 * within the first second. Returns a function that stops it: call that when the next ticket has
 * arrived. Until then `refetch` is repeated, up to 30 s apart. Without a ticket, it does nothing.
 */
export function whenChanged(client: Client, ticket: string | null | undefined, refetch: () => unknown): () => void {
  if (!ticket) return () => {}
  const pace = paces.get(client) ?? new Pace(INTERVAL_MS)
  paces.set(client, pace)
  const earliest = performance.now() + INTERVAL_MS
  const timer = createTimer()
  let state: 'waiting' | 'due' | 'refetching' | 'stopped' = 'waiting'
  let repeats = FIRST_REPEAT

  function refetchIn(ms: number): void {
    if (state === 'stopped') return
    state = 'waiting'
    timer._set(ms, () => {
      state = 'due'
      void refetchIfDue()
    })
  }

  async function refetchIfDue(): Promise<void> {
    if (state !== 'due' || isHidden()) return
    state = 'refetching'
    try {
      await refetch()
    } catch (error) {
      console.warn('tidewire: a refetch has failed, and will be repeated', error)
    }
    refetchIn(backoffMs(repeats))
    repeats++
  }

  // The start of the ticket's request is unknown, so no signal can be skipped with `after`.
  const cancel = signalsOf(client).wait({ ticket }, (signal) => {
    refetchIn(Math.max(earliest, pace.signalled(signal)) - performance.now())
  })
  const stopWaking = onWake(refetchIfDue)
  return () => {
    state = 'stopped'
    cancel()
    stopWaking()
    timer._clear()
  }
}
