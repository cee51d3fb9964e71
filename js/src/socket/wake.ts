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
  if (typeof document === 'undefined') return () => {}
  const listening = new AbortController()
  // The controller has the one option that is needed: signal.
  addEventListener('online', () => listener('online'), listening)
  addEventListener('offline', () => listener('offline'), listening)
  addEventListener('pageshow', (event) => event.persisted && listener('restored'), listening)
  document.addEventListener('visibilitychange', () => document.visibilityState === 'visible' && listener('visible'), listening)
  return () => listening.abort()
}
