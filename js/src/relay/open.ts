import { areValid, withFallback } from '../transport/race.js'
import type { TransportOptions, WebSocketLike } from '../transport/types.js'
import type { Port } from './page.js'
import { sharedSocket } from './socket.js'

/** Sockets to the relay in the SharedWorker whose script stands beside this one. */
export function openSockets(told: (tabs: string) => void, { transports, cookies }: TransportOptions): WebSocketLike {
  // The list is copied, because a framework's reactive proxy cannot be posted.
  const options = { transports: transports && [...transports], cookies }
  const WebSocket = withFallback(options)
  if (!areValid(transports)) return WebSocket // It reports the mistake in the page.
  const connect = () =>
    new SharedWorker(new URL('./relay.js', import.meta.url), { name: 'tidewire' }).port as unknown as Port
  return sharedSocket({ connect, told, options, WebSocket })
}
