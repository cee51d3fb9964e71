import type { Client, LinkedClient } from '../client/client.js'
import type { Entry } from '../connection/queue.js'
import type { ChangedFrame, ServerFrame } from '../protocol/frames.js'
import type { Subscriber } from '../subscription/context.js'

/** The ticket of a response whose statements the backend could not register. */
export const NO_TICKET = 'none'

/** A response's ticket, with the latest signal from before its request began. */
export interface Ticket {
  readonly ticket: string
  readonly after?: string | undefined
}

/** Why a wait has ended: rows have changed, or the server cannot tell whether they do. */
export type Signal = 'changed' | 'unavailable'

interface Wait {
  readonly ticket: Ticket
  readonly listener: (signal: Signal) => void
  /** The `subscribe` on the current connection. */
  request?: Entry | undefined
}

const instances = new WeakMap<Client, Signals>()

/** Returns the one {@link Signals} of a client. */
export function signalsOf(client: Client): Signals {
  const signals = instances.get(client) ?? new Signals(client as LinkedClient)
  instances.set(client, signals)
  return signals
}

/** A client's subscriptions to tickets. They use its connection, and outlast a reconnect. */
export class Signals {
  /** The `at` of the most recent `changed`. */
  latest: string | undefined

  readonly #client: LinkedClient
  readonly #waits = new Map<string, Wait>()
  readonly #receiver: Subscriber = {
    onConnect: () => {
      for (const [sid, wait] of this.#waits) this.#subscribe(sid, wait)
    },
    onDisconnect: () => {
      for (const wait of this.#waits.values()) wait.request = undefined
    },
    onFrame: (frame) => this.#handle(frame),
  }

  constructor(client: LinkedClient) {
    this.#client = client
  }

  /** Calls the listener once, and not before this returns. The result cancels the wait. */
  wait(ticket: Ticket, listener: (signal: Signal) => void): () => void {
    const { _context: context, _hub: hub } = this.#client
    const sid = context.nextId()
    const wait: Wait = { ticket, listener }
    this.#waits.set(sid, wait)
    if (ticket.ticket === NO_TICKET) this.#giveUp(sid)
    else if (context.connection.connected) this.#subscribe(sid, wait)
    hub.attach(this.#receiver)
    return () => this.#cancel(sid)
  }

  #subscribe(sid: string, wait: Wait): void {
    const { welcome, queue, state } = this.#client._context.connection
    if (wait.request) return
    // The worker that tabs share may be of an earlier release, as long as one of its tabs is open.
    const isRelayed = state.getSnapshot().tabs !== 'shared' || welcome?.relaysTickets
    if (!welcome?.tickets || !isRelayed) this.#giveUp(sid)
    else wait.request = queue._control({ type: 'subscribe', sid, ...wait.ticket }, () => this.#giveUp(sid))
  }

  #cancel(sid: string): void {
    const { queue } = this.#client._context.connection
    const request = this.#remove(sid)?.request
    if (!request) return
    const wasUnsent = queue._withdraw(request)
    if (!wasUnsent) queue._control({ type: 'unsubscribe', sid })
  }

  #handle(frame: ServerFrame | ChangedFrame): void {
    if (frame.type === 'changed') {
      this.latest = frame.at
      this.#remove(frame.sid)?.listener('changed')
    } else if ((frame.type === 'refused' || frame.type === 'unsubscribed') && frame.sid) {
      // The answers to an `unsubscribe` find no wait.
      this.#remove(frame.sid)?.listener('unavailable')
    }
  }

  #giveUp(sid: string): void {
    queueMicrotask(() => this.#remove(sid)?.listener('unavailable'))
  }

  #remove(sid: string): Wait | undefined {
    const wait = this.#waits.get(sid)
    this.#waits.delete(sid)
    if (!this.#waits.size) this.#client._hub.detach(this.#receiver)
    return wait
  }
}
