import { afterAll, vi } from 'vitest'

// In the gate a worker runs one file after another, and the next one must not inherit stubs.
afterAll(() => {
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
})
