import { defineConfig } from 'vitest/config'

/** Runs the static checks that are written as tests. */
export default defineConfig({ test: { include: ['lint/*.test.ts'] } })
