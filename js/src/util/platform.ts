/**
 * What differs between platforms, mostly the application's life cycle. This file serves browsers
 * and servers. The build for React Native has `native/platform.ts` in its place.
 */

/** Whether this is the build for React Native. */
export const IS_NATIVE: boolean = false

/** Whether this is React Native on Android, whose storage is small. */
export const isAndroid = (): boolean => false

/** Whether the program belongs to one user. A server that renders pages has many. */
export const hasOneUser = (): boolean => !!globalThis.document

/**
 * Returns the device's `localStorage`, and throws if it has none. Node and Deno have a global of
 * that name, but no `window`. Their storage is left alone, as all users of a server would share it.
 */
export const deviceStorage = (): Storage => window.localStorage

/** Returns the tab's `sessionStorage`, and throws as {@link deviceStorage} does. */
export const tabStorage = (): Storage => window.sessionStorage

/** Whether the application is out of the user's sight. */
export const isHidden = (): boolean => globalThis.document?.visibilityState === 'hidden'

/**
 * What the browser says about the page or the network. None of it is proof; each is a reason to
 * look.
 */
export type Wake = 'online' | 'offline' | 'restored' | 'visible'

/**
 * Calls listener when the network is said to be back or gone, when the page returns from the
 * back/forward cache, and when it becomes visible. Outside a browser it does nothing. Returns a
 * function that stops it.
 */
export function onWake(listener: (wake: Wake) => void): () => void {
  if (!hasOneUser()) return () => {}
  const listening = new AbortController()
  // The controller has the one option that is needed: signal.
  addEventListener('online', () => listener('online'), listening)
  addEventListener('offline', () => listener('offline'), listening)
  addEventListener('pageshow', (event) => event.persisted && listener('restored'), listening)
  document.addEventListener('visibilitychange', () => isHidden() || listener('visible'), listening)
  return () => listening.abort()
}

/** Calls listener when the result of {@link isHidden} may have changed. */
export function onVisibilityChange(listener: () => void): void {
  if (hasOneUser()) document.addEventListener('visibilitychange', listener)
}

/** Calls listener at the last notice before the application may end. It may also return. */
export function onLeave(listener: () => void): void {
  if (hasOneUser()) addEventListener('pagehide', listener)
}

/** Returns the error of a call that a signal has aborted. */
export const abortReason = (signal: AbortSignal | undefined): unknown => signal?.reason

/** Whether a value is a response of `fetch`. */
export const isResponse = (value: unknown): value is Response => value instanceof Response
