import { expect } from 'vitest'

export { testSeed } from './seed.js'

/** Whether rare cases, full sizes and full browser matrices run (`make long`). */
export const LONG = process.env.TIDEWIRE_TEST_LONG === '1'

/** Whether speed limits are enforced (`npm run bench`). */
export const SPEED = process.env.TIDEWIRE_TEST_SPEED === '1'

/** Chooses the size of a model, such as its number of runs: `full` in a long run or a benchmark. */
export function sized<T>(small: T, full: T): T {
  return LONG || SPEED ? full : small
}

/** All cases in a long run or a benchmark; otherwise the first `count`. */
export function matrix<T>(cases: readonly T[], count = 1): T[] {
  return cases.slice(0, LONG || SPEED ? undefined : count)
}

/** In a benchmark, prints a measured time and fails if it exceeds the limit. */
export function expectFast(measured: number | undefined, limit: number): void {
  if (!SPEED) return
  console.log(`measured ${measured?.toFixed(2)}, limit ${limit}`)
  expect(measured).toBeLessThanOrEqual(limit)
}

/** A timeout that is a speed limit in a benchmark, and otherwise only catches a hang. */
export const deadline = (ms: number): number => (SPEED ? ms : 20_000)
