import { randomInt } from 'node:crypto'

/** The seed of this run: TIDEWIRE_TEST_SEED, which is a whole number or `random`. Default: 1. */
export function testSeed(): number {
  // Workers inherit the environment, so one draw serves the whole run.
  if (process.env.TIDEWIRE_TEST_SEED === 'random') process.env.TIDEWIRE_TEST_SEED = String(randomInt(1e9))
  const value = process.env.TIDEWIRE_TEST_SEED || '1'
  if (!/^\d+$/.test(value)) throw new Error(`TIDEWIRE_TEST_SEED is "${value}"; use a whole number or "random"`)
  // The Go tests read the same variable and take 64 bits.
  return Number(BigInt(value) % 1_000_000_000n)
}

/** Vitest's global setup: fixes and prints the seed before the workers start. */
export function setup(): void {
  console.log(`TIDEWIRE_TEST_SEED=${testSeed()}`)
}
