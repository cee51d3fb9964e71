// @isolate: This file removes members of AbortSignal for good.
import { describe, vi } from 'vitest'

// What React Native does not have, or has otherwise, of a browser's globals.
for (const name of ['crypto', 'structuredClone', 'document', 'location', 'navigator', 'BroadcastChannel', 'DOMException', 'addEventListener']) vi.stubGlobal(name, undefined)
vi.stubGlobal('window', globalThis)
Object.defineProperty(AbortSignal, 'timeout', { value: undefined })
Object.defineProperty(AbortSignal.prototype, 'throwIfAborted', { value: undefined })
vi.stubGlobal(
  'URL',
  class extends URL {
    override toString(): string {
      return `${super.toString()}/`
    }
  },
)

// Shows K28.
describe("with React Native's globals", async () => {
  for (const suite of ['channel', 'connection', 'local', 'presence', 'query', 'token']) await import(`./${suite}.test.ts`)
})
