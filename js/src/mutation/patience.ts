import type { Connection } from '../connection/types.js'

const PATIENCE_MS = 3000
/** Browsers keep this many HTTP/1.1 connections to a host, for up to five minutes. */
const POOL_SIZE = 6
const POOL_MS = 300_000

/** When requests were last given up. */
const abandoned = /* @__PURE__ */ new WeakMap<Connection, readonly number[]>()

/**
 * Watches a request for a network that drops packets without closing. Returns a function that
 * stops.
 *
 * A late response makes the socket probe the server. If a socket has broken and the next one works,
 * the browser's HTTP connections have probably broken too, and each would hold a request until its
 * timeout. So `abandon` is called, but only once for each connection that the browser may have: a
 * write that is merely slow then gets its full time.
 */
export function watchRequest(connection: Connection, abandon: () => void): () => void {
  const probe = setTimeout(connection.probe, PATIENCE_MS)
  const timer = setInterval(() => {
    const isRecent = (at: number) => Date.now() - at < POOL_MS
    const recent = abandoned.get(connection)?.filter(isRecent) ?? []
    if (!connection.connected || !isRecent(connection.brokeAt) || recent.length >= POOL_SIZE) return
    abandoned.set(connection, [...recent, Date.now()])
    abandon()
  }, PATIENCE_MS)
  return () => {
    clearTimeout(probe)
    clearInterval(timer)
  }
}
