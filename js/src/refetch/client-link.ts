import type { LinkedClient } from '../client/client.js'
import type { Subscriber } from '../subscription/context.js'
import type { Link, Receiver } from './signals.js'

/** Returns a link that shares the connection of a client. */
export function linkThrough({ _context: context, _hub: hub }: LinkedClient, receiver: Receiver): Link {
  const { connection } = context
  const subscriber: Subscriber = {
    onConnect: () => receiver.onConnect(),
    onDisconnect: () => receiver.onDisconnect(),
    onFrame: (frame) => receiver.onFrame(frame),
  }
  return {
    get isConnected() {
      return Boolean(connection.connected)
    },
    get spreadMs() {
      return connection.spreadMs ?? 0
    },
    hold: () => hub.attach(subscriber),
    release: () => hub.detach(subscriber),
    subscribe(ticket, sid = context.nextId()) {
      const { welcome, queue, state } = connection
      const giveUp = () => receiver.giveUp(ticket.ticket)
      // The worker that tabs share may be of an earlier release, as long as one of its tabs is
      // open.
      const isRelayed = state.getSnapshot().tabs !== 'shared' || welcome?.relaysTickets
      if (!welcome?.tickets || !isRelayed) {
        giveUp()
        return { sid, cancel() {} }
      }
      const request = queue._control({ type: 'subscribe', sid, ...ticket }, giveUp)
      function cancel(): void {
        const wasUnsent = queue._withdraw(request)
        if (!wasUnsent) queue._control({ type: 'unsubscribe', sid })
      }
      return { sid, cancel }
    },
  }
}
