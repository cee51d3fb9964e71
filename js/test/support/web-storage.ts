import { vi } from 'vitest'

/** Gives the client a `localStorage` as a page has it: as a global, and on `window`. */
export function stubLocalStorage(localStorage: object): void {
  vi.stubGlobal('localStorage', localStorage)
  vi.stubGlobal('window', { localStorage })
}
