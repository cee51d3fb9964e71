import type { Client } from '../../client/client.js'

const followed = new WeakSet<Client>()

/**
 * Connects again when the server has ended a user's session. The browser's cookie may be that of a
 * newer session by then, and otherwise the page goes on as a guest.
 */
export function outlastSession(client: Client | string | URL): void {
  // A socket for tickets has no session.
  if (typeof client === 'string' || client instanceof URL || followed.has(client)) return
  followed.add(client)
  let wasConnected = false
  client.connection.subscribe(({ status, error }) => {
    const isEnded = status === 'signed-out' && error?.code === 'SOCKET_UNAUTHENTICATED'
    if (wasConnected && isEnded) queueMicrotask(() => client.signIn())
    wasConnected = status === 'connected'
  })
}
