/** The retry policy of writes, with and without an outbox. */
import { TidewireError } from '../util/error.js'
import { warn } from '../util/warn.js'

/** A request without a response is aborted after this time. */
export const REQUEST_TIMEOUT_MS = 60_000
/** A write's first requests to Tidewire have less time, because their node may be frozen. */
export const FIRST_TIMEOUT_MS = 10_000
export const MAX_DELAY_MS = 30_000
const STALL_MS = 120_000
const DEPLOYMENT_MS = 600_000
const MIN_FAULTS = 3

/** Whether a code means that the mutation or its route may not be deployed yet. */
export const isUndeployed = (code: string) => /^(MUTATION_UNKNOWN|NOT_FOUND|METHOD_NOT_ALLOWED)$/.test(code)

/** Milliseconds to wait after a write's nth fault: 1 s, doubling up to 30 s, plus jitter. */
export function faultDelay(faults: number, random: () => number): number {
  return Math.min(500 * 2 ** faults, MAX_DELAY_MS) * (1 + random() / 10)
}

/** The error of a write that was given up after it may have reached the server. */
export function stalled(lastError: string): TidewireError {
  return new TidewireError('MUTATION_STALLED', {
    cause: `the write was given up and may have been applied; last error: ${lastError}`,
  })
}

/** The final error of a write that has been failing since a time, or undefined to retry it. */
export function giveUp(error: TidewireError, faults: number, since: number): TidewireError | undefined {
  const undeployed = isUndeployed(error.code)
  if (undeployed && faults === 1) warn('a write waits for a deployment', error)
  // The clock may have been set back.
  if (faults < MIN_FAULTS || Math.abs(Date.now() - since) < (undeployed ? DEPLOYMENT_MS : STALL_MS)) return undefined
  return undeployed ? error : stalled(error.message)
}
