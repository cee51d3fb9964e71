import { afterAll, beforeEach, vi } from 'vitest'
import { preload } from '../../src/crosstab/rungs.js'
import { trackLeftovers } from './leftovers.js'
import { generator } from './random.js'
import { testSeed } from './seed.js'

// Retry jitter and random test data follow the seed of the run.
beforeEach(() => {
  Math.random = generator(testSeed())
})

// Files share a worker, and the next one must inherit neither stubs nor the state of modules.
const endLeftovers = trackLeftovers()
afterAll(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
  vi.resetModules()
  endLeftovers()
})

// The code of the rungs, ahead: a test with a clock of its own does not wait for modules.
await preload()

// Errors of listeners go to the console, as in Node. Those that Bun and Deno report end a program.
if (typeof document === 'undefined') vi.stubGlobal('reportError', undefined)
