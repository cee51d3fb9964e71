/** A client's requests to the address of a durable stream. */

import { type Problem, requireUser } from '../mutation/request.js'
import type { Host } from '../subscription/context.js'
import { TidewireError } from '../util/error.js'
import { withTimeout } from '../util/timer.js'

const STOP_MS = 40_000

/** The address of a stream on the client's own server. */
export function addressOf(client: Host, name: string): string {
  const socket = String(client._options.url).replace(/^ws/, 'http')
  // The URL of React Native appends a relative path, and does not replace the last segment.
  const absolute = /^\w+:/.test(socket) ? socket : new URL(socket, globalThis.location?.href).href
  return absolute.replace(/[^/?#]*([?#].*)?$/, `durable-streams/${encodeURIComponent(name)}`)
}

export const temporary = (cause: unknown) =>
  new TidewireError('CONNECTION_FAILED', { cause: String(cause), retryAfterMs: 0 })

/** Returns the token for a request. It throws while nobody knows whose the next token is. */
export async function tokenOf({ _context: { connection } }: Host): Promise<string | undefined> {
  connection.connectUnlessStopped()
  try {
    if (connection.stopped) throw connection.stopped
    requireUser(connection)
    return connection.tokens._taken ?? (await connection.tokens._take())
  } catch (error) {
    throw connection.stopped ?? temporary(error)
  }
}

/** Returns the error of a response. It has `retryAfterMs` if another attempt can help. */
export function errorOf(client: Host, token: string | undefined, problem: Problem): TidewireError {
  const { status, code = 'CONNECTION_FAILED', detail } = problem
  if (status === 401) client._context.connection.tokens._refused(token)
  const temporary = status === 401 || status === 429 || status >= 500
  return new TidewireError(code, { retryAfterMs: temporary ? 0 : undefined, ...problem, cause: detail })
}

/** Closes a stream for everybody. It succeeds also if the stream is closed already. */
export function closeStream(client: Host, name: string): Promise<void> {
  return withTimeout(STOP_MS, (signal) => closeWithRetries(client, name, signal))
}

async function closeWithRetries(client: Host, name: string, signal: AbortSignal): Promise<void> {
  const { connection } = client._context
  const backoff = connection.newBackoff()
  for (;;) {
    try {
      const token = await tokenOf(client)
      const response = await fetch(addressOf(client, name), {
        method: 'POST',
        credentials: connection.credentials,
        headers: { 'Stream-Closed': 'true', ...(token && { Authorization: `Bearer ${token}` }) },
        signal,
      }).catch((error: unknown) => Promise.reject(temporary(error)))
      if (response.ok) return
      throw errorOf(client, token, { ...(await response.json().catch(() => {})), status: response.status })
    } catch (error) {
      const { retryAfterMs } = error as TidewireError
      if (signal.aborted || connection.stopped || retryAfterMs === undefined) throw error
      await new Promise((resolve) => setTimeout(resolve, retryAfterMs + backoff._next()))
    }
  }
}
