import type { TransportOptions, WebSocketLike } from '../transport/types.js'
import type { ConnectionOptions } from '../connection/connection.js'
import type { Connection } from '../connection/types.js'

interface Told {
  readonly user: string | undefined
  readonly out: boolean
}

/**
 * Tells the user's other tabs when the user signs in or out, and hears it from them. Tabs of other
 * users do not follow. Where one of the two does not know its user, the token says who is there.
 */
export function sharing(url: string | URL, connection: Connection) {
  let channel: BroadcastChannel | undefined
  const open = () => {
    channel ??= openChannel(`tidewire ${url}`)
    if (!channel) return
    channel.onmessage = ({ data }: MessageEvent<Told>) => {
      const { status, user } = connection.state.getSnapshot()
      const { stopped } = connection
      // A client that was closed, or never used, has nobody.
      if (stopped?.code === 'CLOSED' || (status === 'idle' && !user)) return
      const same = user === data.user
      const unknown = !user && status !== 'connected'
      if (data.out && same && user) connection.signOut()
      else if (data.out ? !stopped && (unknown || !data.user) : same || unknown) connection.signIn()
    }
  }
  // Only pages have other tabs, and not all of them can speak with those. A channel would keep a
  // program in Node from ending, and may keep a page out of the back/forward cache. What it misses
  // there does not matter: it asks anew.
  if (globalThis.document) {
    open()
    addEventListener('pageshow', open)
    addEventListener('pagehide', () => {
      channel?.close()
      channel = undefined
    })
  }
  return {
    _tell(out: boolean): void {
      const { user } = connection.state.getSnapshot()
      channel?.postMessage({ user, out } satisfies Told)
    },
  }
}

/** Undefined where there are none, or none for this page: browsers forbid them with its cookies. */
export function openChannel(name: string): BroadcastChannel | undefined {
  try {
    return new BroadcastChannel(name)
  } catch {
    return undefined
  }
}

/** Loads what a page needs to share a connection with the others of its user. */
export function shareSockets(options: TransportOptions): NonNullable<ConnectionOptions['_shared']> {
  let sockets: Promise<WebSocketLike | undefined> | undefined
  return (told) =>
    (sockets ??= import('../relay/open.js').then(
      ({ openSockets }) => openSockets(told, options),
      // As after a deployment, when the old files are gone.
      (error) => void told(String(error)),
    ))
}
